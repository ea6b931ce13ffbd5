import jakarta.jms.TextMessage;
import jakarta.jms.XAConnection;
import jakarta.jms.XASession;
import javax.transaction.xa.XAResource;
import org.apache.activemq.ActiveMQXAConnectionFactory;
import org.apache.activemq.command.XATransactionId;

/** Prepares an XA branch that moves a message from `debits` to `credits`, and leaves it in doubt. Arguments: URL, branch number. */
public class PrepareXa {
    public static void main(String[] arguments) throws Exception {
        XATransactionId xid = new XATransactionId();
        xid.setFormatId(1);
        xid.setGlobalTransactionId(new byte[] {Byte.parseByte(arguments[1])});
        xid.setBranchQualifier(new byte[] {1});
        try (XAConnection connection = new ActiveMQXAConnectionFactory(arguments[0]).createXAConnection()) {
            connection.start();
            XASession session = connection.createXASession();
            XAResource resource = session.getXAResource();
            resource.start(xid, XAResource.TMNOFLAGS);
            TextMessage debit = (TextMessage) session.createConsumer(session.createQueue("debits")).receive(30_000);
            session.createProducer(session.createQueue("credits")).send(session.createTextMessage(debit.getText()));
            resource.end(xid, XAResource.TMSUCCESS);
            resource.prepare(xid);
        }
    }
}
