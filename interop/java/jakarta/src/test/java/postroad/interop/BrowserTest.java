package postroad.interop;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import jakarta.jms.InvalidSelectorException;
import jakarta.jms.Message;
import jakarta.jms.MessageConsumer;
import jakarta.jms.Queue;
import jakarta.jms.QueueBrowser;
import jakarta.jms.Session;
import java.util.Collections;
import java.util.Enumeration;
import java.util.List;
import org.junit.jupiter.api.Test;

/** Browsers of queues (4.1.6). */
class BrowserTest extends Conformance {
    @SuppressWarnings("unchecked")
    private static List<String> all(QueueBrowser browser) throws Exception {
        return Collections.list((Enumeration<Message>) browser.getEnumeration()).stream().map(Conformance::text).toList();
    }

    @Test
    @Clause("4.1.6")
    void aBrowserTakesNothing() throws Exception {
        Session session = session();
        Queue queue = queue(session);
        send(queue, "1", "2", "3");
        try (QueueBrowser browser = session.createBrowser(queue)) {
            assertEquals(queue, browser.getQueue());
            assertEquals(List.of("1", "2", "3"), all(browser));
            // Each enumeration begins anew.
            assertEquals(List.of("1", "2", "3"), all(browser));
        }
        assertEquals(List.of("1", "2", "3"), texts(session.createConsumer(queue), 3));
    }

    @Test
    @Clause("4.1.6")
    void anEmptyQueueHasNoElements() throws Exception {
        Session session = session();
        try (QueueBrowser browser = session.createBrowser(queue(session))) {
            assertFalse(browser.getEnumeration().hasMoreElements());
        }
    }

    @Test
    @Clause({"4.1.6", "3.8"})
    void aBrowserMayHaveASelector() throws Exception {
        Session session = session();
        Queue queue = queue(session);
        send(queue, "1", "2");
        try (QueueBrowser browser = session.createBrowser(queue, "JMSPriority > 4")) {
            assertEquals("JMSPriority > 4", browser.getMessageSelector());
            assertEquals(List.of(), all(browser));
        }
        assertThrows(InvalidSelectorException.class, () -> {
            try (QueueBrowser bad = session.createBrowser(queue, "= 4")) {
                bad.getEnumeration();
            }
        });
    }

    @Test
    @Clause("4.1.6")
    void browsingDoesNotCountAsADelivery() throws Exception {
        Session session = session();
        Queue queue = queue(session);
        send(queue, "1");
        for (int at = 0; at < 3; at++) {
            try (QueueBrowser browser = session.createBrowser(queue)) {
                assertEquals(List.of("1"), all(browser));
            }
        }
        Message message = next(session.createConsumer(queue));
        assertFalse(message.getJMSRedelivered());
        assertEquals(1, message.getIntProperty("JMSXDeliveryCount"));
    }

    @Test
    @Clause("4.1.6")
    void aBrowserShowsALongQueueToItsEnd() throws Exception {
        Session session = session();
        Queue queue = queue(session);
        String[] texts = new String[3_000];
        // In one transaction: each send by itself would wait for the disk.
        Session sends = session(Session.SESSION_TRANSACTED);
        try (var producer = sends.createProducer(queue)) {
            for (int at = 0; at < texts.length; at++) {
                texts[at] = Integer.toString(at);
                producer.send(sends.createTextMessage(texts[at]));
            }
        }
        sends.commit();
        try (QueueBrowser browser = session.createBrowser(queue)) {
            assertEquals(List.of(texts), all(browser));
        }
    }

    @Test
    @Clause("4.1.6")
    void consumersGoOnBesideABrowser() throws Exception {
        Session session = session();
        Queue queue = queue(session);
        send(queue, "1", "2");
        try (QueueBrowser browser = session.createBrowser(queue)) {
            Enumeration<?> messages = browser.getEnumeration();
            assertTrue(messages.hasMoreElements());
            MessageConsumer consumer = session().createConsumer(queue);
            assertEquals(List.of("1", "2"), texts(consumer, 2));
            assertTrue(empty(consumer));
        }
    }
}
