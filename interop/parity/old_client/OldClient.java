import javax.jms.Connection;
import javax.jms.JMSException;
import javax.jms.Message;
import javax.jms.MessageConsumer;
import javax.jms.MessageProducer;
import javax.jms.Session;
import javax.jms.TextMessage;
import org.apache.activemq.ActiveMQConnectionFactory;

/** Uses each command whose layout changed after OpenWire 9, and prints what it receives. */
public final class OldClient {
    private static final long PATIENCE_MS = 30_000;

    public static void main(String[] arguments) {
        try {
            Connection connection = new ActiveMQConnectionFactory(arguments[0]).createConnection();
            connection.setClientID("old");
            connection.start();
            exchange(connection.createSession(true, Session.SESSION_TRANSACTED));
            connection.close();
        } catch (JMSException error) {
            System.out.println(error.getMessage());
        }
        System.exit(0);
    }

    private static void exchange(Session session) throws JMSException {
        MessageConsumer server = session.createDurableSubscriber(session.createTopic("orders"), "kept", "n = 1", false);
        MessageProducer producer = session.createProducer(null);
        Message request = session.createTextMessage("request");
        request.setIntProperty("n", 1);
        request.setJMSReplyTo(session.createTemporaryQueue());
        producer.send(session.createTopic("orders"), request);
        session.commit();
        receive(server);
        session.rollback();
        Message again = receive(server);
        System.out.println("same id " + again.getJMSMessageID().equals(request.getJMSMessageID()));
        producer.send(again.getJMSReplyTo(), session.createTextMessage("reply"));
        session.commit();
        receive(session.createConsumer(request.getJMSReplyTo()));
        session.commit();
    }

    private static Message receive(MessageConsumer consumer) throws JMSException {
        TextMessage message = (TextMessage) consumer.receive(PATIENCE_MS);
        System.out.println(message.getText() + " " + message.getIntProperty("JMSXDeliveryCount"));
        return message;
    }
}
