package postroad.interop;

import static org.junit.jupiter.api.Assertions.assertEquals;

import jakarta.jms.Connection;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.MessageConsumer;
import jakarta.jms.Queue;
import jakarta.jms.Session;
import java.util.List;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.stream.IntStream;
import org.apache.qpid.jms.JmsConnectionFactory;
import org.junit.jupiter.api.Test;

/** What JMS applications of IBM MQ and Universal Messaging rely on. */
class VendorHabitsTest extends ActiveMqBase {
    private Session qpid(String options, int mode) throws JMSException {
        Connection connection = new JmsConnectionFactory(broker.address() + "?" + options).createConnection();
        connections.add(connection);
        connection.start();
        return connection.createSession(mode);
    }

    /** A queue with a backout threshold and this many messages. Its backout queue is NAME.BACKOUT. */
    private Queue fill(String name, int threshold, int messages) throws Exception {
        broker.put("queues", name + ".BACKOUT", "{}");
        broker.put("queues", name, """
                {"count_released": true, "max_delivery_attempts": %d, "dead_letter_queue": "%s.BACKOUT"}
                """.formatted(threshold, name));
        Session session = session("jms.useAsyncSend=true");
        Queue queue = session.createQueue(name);
        send(session, queue, IntStream.range(0, messages).mapToObj(String::valueOf).toArray(String[]::new));
        Broker.eventually(messages, () -> broker.depth("queues", name));
        return queue;
    }

    @Test
    void theThresholdStopsAListenerThatThrows() throws Exception {
        Queue queue = fill("THROWS", 3, 5);
        AtomicInteger attempts = new AtomicInteger();
        qpid("", Session.AUTO_ACKNOWLEDGE).createConsumer(queue).setMessageListener(message -> {
            attempts.incrementAndGet();
            throw new IllegalStateException();
        });
        Broker.eventually(5, () -> broker.depth("queues", "THROWS.BACKOUT"));
        assertEquals(15, attempts.get());
    }

    @Test
    void aFailureCountsWhileThePrefetchIsFull() throws Exception {
        Queue queue = fill("DEEP", 2, 60);
        AtomicInteger attempts = new AtomicInteger();
        qpid("jms.prefetchPolicy.all=10", Session.AUTO_ACKNOWLEDGE).createConsumer(queue).setMessageListener(message -> {
            try {
                if (text(message).equals("0")) {
                    attempts.incrementAndGet();
                    throw new IllegalStateException();
                }
            } catch (JMSException error) {
                throw new AssertionError(error);
            }
        });
        Broker.eventually(0, () -> broker.depth("queues", "DEEP"));
        assertEquals(List.of(2, 1), List.of(attempts.get(), broker.depth("queues", "DEEP.BACKOUT")));
    }

    @Test
    void prefetchedMessagesDoNotCount() throws Exception {
        for (int prefetch : new int[] {4, 1000}) {
            String name = "PREFETCH" + prefetch;
            String options = "jms.prefetchPolicy.all=" + prefetch;
            Queue queue = fill(name, 1, 20);
            Session transacted = qpid(options, Session.SESSION_TRANSACTED);
            MessageConsumer consumer = transacted.createConsumer(queue);
            receive(consumer);
            transacted.commit();
            transacted.rollback();
            receive(consumer);
            consumer.close();
            transacted.commit();
            for (int mode : new int[] {Session.CLIENT_ACKNOWLEDGE, Session.AUTO_ACKNOWLEDGE}) {
                consumer = qpid(options, mode).createConsumer(queue);
                Message message = receive(consumer);
                consumer.close();
                message.acknowledge();
            }
            Broker.eventually(16, () -> broker.depth("queues", name));
            assertEquals(List.of(16, 0), List.of(rest(queue).size(), broker.depth("queues", name + ".BACKOUT")));
        }
    }

    @Test
    void bothClientsUseAnOldNameStartInThePastAndReadEventIds() throws Exception {
        int number = 0;
        for (Session session : List.of(session(""), qpid("", Session.AUTO_ACKNOWLEDGE))) {
            String name = "eur/rates" + ++number;
            broker.put("channels", name, "{}");
            send(session, session.createTopic("/" + name), "a", "b", "c");
            Message second = receive(session.createConsumer(session.createTopic("/" + name + ";start-event-id=2")));
            assertEquals(List.of("b", 2L), List.of(text(second), second.getObjectProperty("postroad_event_id")));
            MessageConsumer all = session.createConsumer(session.createTopic(name + ";start-time=1000"));
            assertEquals(List.of("a", "b", "c"), texts(all, 3));
        }
    }
}
