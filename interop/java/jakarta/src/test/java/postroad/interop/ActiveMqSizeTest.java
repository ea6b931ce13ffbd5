package postroad.interop;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import jakarta.jms.JMSException;
import jakarta.jms.Session;
import jakarta.jms.TransactionRolledBackException;
import java.util.List;
import org.apache.activemq.command.ActiveMQQueue;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/** The size limit applies at admission, and costs a client no connection. */
class ActiveMqSizeTest extends ActiveMqBase {
    /** A cluster applies a changed file only some time after its restart (MEM-15). */
    @Test
    @Tag("single-broker")
    @Timeout(60)
    void aLowerLimitRefusesNewMessagesAndDeliversStoredOnes() throws Exception {
        ActiveMQQueue queue = queue();
        String large = "x".repeat(1 << 20);
        String url = "failover:(" + broker.openWireAddress() + ")?maxReconnectDelay=50";
        Session session = connectTo(url).createSession(false, Session.AUTO_ACKNOWLEDGE);
        send(session, queue, large);
        broker.configure(file -> file.replace("[broker]", "[broker]\nmax_message_size = \"64KiB\""));
        broker.crash();

        assertTrue(assertThrows(JMSException.class, () -> send(session, queue, large)).getMessage().contains("MSG_TOO_BIG"));
        Session transacted = connectTo(url).createSession(true, Session.SESSION_TRANSACTED);
        send(transacted, queue, "rolled back", large);
        assertThrows(TransactionRolledBackException.class, transacted::commit);
        send(session, queue, "x");
        assertEquals(List.of(large.length(), 1), rest(queue).stream().map(String::length).toList());
        Spec.proves("OW-12");
    }
}
