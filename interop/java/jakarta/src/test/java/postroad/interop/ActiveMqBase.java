package postroad.interop;

import static org.junit.jupiter.api.Assertions.assertNotNull;

import jakarta.jms.Connection;
import jakarta.jms.Destination;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.MessageConsumer;
import jakarta.jms.MessageProducer;
import jakarta.jms.Session;
import jakarta.jms.TextMessage;
import java.util.ArrayList;
import java.util.List;
import org.apache.activemq.ActiveMQConnectionFactory;
import org.apache.activemq.command.ActiveMQQueue;
import org.apache.activemq.command.ActiveMQTopic;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeAll;

/** Tests with ActiveMQ's own client. Those of a class share a broker, whose first listener speaks OpenWire. */
abstract class ActiveMqBase {
    static final long PATIENCE_MS = 20_000;
    /** `receiveNoWait` then asks the broker, so a test knows without waiting that there is no message. */
    static final String PULLS = "jms.prefetchPolicy.all=0";

    static Broker broker;
    private static int names;
    final List<Connection> connections = new ArrayList<>();

    @BeforeAll
    static void startBroker() throws Exception {
        broker = new Broker("A", "openwire", "");
    }

    @AfterAll
    static void endBroker() throws Exception {
        broker.end();
    }

    @AfterEach
    void closeConnections() throws JMSException {
        for (Connection connection : connections) {
            connection.close();
        }
    }

    static ActiveMQQueue queue() {
        return new ActiveMQQueue("Q." + ++names);
    }

    static ActiveMQTopic topic() {
        return new ActiveMQTopic("T." + ++names);
    }

    Connection connectTo(String url) throws JMSException {
        Connection connection = new ActiveMQConnectionFactory(url).createConnection();
        connections.add(connection);
        connection.start();
        return connection;
    }

    Connection connect(String options) throws JMSException {
        return connectTo(broker.openWireAddress() + "?" + options);
    }

    Session session(String options, int mode) throws JMSException {
        return connect(options).createSession(mode == Session.SESSION_TRANSACTED, mode);
    }

    Session session(String options) throws JMSException {
        return session(options, Session.AUTO_ACKNOWLEDGE);
    }

    static void send(Session session, Destination to, String... texts) throws JMSException {
        MessageProducer producer = session.createProducer(to);
        for (String text : texts) {
            producer.send(session.createTextMessage(text));
        }
        producer.close();
    }

    static Message receive(MessageConsumer consumer) throws JMSException {
        Message message = consumer.receive(PATIENCE_MS);
        assertNotNull(message, "no message came");
        return message;
    }

    static String text(Message message) throws JMSException {
        return ((TextMessage) message).getText();
    }

    static List<String> texts(MessageConsumer consumer, int count) throws JMSException {
        List<String> texts = new ArrayList<>();
        while (texts.size() < count) {
            texts.add(text(receive(consumer)));
        }
        return texts;
    }

    /** All that a consumer without prefetch can get now. */
    static List<String> rest(MessageConsumer consumer) throws JMSException {
        List<String> texts = new ArrayList<>();
        for (Message message = consumer.receiveNoWait(); message != null; message = consumer.receiveNoWait()) {
            texts.add(text(message));
        }
        return texts;
    }

    /** Takes all that a queue has now. */
    List<String> rest(Destination queue) throws JMSException {
        Session session = session(PULLS);
        List<String> texts = rest(session.createConsumer(queue));
        session.close();
        return texts;
    }
}
