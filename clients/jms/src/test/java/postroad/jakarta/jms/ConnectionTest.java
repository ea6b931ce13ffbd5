package postroad.jakarta.jms;

import static org.junit.jupiter.api.Assertions.assertArrayEquals;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;

import com.ibm.mq.jakarta.jms.MQConnectionFactory;
import com.ibm.mq.jakarta.jms.MQQueue;
import com.ibm.msg.client.jakarta.wmq.WMQConstants;
import jakarta.jms.Connection;
import jakarta.jms.JMSConsumer;
import jakarta.jms.JMSContext;
import jakarta.jms.JMSException;
import jakarta.jms.JMSProducer;
import jakarta.jms.JMSSecurityException;
import jakarta.jms.Message;
import jakarta.jms.MessageConsumer;
import jakarta.jms.MessageProducer;
import jakarta.jms.Queue;
import jakarta.jms.Session;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Random;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executors;
import java.util.concurrent.FutureTask;
import java.util.stream.Stream;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import postroad.fixture.Broker;
import postroad.interop.Launcher;

/** Addresses, logins, TLS and reconnection against two brokers. */
class ConnectionTest {
    private static Broker first;
    private static Broker second;
    /** A port on which nothing listens. */
    private static final String DEAD = "127.0.0.1(" + Launcher.freePort() + ")";
    /** The port of a loopback address that the first broker's certificate does not have. */
    private static final int UNCERTIFIED_PORT = Launcher.freePort();

    @BeforeAll
    static void start(@TempDir Path directory) throws Exception {
        first = new Broker(directory.resolve("1"), "QM1", Broker.queues("Q", "LARGE") + """
                [[listener]]
                protocol = "amqp"
                address = "127.0.0.2:%d"
                tls = true
                """.formatted(UNCERTIFIED_PORT));
        second = new Broker(directory.resolve("2"), "QM2", Broker.queues("Q"));
    }

    @AfterAll
    static void stop() throws Exception {
        first.kill();
        second.kill();
    }

    @Test
    void theFirstBrokerWithTheNameAccepts() throws Exception {
        for (int reconnect : List.of(WMQConstants.WMQ_CLIENT_RECONNECT_DISABLED, WMQConstants.WMQ_CLIENT_RECONNECT)) {
            MQConnectionFactory factory = Fixtures.factory(first);
            factory.setClientReconnectOptions(reconnect);
            factory.setConnectionNameList(DEAD + "," + first.address() + ", " + second.address());
            assertEquals("QM1", Fixtures.brokerOf(factory));
            factory.setQueueManager("QM2");
            assertEquals("QM2", Fixtures.brokerOf(factory));
            factory.setQueueManager("QM3");
            assertEquals(2058, Fixtures.reason(factory::createConnection));
            factory.setQueueManager("*ANY");
            assertEquals(2035, Fixtures.reason(assertThrows(JMSSecurityException.class, () -> factory.createConnection(Broker.USER, "wrong"))));
            factory.setConnectionNameList(DEAD);
            assertEquals(2538, Fixtures.reason(factory::createConnection));
        }
    }

    @Test
    void aUserWithoutAPasswordIsRefused() throws Exception {
        assertEquals(2035, Fixtures.reason(() -> Fixtures.factory(first).createConnection("admin", "")));
    }

    @Test
    void tlsCarriesLargeMessages() throws Exception {
        byte[] body = new byte[1 << 20];
        new Random(1).nextBytes(body);
        try (JMSContext context = Fixtures.tlsFactory(first).createContext()) {
            Queue queue = context.createQueue("LARGE");
            context.createProducer().send(queue, body);
            assertArrayEquals(body, context.createConsumer(queue).receiveBody(byte[].class, Fixtures.PATIENCE));
        }
    }

    @Test
    void tlsUsesOnlyTheNamedCipherAndATrustedCertificate() throws Exception {
        MQConnectionFactory factory = Fixtures.tlsFactory(first);
        for (String cipher : List.of("*TLS12", "ANY_TLS13", "TLS_AES_256_GCM_SHA384", "ECDHE_ECDSA_AES_128_GCM_SHA256")) {
            factory.setSSLCipherSuite(cipher);
            assertEquals("QM1", Fixtures.brokerOf(factory), cipher);
        }
        factory.setSSLCipherSuite("SSL_ECDHE_ECDSA_WITH_AES_128_CBC_SHA256");
        assertEquals(2397, Fixtures.reason(factory::createConnection));
        factory.setSSLCipherSuite("ROT13");
        assertEquals(2400, Fixtures.reason(factory::createConnection));
        factory.setSSLCipherSuite("*ANY");
        factory.setPort(second.tlsPort);
        assertEquals(2397, Fixtures.reason(factory::createConnection));
    }

    @Test
    void tlsChecksTheHostName() throws Exception {
        MQConnectionFactory factory = Fixtures.tlsFactory(first);
        factory.setConnectionNameList("127.0.0.2(" + UNCERTIFIED_PORT + ")");
        assertEquals(2397, Fixtures.reason(factory::createConnection));
    }

    @Test
    void aChannelTableNamesTheBroker(@TempDir Path directory) throws Exception {
        String table = ChannelTableTest.table(
                ChannelTableTest.channel("A", first.port, "\"clientWeight\": 1, \"affinity\": \"none\""),
                ChannelTableTest.channel("B", second.port, "\"clientWeight\": 0"));
        MQConnectionFactory factory = Fixtures.factory(first);
        factory.setCCDTURL(Files.writeString(directory.resolve("my table.json"), table).toUri().toURL());
        factory.setQueueManager("*GROUP");
        assertEquals("QM2", Fixtures.brokerOf(factory));
    }

    @Test
    void aProcessStaysAwayFromAPreferredChannelThatHasFailed(@TempDir Path directory) throws Exception {
        List<Broker> brokers = List.of(new Broker(directory.resolve("A"), "A", ""), new Broker(directory.resolve("B"), "B", ""));
        try {
            String table = ChannelTableTest.table(
                    ChannelTableTest.channel("A", brokers.get(0).port, "\"clientWeight\": 1"),
                    ChannelTableTest.channel("B", brokers.get(1).port, "\"clientWeight\": 1"));
            MQConnectionFactory factory = Fixtures.factory(first);
            factory.setCCDTURL(Files.writeString(directory.resolve("table.json"), table).toUri().toURL());
            factory.setQueueManager("*GROUP");
            Broker preferred = brokers.get(Fixtures.brokerOf(factory).equals("A") ? 0 : 1);
            preferred.kill();
            String other = Fixtures.brokerOf(factory);
            preferred.start();
            assertEquals(other, Fixtures.brokerOf(factory));
        } finally {
            for (Broker broker : brokers) {
                broker.kill();
            }
        }
    }

    @Test
    void aConsumerContinuesAtTheNextBroker(@TempDir Path directory) throws Exception {
        Broker doomed = new Broker(directory, "QM0", Broker.queues("Q"));
        MQConnectionFactory factory = Fixtures.factory(doomed);
        factory.setConnectionNameList(doomed.address() + "," + second.address());
        factory.setClientReconnectOptions(WMQConstants.WMQ_CLIENT_RECONNECT);
        try (JMSContext context = factory.createContext(); JMSContext sender = Fixtures.factory(second).createContext()) {
            JMSConsumer consumer = context.createConsumer(context.createQueue("Q"));
            FutureTask<String> body = Fixtures.waiting(() -> consumer.receiveBody(String.class));
            sender.createProducer().send(sender.createQueue("Q"), "moved");
            doomed.kill();
            assertEquals("moved", body.get());
        } finally {
            doomed.kill();
        }
    }

    @Test
    void aRestartOverTlsRollsBackTheOpenTransaction(@TempDir Path directory) throws Exception {
        Broker broker = new Broker(directory, "QM0", Broker.queues("Q"));
        MQConnectionFactory factory = Fixtures.tlsFactory(broker);
        factory.setClientReconnectOptions(WMQConstants.WMQ_CLIENT_RECONNECT_Q_MGR);
        try (JMSContext context = factory.createContext(JMSContext.SESSION_TRANSACTED)) {
            Queue queue = context.createQueue("Q");
            JMSProducer producer = context.createProducer().send(queue, "1");
            context.commit();
            producer.send(queue, "lost");
            broker.kill();
            broker.start();
            // This call waits for the new connection.
            JMSConsumer consumer = context.createConsumer(queue);
            assertEquals(2003, Fixtures.reason(context::commit));
            producer.send(queue, "2");
            context.commit();
            assertEquals("1", consumer.receiveBody(String.class, Fixtures.PATIENCE));
            assertEquals("2", consumer.receiveBody(String.class, Fixtures.PATIENCE));
        } finally {
            broker.kill();
        }
    }

    /** Spring's caching factory closes the sessions of other threads when a listener fails. */
    @Test
    void callsEndIfTheirSessionIsClosedDuringAnOutage(@TempDir Path directory) throws Exception {
        Broker broker = new Broker(directory, "QM0", Broker.queues("Q"));
        MQConnectionFactory factory = Fixtures.factory(broker);
        factory.setClientReconnectOptions(WMQConstants.WMQ_CLIENT_RECONNECT);
        try (Connection connection = factory.createConnection()) {
            connection.start();
            Queue queue = new MQQueue("Q");
            Session sending = connection.createSession();
            Session receiving = connection.createSession();
            Session creating = connection.createSession();
            MessageProducer producer = sending.createProducer(queue);
            MessageConsumer consumer = receiving.createConsumer(queue);
            Message message = sending.createMessage();
            broker.freeze();
            FutureTask<Integer> send = Fixtures.waiting(() -> Fixtures.reason(() -> producer.send(message)));
            FutureTask<Message> receive = Fixtures.waiting(consumer::receive);
            FutureTask<Integer> create = Fixtures.waiting(() -> Fixtures.reason(() -> creating.createProducer(queue)));
            List<FutureTask<Object>> closes = Stream.of(sending, receiving, creating)
                    .map(session -> Fixtures.waiting(Executors.callable(() -> Failures.runUnchecked(session::close)))).toList();
            broker.kill();
            broker.start();
            assertEquals(2549, send.get());
            assertEquals(2019, create.get());
            assertNull(receive.get());
            for (FutureTask<Object> close : closes) {
                close.get();
            }
        } finally {
            broker.kill();
        }
    }

    @Test
    void aLostBrokerIsReported(@TempDir Path directory) throws Exception {
        Broker doomed = new Broker(directory, "QM0", Broker.queues("Q"));
        MQConnectionFactory loyal = Fixtures.factory(doomed);
        loyal.setConnectionNameList(doomed.address() + "," + second.address());
        loyal.setClientReconnectOptions(WMQConstants.WMQ_CLIENT_RECONNECT_Q_MGR);
        loyal.setClientReconnectTimeout(1);
        try (JMSContext plain = Fixtures.factory(doomed).createContext(); JMSContext reconnecting = loyal.createContext()) {
            CompletableFuture<JMSException> broken = new CompletableFuture<>();
            CompletableFuture<JMSException> timedOut = new CompletableFuture<>();
            plain.setExceptionListener(broken::complete);
            reconnecting.setExceptionListener(timedOut::complete);
            JMSConsumer consumer = plain.createConsumer(plain.createQueue("Q"));
            FutureTask<Integer> receive = Fixtures.waiting(() -> Fixtures.reason(consumer::receive));
            doomed.kill();
            assertEquals(2009, Fixtures.reason(broken.get()));
            assertEquals(2009, receive.get());
            assertEquals(2009, Fixtures.reason(() -> plain.createProducer().send(plain.createQueue("Q"), "1")));
            assertEquals(2556, Fixtures.reason(timedOut.get()));
        } finally {
            doomed.kill();
        }
    }

    @Test
    void aCommitWithoutAResponseIsNotReportedAsARollback(@TempDir Path directory) throws Exception {
        Broker broker = new Broker(directory, "QM0", Broker.queues("Q"));
        MQConnectionFactory factory = Fixtures.factory(broker);
        factory.setConnectionNameList(broker.address() + "," + second.address());
        factory.setClientReconnectOptions(WMQConstants.WMQ_CLIENT_RECONNECT);
        try (JMSContext context = factory.createContext(JMSContext.SESSION_TRANSACTED)) {
            context.createProducer().send(context.createQueue("Q"), "1");
            broker.freeze();
            FutureTask<Integer> commit = Fixtures.waiting(() -> Fixtures.reason(context::commit));
            broker.kill();
            assertEquals(2549, commit.get());
        } finally {
            broker.kill();
        }
    }

    @Test
    void theProgramOfTheManualRuns(@TempDir Path directory) throws Exception {
        String page = Files.readString(Path.of("../../../docs/clients/ibm-jms.md"));
        String program = page.substring(page.indexOf("```java\n") + 8).split("```")[0].replace("1414", Integer.toString(first.port));
        if (!Connection.class.getName().startsWith("jakarta")) {
            program = program.replace(".jakarta.", ".").replace("import jakarta", "import javax");
        }
        Path file = Files.writeString(directory.resolve("Orders.java"), program.replace("ORDERS", "Q").replace("localhost", "127.0.0.1"));
        String java = Path.of(System.getProperty("java.home"), "bin", "java").toString();
        ProcessBuilder command = new ProcessBuilder(java, "-XX:TieredStopAtLevel=1", "-cp", System.getProperty("java.class.path"), file.toString());
        command.environment().put("APP_PASSWORD", Broker.PASSWORD);
        Process process = command.redirectError(ProcessBuilder.Redirect.INHERIT).start();
        try {
            assertEquals("one pear", process.inputReader().readLine());
            assertEquals(0, process.waitFor());
        } finally {
            process.destroyForcibly();
        }
    }
}
