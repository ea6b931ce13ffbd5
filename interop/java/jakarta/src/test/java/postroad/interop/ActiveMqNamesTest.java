package postroad.interop;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import jakarta.jms.Connection;
import jakarta.jms.JMSException;
import jakarta.jms.JMSSecurityException;
import jakarta.jms.Message;
import jakarta.jms.MessageConsumer;
import jakarta.jms.Session;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import org.apache.activemq.ActiveMQConnectionFactory;
import org.apache.activemq.command.ActiveMQMessage;
import org.apache.activemq.command.ActiveMQQueue;
import org.apache.activemq.command.ActiveMQTopic;
import org.apache.activemq.command.DestinationInfo;
import org.apache.qpid.jms.JmsConnectionFactory;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;

/** Queue wildcards, advisories, patterns in rights, and repeated deliveries. */
class ActiveMqNamesTest extends ActiveMqBase {
    @Test
    void optionsAndNamesWithoutEffectAreRefusedOrInTheLog() throws Exception {
        Session session = session(PULLS);
        session.createConsumer(new ActiveMQQueue("OPTIONS?consumer.noLocal=true"));
        session.createConsumer(new ActiveMQTopic("activemq.notifications?consumer.maximumPendingMessageLimit=5"));
        send(session, new ActiveMQTopic("ActiveMQ.Scheduler.Management"), "first", "second");
        for (String name : List.of("no-local", "activemq.notifications", "maximumPendingMessageLimit", "ActiveMQ.Scheduler")) {
            Broker.eventually(1, () -> broker.logged(".*has no effect here.*" + name + ".*"));
        }
        ActiveMQQueue negative = new ActiveMQQueue("OPTIONS?consumer.prefetchSize=-1");
        assertTrue(assertThrows(JMSException.class, () -> session.createConsumer(negative)).getMessage().contains("must not be negative"));
    }

    @Test
    void aWildcardTakesFromQueuesThatComeAndGo() throws Exception {
        Session session = session(PULLS);
        assertNull(session.createConsumer(new ActiveMQQueue("NONE.>")).receiveNoWait());
        send(session, new ActiveMQQueue("W.EU.A"), "early");
        send(session, new ActiveMQQueue("W.EU.B"), "other");
        MessageConsumer consumer = session.createConsumer(new ActiveMQQueue("W.*.A"));
        assertEquals(List.of("early"), rest(consumer));
        for (String text : List.of("late", "after its deletion")) {
            send(session, new ActiveMQQueue("W.US.A"), text);
            Message message = receive(consumer);
            assertEquals(List.of(text, new ActiveMQQueue("W.US.A")), List.of(text(message), message.getJMSDestination()));
            Broker.eventually(0, () -> broker.depth("queues", "W.US.A"));
            assertTrue(broker.command("queue", "delete", "W.US.A", "--force").contains("deleted"));
        }
        consumer.close();
        send(session, new ActiveMQQueue("W.UK.A"), "nobody's");
        assertEquals(Set.of("other", "nobody's"), Set.copyOf(rest(new ActiveMQQueue("W.>"))));
        assertTrue(broker.command("explain", "W.>").contains("over OpenWire"));
        Spec.proves("OW-19");
    }

    /** A follower's `/metrics` has only its own figures. */
    @Test
    @Tag("single-broker")
    void advisoriesTellOfQueuesAndOfConsumersOfAnyProtocol() throws Exception {
        Session session = session("");
        MessageConsumer queues = session.createConsumer(new ActiveMQTopic("ActiveMQ.Advisory.Queue"));
        MessageConsumer consumers = session.createConsumer(new ActiveMQTopic("ActiveMQ.Advisory.Consumer.Queue.SEEN.*"));
        try (Connection amqp = new JmsConnectionFactory(broker.address()).createConnection()) {
            Session other = amqp.createSession(false, Session.AUTO_ACKNOWLEDGE);
            other.createConsumer(other.createQueue("SEEN.A"));
            Message started = receive(consumers);
            assertEquals(new ActiveMQTopic("ActiveMQ.Advisory.Consumer.Queue.SEEN.A"), started.getJMSDestination());
            assertEquals(1, started.getIntProperty("consumerCount"));
            Broker.eventually(1, () -> broker.occurrences("/api/v1/clients", "\"protocol\":\"amqp\""));
            Broker.eventually(1, () -> broker.occurrences("/metrics", "postroad_clients.protocol=\"openwire\". 1\n"));
        }
        assertEquals(0, receive(consumers).getIntProperty("consumerCount"));
        broker.command("queue", "delete", "SEEN.A");
        for (boolean isMade : List.of(true, false)) {
            DestinationInfo info = nextDestination(queues);
            while (!info.getDestination().equals(new ActiveMQQueue("SEEN.A"))) {
                info = nextDestination(queues);
            }
            assertEquals(isMade, info.isAddOperation());
        }
        Spec.proves("OW-20");
    }

    private static DestinationInfo nextDestination(MessageConsumer advisories) throws JMSException {
        return (DestinationInfo) ((ActiveMQMessage) receive(advisories)).getDataStructure();
    }

    @Test
    void rightsTakePatternsWithDotsAndHoldForWildcardsAndAdvisories() throws Exception {
        Broker secure = new Broker("S", "openwire", """
                [security]
                mode = "secure"
                [[user]]
                name = "clerk"
                password = "s3cret-enough"
                groups = ["clerks"]
                [[queue]]
                name = "A.SECRET"
                [[queue]]
                name = "B.OPEN"
                [[authority]]
                who = "user:clerk"
                queue = "B.>"
                allow = ["send", "receive"]
                [[authority]]
                who = "user:clerk"
                topic = "PRICE.>"
                allow = ["send", "receive"]
                [[authority]]
                who = "user:clerk"
                topic = "PRICE.RAW.>"
                deny = ["receive"]
                """);
        try (Connection clerk = new ActiveMQConnectionFactory(secure.openWireAddress()).createConnection("clerk", "s3cret-enough")) {
            clerk.start();
            Session session = clerk.createSession(false, Session.AUTO_ACKNOWLEDGE);
            for (String filter : List.of(">", "WAGES.*", "PRICES", "PRICE.RAW.*")) {
                assertThrows(JMSSecurityException.class, () -> session.createConsumer(new ActiveMQTopic(filter)), filter);
            }
            MessageConsumer prices = session.createConsumer(new ActiveMQTopic("PRICE.>"));
            send(session, new ActiveMQTopic("PRICE.RAW.IBM"), "withheld");
            send(session, new ActiveMQTopic("PRICE.IBM"), "a");
            assertEquals("a", text(receive(prices)));
            MessageConsumer queues = session.createConsumer(new ActiveMQTopic("ActiveMQ.Advisory.Queue"));
            assertEquals(new ActiveMQQueue("B.OPEN"), nextDestination(queues).getDestination());
            send(session, new ActiveMQQueue("B.OPEN"), "b");
            assertEquals("b", text(receive(session.createConsumer(new ActiveMQQueue(">")))));
        } finally {
            secure.end();
        }
    }

    private static void schedule(Session session, ActiveMQQueue to, Map<String, Object> schedule) throws JMSException {
        Message message = session.createTextMessage("tick");
        for (var property : schedule.entrySet()) {
            message.setObjectProperty("AMQ_SCHEDULED_" + property.getKey(), property.getValue());
        }
        session.createProducer(to).send(message);
    }

    @Test
    void aScheduledMessageRepeatsWithNewIdsUntilItsCountOrAnOperatorEndsIt() throws Exception {
        ActiveMQQueue queue = queue();
        Session session = connectTo("failover:(" + broker.openWireAddress() + ")").createSession(false, Session.AUTO_ACKNOWLEDGE);
        schedule(session, queue, Map.of("PERIOD", 20L, "REPEAT", 2));
        MessageConsumer consumer = session.createConsumer(queue);
        Set<String> ids = new HashSet<>();
        for (int count = 0; count < 3; count++) {
            Message message = receive(consumer);
            assertTrue(ids.add(message.getJMSMessageID()));
            // Newer clients list JMSXDeliveryCount for every message, and older ones only for a redelivered one.
            assertEquals(1, message.getIntProperty("JMSXDeliveryCount"));
            assertEquals(Map.of(), ((ActiveMQMessage) message).getProperties());
            assertNull(message.getObjectProperty("JMSXGroupID"));
            assertNull(message.getObjectProperty("JMSXUserID"));
        }
        assertTrue(broker.command("queue", "scheduled", queue.getQueueName()).contains("no scheduled messages"));
        for (Map<String, Object> bad : List.<Map<String, Object>>of(Map.of("CRON", "0 0 31 2 *"), Map.of("REPEAT", -1))) {
            assertThrows(JMSException.class, () -> schedule(session, queue, bad));
        }
        schedule(session, queue, Map.of("CRON", "0 0 29 2 *"));
        assertTrue(broker.command("queue", "scheduled", queue.getQueueName(), "--cancel", "2").contains("1 cancelled"));
        Spec.proves("OW-18");
    }
}
