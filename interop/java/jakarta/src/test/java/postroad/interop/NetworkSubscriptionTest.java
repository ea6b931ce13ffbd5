package postroad.interop;

import static org.junit.jupiter.api.Assertions.assertEquals;

import jakarta.jms.Connection;
import jakarta.jms.ConnectionFactory;
import jakarta.jms.JMSException;
import jakarta.jms.MessageConsumer;
import jakarta.jms.Session;
import java.util.List;
import org.apache.activemq.ActiveMQConnectionFactory;
import org.apache.qpid.jms.JmsConnectionFactory;
import org.junit.jupiter.api.Test;

/** A durable subscriber of JMS moves between two linked brokers whose topic has `subscriptions = "network"`. */
class NetworkSubscriptionTest extends ActiveMqBase {
    private static final String SETTING = "{\"subscriptions\": \"network\"}";

    @Test
    void aDurableSubscriberMovesBetweenBrokersAndClients() throws Exception {
        Broker other = new Broker("B", "openwire", "");
        try {
            broker.put("topics", "news", SETTING);
            other.put("topics", "news", SETTING);
            other.put("links", "A", "{\"to\": \"A\", \"address\": [\"" + broker.address() + "\"]}");
            ConnectionFactory here = new ActiveMQConnectionFactory(broker.openWireAddress());
            ConnectionFactory there = new ActiveMQConnectionFactory(other.openWireAddress());
            take(here, 0);
            awaitSubscriptions(other, 1);
            Session publisher = session("");
            for (ConnectionFactory factory : List.of(there, here, new JmsConnectionFactory(other.address()))) {
                send(publisher, publisher.createTopic("news"), "1", "2");
                assertEquals(List.of("1", "2"), take(factory, 2));
                send(publisher, publisher.createTopic("news"), "marker");
                assertEquals(List.of("marker"), take(factory, 1));
            }
            try (Connection connection = there.createConnection()) {
                connection.setClientID("office");
                connection.createSession(false, Session.AUTO_ACKNOWLEDGE).unsubscribe("audit");
            }
            awaitSubscriptions(broker, 0);
        } finally {
            other.end();
        }
    }

    private static void awaitSubscriptions(Broker at, int count) throws InterruptedException {
        Broker.eventually(count, () -> at.occurrences("/api/v1/queues", "\"name\"\\s*:\\s*\"\\$subscription/"));
    }

    private static List<String> take(ConnectionFactory factory, int count) throws JMSException {
        try (Connection connection = factory.createConnection()) {
            connection.setClientID("office");
            connection.start();
            Session session = connection.createSession(false, Session.AUTO_ACKNOWLEDGE);
            try (MessageConsumer consumer = session.createDurableSubscriber(session.createTopic("news"), "audit")) {
                return texts(consumer, count);
            }
        }
    }
}
