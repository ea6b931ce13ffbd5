package shop;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotNull;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.ibm.mq.jakarta.jms.MQQueue;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.TransactionRolledBackException;
import java.io.OutputStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.HashSet;
import java.util.Set;
import java.util.concurrent.FutureTask;
import java.util.stream.Stream;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.messaginghub.pooled.jms.JmsPoolConnectionFactory;
import org.springframework.boot.SpringApplication;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.jms.JmsException;
import org.springframework.jms.config.JmsListenerEndpointRegistry;
import org.springframework.jms.connection.CachingConnectionFactory;
import org.springframework.jms.core.JmsTemplate;
import postroad.fixture.Broker;

/** IBM's prebuilt starter runs an application that has only `ibm.mq.*` properties. */
class StarterTest {
    private static final long PATIENCE = 60_000;
    /** The orders before a fault, and again after it. */
    private static final int ORDERS = 100;
    private static Broker broker;
    private static Path trustStore;

    @BeforeAll
    static void start(@TempDir Path directory) throws Exception {
        broker = new Broker(directory, "QM1", Broker.queues("BACKOUT", "SHIPPED") + """
                [[queue]]
                name = "ORDERS"
                max_delivery_attempts = 5
                dead_letter_queue = "BACKOUT"
                """);
        trustStore = directory.resolve("trust.p12");
        try (OutputStream file = Files.newOutputStream(trustStore)) {
            broker.trustStore().store(file, Broker.PASSWORD.toCharArray());
        }
    }

    @AfterAll
    static void stop() throws Exception {
        broker.kill();
    }

    private static ConfigurableApplicationContext run(String... properties) {
        Stream<String> common = Stream.of("queueManager=QM1", "channel=APP.SVRCONN", "user=" + Broker.USER, "password=" + Broker.PASSWORD);
        return SpringApplication.run(Shop.class, Stream.concat(common, Stream.of(properties)).map(it -> "--ibm.mq." + it).toArray(String[]::new));
    }

    private static ConfigurableApplicationContext runWithTls(String property) {
        return run(property, "connName=127.0.0.1(" + broker.tlsPort + ")", "reconnect=YES",
                "sslCipherSuite=*TLS12ORHIGHER", "jks.trustStore=" + trustStore, "jks.trustStorePassword=" + Broker.PASSWORD);
    }

    private static JmsTemplate template(ConfigurableApplicationContext application) {
        JmsTemplate template = application.getBean(JmsTemplate.class);
        template.setReceiveTimeout(PATIENCE);
        return template;
    }

    private static void assertOrderIsShipped(JmsTemplate template) throws JMSException {
        Message reply = template.sendAndReceive("ORDERS", session -> session.createTextMessage("pear"));
        assertEquals("shipped: pear", reply.getBody(String.class));
        assertTrue(reply.getJMSCorrelationID().matches("ID:[0-9a-f]{48}"), reply.getJMSCorrelationID());
    }

    @Test
    void aListenerRepliesAndAFailingOrderGoesToTheBackoutQueue() throws Exception {
        try (ConfigurableApplicationContext application = run("connName=" + broker.address(), "applicationName=shop")) {
            JmsTemplate template = template(application);
            assertOrderIsShipped(template);
            template.convertAndSend("ORDERS", "poison");
            assertEquals("poison", template.receiveAndConvert("BACKOUT"));
        }
    }

    @Test
    void aPoolWithTlsSurvivesARestartOfTheBroker() throws Exception {
        try (ConfigurableApplicationContext application = runWithTls("pool.enabled=true")) {
            JmsTemplate template = template(application);
            assertOrderIsShipped(template);
            broker.kill();
            broker.start();
            assertOrderIsShipped(template);
            // The pool does not pass `stop` on to its connections, so the listeners would wait out their receive timeout of 30 s.
            application.getBean(JmsListenerEndpointRegistry.class).stop();
            application.getBean(JmsPoolConnectionFactory.class).stop();
        }
    }

    @Test
    @Tag("cluster")
    void aLeaderKillLosesAndDuplicatesNoCommittedOrder() throws Exception {
        try (ConfigurableApplicationContext application = runWithTls("applicationName=shop")) {
            JmsTemplate template = template(application);
            template.setSessionTransacted(true);
            Set<String> committed = new HashSet<>();
            Set<String> unknown = new HashSet<>();
            FutureTask<Void> fault = new FutureTask<>(() -> {
                broker.killLeader();
                return null;
            });
            for (int number = 0, afterFault = 0; afterFault < ORDERS; number++, afterFault += fault.isDone() ? 1 : 0) {
                if (number == ORDERS) {
                    new Thread(fault).start();
                }
                try {
                    template.convertAndSend("ORDERS", Integer.toString(number), StarterTest::replyToShipped);
                    committed.add("shipped: " + number);
                } catch (JmsException failure) {
                    if (!(failure.getCause() instanceof TransactionRolledBackException)) {
                        unknown.add("shipped: " + number);
                    }
                }
            }
            fault.get();
            assertTrue(committed.size() > ORDERS, committed.size() + " commits");
            // Spring Boot 2 closes the shared connection after each failure of a listener, also seconds after the fault.
            var own = new CachingConnectionFactory(application.getBean(CachingConnectionFactory.class).getTargetConnectionFactory());
            try {
                assertShippedOnce(new JmsTemplate(own), committed, unknown);
            } finally {
                own.destroy();
            }
        }
    }

    private static void assertShippedOnce(JmsTemplate template, Set<String> committed, Set<String> unknown) {
        template.setReceiveTimeout(PATIENCE);
        while (!committed.isEmpty()) {
            Object reply = template.receiveAndConvert("SHIPPED");
            assertNotNull(reply, "lost: " + committed);
            assertTrue(committed.remove(reply) || unknown.remove(reply), "duplicated, or rolled back: " + reply);
        }
        template.setReceiveTimeout(JmsTemplate.RECEIVE_TIMEOUT_NO_WAIT);
        for (Object reply = template.receiveAndConvert("SHIPPED"); reply != null; reply = template.receiveAndConvert("SHIPPED")) {
            assertTrue(unknown.remove(reply), "duplicated, or rolled back: " + reply);
        }
    }

    private static Message replyToShipped(Message order) throws JMSException {
        order.setJMSReplyTo(new MQQueue("SHIPPED"));
        return order;
    }

    @Test
    void ibmsClientIsAbsent() {
        assertNull(Shop.class.getClassLoader().getResource("com/ibm/mq/jmqi/JmqiObject.class"));
    }
}
