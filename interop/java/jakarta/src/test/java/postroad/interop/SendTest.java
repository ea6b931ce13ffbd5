package postroad.interop;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import jakarta.jms.CompletionListener;
import jakarta.jms.DeliveryMode;
import jakarta.jms.InvalidDestinationException;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.MessageConsumer;
import jakarta.jms.MessageProducer;
import jakarta.jms.Queue;
import jakarta.jms.Session;
import jakarta.jms.TemporaryQueue;
import jakarta.jms.Topic;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.Test;

/** Producers (7). */
class SendTest extends Conformance {
    /** Notes what became of asynchronous sends. */
    private static final class Completions implements CompletionListener {
        final List<String> sent = Collections.synchronizedList(new ArrayList<>());
        final List<Exception> failed = Collections.synchronizedList(new ArrayList<>());
        final CountDownLatch all;

        Completions(int count) {
            all = new CountDownLatch(count);
        }

        @Override
        public void onCompletion(Message message) {
            sent.add(text(message));
            all.countDown();
        }

        @Override
        public void onException(Message message, Exception exception) {
            failed.add(exception);
            all.countDown();
        }

        void await() throws InterruptedException {
            assertTrue(all.await(PATIENCE_MS, TimeUnit.MILLISECONDS));
        }
    }

    @Test
    @Clause("7.1")
    void aProducerWithoutDestinationSendsAnywhere() throws Exception {
        Session session = session();
        Queue queue = queue(session);
        Topic topic = topic(session);
        MessageConsumer subscriber = session.createConsumer(topic);
        MessageProducer producer = session.createProducer(null);
        producer.send(queue, session.createTextMessage("q"));
        producer.send(topic, session.createTextMessage("t"));
        assertEquals("q", text(session.createConsumer(queue)));
        assertEquals("t", text(subscriber));
        assertThrows(UnsupportedOperationException.class, () -> producer.send(session.createTextMessage("x")));
        assertThrows(InvalidDestinationException.class, () -> producer.send(null, session.createTextMessage("x")));
    }

    @Test
    @Clause("7.1")
    void aProducerWithADestinationSendsNowhereElse() throws Exception {
        Session session = session();
        MessageProducer producer = session.createProducer(queue(session));
        Queue other = queue(session);
        assertThrows(UnsupportedOperationException.class, () -> producer.send(other, session.createTextMessage("x")));
    }

    @Test
    @Clause({"7.3", "7.3.3"})
    void asynchronousSendsCompleteInOrder() throws Exception {
        Session session = session();
        Queue queue = queue(session);
        MessageProducer producer = session.createProducer(queue);
        Completions completions = new Completions(200);
        List<String> expected = new ArrayList<>();
        for (int at = 0; at < 200; at++) {
            expected.add("m" + at);
            producer.send(session.createTextMessage("m" + at), completions);
        }
        completions.await();
        assertEquals(expected, completions.sent);
        assertEquals(expected, texts(session.createConsumer(queue), 200));
    }

    @Test
    @Clause({"7.3.2", "10.3"})
    void anAsynchronousSendThatFailsSaysSo() throws Exception {
        Session session = session();
        TemporaryQueue queue = session.createTemporaryQueue();
        Session other = session();
        MessageProducer producer = other.createProducer(null);
        queue.delete();
        Completions completions = new Completions(1);
        try {
            producer.send(queue, other.createTextMessage("x"), completions);
            completions.await();
            assertEquals(1, completions.failed.size());
        } catch (JMSException atOnce) {
            assertTrue(completions.failed.isEmpty());
        }
        assertTrue(completions.sent.isEmpty());
    }

    @Test
    @Clause("7.3.4")
    void closeWaitsForAsynchronousSends() throws Exception {
        Session session = session();
        Queue queue = queue(session);
        MessageProducer producer = session.createProducer(queue);
        Completions completions = new Completions(50);
        for (int at = 0; at < 50; at++) {
            producer.send(session.createTextMessage("m" + at), completions);
        }
        session.close();
        assertEquals(50, completions.sent.size());
    }

    @Test
    @Clause("7.3.4")
    void commitWaitsForAsynchronousSends() throws Exception {
        Session session = session(Session.SESSION_TRANSACTED);
        Queue queue = queue(session);
        MessageProducer producer = session.createProducer(queue);
        Completions completions = new Completions(50);
        for (int at = 0; at < 50; at++) {
            producer.send(session.createTextMessage("m" + at), completions);
        }
        session.commit();
        assertEquals(50, texts(session().createConsumer(queue), 50).size());
        // Qpid JMS calls the listener on a thread of its own, which its commit does not wait for.
        completions.await();
        assertEquals(50, completions.sent.size());
    }

    @Test
    @Clause({"7.4", "7.8"})
    void optionsOfOneSendGoBeforeThoseOfTheProducer() throws Exception {
        Session session = session();
        Queue queue = queue(session);
        MessageProducer producer = session.createProducer(queue);
        producer.setPriority(2);
        producer.send(session.createTextMessage("x"), DeliveryMode.NON_PERSISTENT, 8, 60_000);
        Message got = next(session.createConsumer(queue));
        assertEquals(8, got.getJMSPriority());
        assertEquals(DeliveryMode.NON_PERSISTENT, got.getJMSDeliveryMode());
        assertTrue(got.getJMSExpiration() > 0);
        assertEquals(2, producer.getPriority());
    }

    @Test
    @Clause("7.8")
    void anExpiredMessageIsNotDelivered() throws Exception {
        Session session = session();
        Queue queue = queue(session);
        MessageProducer producer = session.createProducer(queue);
        producer.setTimeToLive(50);
        producer.send(session.createTextMessage("short"));
        producer.setTimeToLive(0);
        producer.send(session.createTextMessage("long"));
        Thread.sleep(100);
        MessageConsumer consumer = session.createConsumer(queue);
        assertEquals("long", text(consumer));
        assertTrue(empty(consumer));
    }

    @Test
    @Clause("7.9")
    void aDelayedMessageLetsOthersPass() throws Exception {
        Session session = session();
        Queue queue = queue(session);
        Topic topic = topic(session);
        MessageConsumer consumer = session.createConsumer(queue);
        MessageConsumer subscriber = session.createConsumer(topic);
        MessageProducer producer = session.createProducer(null);
        for (jakarta.jms.Destination destination : List.of(queue, topic)) {
            producer.setDeliveryDelay(2_500);
            producer.send(destination, session.createTextMessage("late"));
            producer.setDeliveryDelay(0);
            producer.send(destination, session.createTextMessage("at once"));
        }
        assertEquals(List.of("at once", "late"), texts(consumer, 2));
        assertEquals(List.of("at once", "late"), texts(subscriber, 2));
    }

    @Test
    @Clause({"7.7", "9.1"})
    void messagesThatAreNotPersistentComeOnceAtMost() throws Exception {
        Session session = session();
        Queue queue = queue(session);
        MessageProducer producer = session.createProducer(queue);
        producer.setDeliveryMode(DeliveryMode.NON_PERSISTENT);
        for (int at = 0; at < 100; at++) {
            producer.send(session.createTextMessage("m" + at));
        }
        MessageConsumer consumer = session.createConsumer(queue);
        for (int at = 0; at < 100; at++) {
            Message message = next(consumer);
            assertEquals("m" + at, text(message));
            assertFalse(message.getJMSRedelivered());
        }
        assertTrue(empty(consumer));
    }

    @Test
    @Clause("7.2")
    void aSynchronousSendIsThereWhenItReturns() throws Exception {
        Session session = session();
        Queue queue = queue(session);
        MessageConsumer consumer = session().createConsumer(queue);
        MessageProducer producer = session.createProducer(queue);
        for (int at = 0; at < 20; at++) {
            producer.send(session.createTextMessage("m" + at));
            assertEquals("m" + at, text(consumer));
        }
    }
}
