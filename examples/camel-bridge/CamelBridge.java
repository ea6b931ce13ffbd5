import jakarta.jms.Connection;
import jakarta.jms.ConnectionFactory;
import jakarta.jms.DeliveryMode;
import jakarta.jms.Destination;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.MessageConsumer;
import jakarta.jms.MessageProducer;
import jakarta.jms.Queue;
import jakarta.jms.QueueBrowser;
import jakarta.jms.Session;
import jakarta.jms.Topic;
import java.io.Reader;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.SecureRandom;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.Enumeration;
import java.util.HexFormat;
import java.util.List;
import java.util.Properties;
import javax.naming.InitialContext;
import org.apache.camel.CamelContext;
import org.apache.camel.Exchange;
import org.apache.camel.builder.RouteBuilder;
import org.apache.camel.component.jms.JmsComponent;
import org.apache.camel.component.jms.JmsEndpoint;
import org.apache.camel.component.jms.JmsMessage;
import org.apache.camel.impl.DefaultCamelContext;
import org.springframework.jms.connection.CachingConnectionFactory;
import org.springframework.jms.core.JmsTemplate;

/**
 * Carries queues between Postroad and a broker of any vendor, with that vendor's Jakarta Messaging library:
 *
 *     java -cp 'lib/*' CamelBridge.java old.properties postroad.properties to-old:PAY from-old:ORDERS
 *
 * Each file is a JNDI environment in which the name ConnectionFactory is bound. Both brokers need the queues BRIDGE.RECEIPTS,
 * BRIDGE.REQUESTS and BRIDGE.REPLIES. Run one instance for each pair of brokers.
 */
public class CamelBridge {
    static final String RECEIPTS = "BRIDGE.RECEIPTS";
    static final String REQUESTS = "BRIDGE.REQUESTS";
    static final String REPLIES = "BRIDGE.REPLIES";
    /** Message ids that each route remembers. Only the one in flight during a failure can come again. */
    static final int KEPT_RECEIPTS = 100;
    /** How long a request can get replies. */
    static final long REPLY_TIMEOUT_MS = 3_600_000;

    public static void main(String[] arguments) throws Exception {
        List<String> rules = List.of(arguments).subList(Math.min(2, arguments.length), arguments.length);
        if (rules.isEmpty() || !rules.stream().allMatch(rule -> rule.matches("(to|from)-old:.+"))) {
            System.err.println("usage: CamelBridge OLD.properties POSTROAD.properties (to-old:QUEUE | from-old:QUEUE)...");
            System.exit(2);
        }
        CamelContext camel = new DefaultCamelContext();
        Site old = Site.add(camel, "old", arguments[0]);
        Site postroad = Site.add(camel, "postroad", arguments[1]);
        camel.addRoutes(new RouteBuilder() {
            @Override
            public void configure() {
                // An outage must not use up a message's delivery attempts at its source.
                onException(Unreachable.class).maximumRedeliveries(-1).redeliveryDelay(1_000).logRetryAttempted(true);
                for (String rule : rules) {
                    String queue = rule.substring(rule.indexOf(':') + 1);
                    boolean toOld = rule.startsWith("to-");
                    Forwarder forwarder = new Forwarder(toOld ? old : postroad, queue);
                    from((toOld ? postroad : old).endpoint(queue)).process(exchange -> forwarder.forward(exchange, queue));
                }
                for (Site site : List.of(old, postroad)) {
                    Forwarder forwarder = new Forwarder(site == old ? postroad : old, REPLIES);
                    from(site.endpoint(REPLIES)).process(exchange -> forwarder.reply(exchange, site));
                }
            }
        });
        camel.start();
        Runtime.getRuntime().addShutdownHook(new Thread(camel::stop));
        Thread.currentThread().join();
    }

    /** One of the two brokers. */
    record Site(String name, ConnectionFactory factory, JmsTemplate template) {
        static Site add(CamelContext camel, String name, String file) throws Exception {
            Properties environment = new Properties();
            try (Reader reader = Files.newBufferedReader(Path.of(file))) {
                environment.load(reader);
            }
            ConnectionFactory factory = (ConnectionFactory) new InitialContext(environment).lookup("ConnectionFactory");
            JmsComponent component = JmsComponent.jmsComponent(factory);
            component.getConfiguration().setTransacted(true);
            component.getConfiguration().setLazyCreateTransactionManager(false);
            component.getConfiguration().setCacheLevelName("CACHE_CONSUMER");
            component.getConfiguration().setRecoveryInterval(1_000);
            component.getConfiguration().setDisableReplyTo(true);
            component.getConfiguration().setAlwaysCopyMessage(true);
            camel.addComponent(name, component);
            return new Site(name, factory, new JmsTemplate(new CachingConnectionFactory(factory)));
        }

        String endpoint(String queue) {
            return name + ":queue:" + queue + "?jmsKeyFormatStrategy=passthrough";
        }

        /** The record of the request that a reply of this broker answers. */
        Message request(String correlationId) {
            String selector = "copyId = %1$s OR copyCorrelationId = %1$s".formatted(literal(correlationId));
            Message record = template.browseSelected(REQUESTS, selector, (session, browser) -> {
                Enumeration<?> found = browser.getEnumeration();
                return found.hasMoreElements() ? (Message) found.nextElement() : null;
            });
            if (record == null) {
                throw new IllegalStateException("no request is known for the reply with correlation id " + correlationId);
            }
            return record;
        }
    }

    /** The target broker can't be reached. */
    static class Unreachable extends Exception {
        private static final long serialVersionUID = 1;

        Unreachable(JMSException cause) {
            super(cause);
        }
    }

    /** Sends messages in the open transaction of a route. */
    interface Sending {
        void send(Message source, Message copy) throws JMSException;
    }

    /**
     * The sending side of one route. The copy of a message and a receipt with its id commit together at the target, before the source
     * commits. A message that comes again finds its receipt, and is not sent twice.
     */
    static class Forwarder {
        private final Site target;
        private final String route;
        private final SecureRandom random = new SecureRandom();
        private final Deque<String> receipts = new ArrayDeque<>();
        private Connection connection;
        private Session session;
        private MessageProducer producer;

        Forwarder(Site target, String route) {
            this.target = target;
            this.route = route;
        }

        /** Forwards a message to a queue. If it is a request, its reply will come back through the bridge. */
        void forward(Exchange exchange, String queue) throws JMSException, Unreachable {
            once(exchange, (source, copy) -> {
                Destination replyTo = source.getJMSReplyTo();
                if (replyTo == null) {
                    send(source, copy, session.createQueue(queue));
                    return;
                }
                // Requesters may use equal correlation ids. This one is unique, and has the 24 bytes of IBM MQ's.
                byte[] token = new byte[24];
                random.nextBytes(token);
                String correlationId = "ID:" + HexFormat.of().formatHex(token);
                copy.setJMSCorrelationID(correlationId);
                copy.setJMSReplyTo(session.createQueue(REPLIES));
                send(source, copy, session.createQueue(queue));

                Message record = session.createMessage();
                record.setStringProperty("copyId", copy.getJMSMessageID());
                record.setStringProperty("copyCorrelationId", correlationId);
                record.setStringProperty("requestId", source.getJMSMessageID());
                record.setStringProperty("requestCorrelationId", source.getJMSCorrelationID());
                record.setBooleanProperty("isQueue", replyTo instanceof Queue);
                record.setStringProperty("replyTo", replyTo instanceof Queue it ? it.getQueueName() : ((Topic) replyTo).getTopicName());
                producer.send(session.createQueue(REQUESTS), record, DeliveryMode.PERSISTENT, Message.DEFAULT_PRIORITY, REPLY_TIMEOUT_MS);
            });
        }

        /** Forwards a reply to its requester, with the id that it would have quoted without the bridge. */
        void reply(Exchange exchange, Site responder) throws JMSException, Unreachable {
            once(exchange, (source, copy) -> {
                String quoted = String.valueOf(source.getJMSCorrelationID());
                Message record = responder.request(quoted);
                String correlationId = record.getStringProperty("requestCorrelationId");
                boolean quotesId = correlationId == null || quoted.equals(record.getStringProperty("copyId"));
                copy.setJMSCorrelationID(quotesId ? record.getStringProperty("requestId") : correlationId);
                String name = record.getStringProperty("replyTo");
                send(source, copy, record.getBooleanProperty("isQueue") ? session.createQueue(name) : session.createTopic(name));
            });
        }

        private void send(Message source, Message copy, Destination destination) throws JMSException {
            long expiration = source.getJMSExpiration();
            long timeToLive = expiration == 0 ? 0 : Math.max(1, expiration - System.currentTimeMillis());
            producer.send(destination, copy, source.getJMSDeliveryMode(), source.getJMSPriority(), timeToLive);
        }

        private void once(Exchange exchange, Sending sending) throws JMSException, Unreachable {
            Message source = exchange.getIn(JmsMessage.class).getJmsMessage();
            String id = source.getJMSMessageID();
            boolean isDone = false;
            try {
                open();
                if (id == null || !receipts.contains(id)) {
                    exchange.getIn().removeHeader("JMSReplyTo");
                    // Properties that begin with JMS_ belong to the source's vendor.
                    exchange.getIn().removeHeaders("JMS_*");
                    sending.send(source, ((JmsEndpoint) exchange.getFromEndpoint()).getBinding().makeJmsMessage(exchange, session));
                    if (id != null) {
                        writeReceipt(id);
                    }
                    session.commit();
                }
                isDone = true;
            } finally {
                // A commit that has failed here may have succeeded there. The next connection reads the receipts again.
                if (!isDone && connection != null) {
                    Connection failed = connection;
                    connection = null;
                    failed.close();
                }
            }
        }

        private void writeReceipt(String id) throws JMSException {
            Message receipt = session.createMessage();
            receipt.setStringProperty("route", route);
            receipt.setStringProperty("messageId", id);
            producer.send(session.createQueue(RECEIPTS), receipt);
            receipts.addLast(id);
            if (receipts.size() > KEPT_RECEIPTS) {
                // A consumer that prefetched the newer receipts would hide them from the next connection's browser.
                String selector = "route = " + literal(route) + " AND messageId = " + literal(receipts.removeFirst());
                try (MessageConsumer oldest = session.createConsumer(session.createQueue(RECEIPTS), selector)) {
                    if (oldest.receive(30_000) == null) {
                        throw new JMSException("another consumer takes from " + RECEIPTS + ": run only one bridge");
                    }
                }
            }
        }

        private void open() throws Unreachable {
            if (connection != null) {
                return;
            }
            try {
                connection = target.factory().createConnection();
                connection.start();
                session = connection.createSession(Session.SESSION_TRANSACTED);
                producer = session.createProducer(null);
                String selector = "route = " + literal(route);
                receipts.clear();
                try (QueueBrowser browser = session.createBrowser(session.createQueue(RECEIPTS), selector)) {
                    for (Enumeration<?> all = browser.getEnumeration(); all.hasMoreElements();) {
                        receipts.addLast(((Message) all.nextElement()).getStringProperty("messageId"));
                    }
                }
            } catch (JMSException cause) {
                throw new Unreachable(cause);
            }
        }
    }

    /** A text as a string literal of a selector. */
    static String literal(String text) {
        return "'" + text.replace("'", "''") + "'";
    }
}
