package postroad.interop;

import static org.junit.jupiter.api.Assertions.assertEquals;

import jakarta.jms.Message;
import jakarta.jms.MessageConsumer;
import jakarta.jms.Session;
import org.apache.activemq.command.ActiveMQQueue;
import org.junit.jupiter.api.Test;

/** ActiveMQ's client counts attempts itself, and rejects a message unread whose count is above its limit. */
class ActiveMqRestartTest extends ActiveMqBase {
    @Test
    void aCrashUsesUpNoAttemptOfPrefetchedMessages() throws Exception {
        ActiveMQQueue queue = queue();
        String url = "failover:(" + broker.openWireAddress() + ")?maxReconnectDelay=50&jms.redeliveryPolicy.maximumRedeliveries=0";
        Session sending = connectTo(url).createSession(false, Session.AUTO_ACKNOWLEDGE);
        send(sending, queue, "a", "b", "c");
        Session session = connectTo(url).createSession(true, Session.SESSION_TRANSACTED);
        MessageConsumer consumer = session.createConsumer(queue);
        assertEquals("a", text(receive(consumer)));
        session.commit();
        broker.crash();
        // This returns when the consumer's connection is restored, and has dropped its prefetched messages.
        send(session, queue, "d");
        session.commit();
        for (String expected : new String[] {"b", "c", "d"}) {
            Message message = receive(consumer);
            assertEquals(expected + 1, text(message) + message.getIntProperty("JMSXDeliveryCount"));
        }
        session.commit();
        Spec.proves("AK-10");
    }
}
