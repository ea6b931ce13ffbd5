package postroad.jakarta.jms;

import static java.util.Map.entry;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.ibm.mq.jakarta.jms.MQConnection;
import com.ibm.mq.jakarta.jms.MQConnectionFactory;
import com.ibm.mq.jakarta.jms.MQDestination;
import com.ibm.mq.jakarta.jms.MQQueue;
import com.ibm.mq.jakarta.jms.MQQueueConnectionFactory;
import com.ibm.mq.jakarta.jms.MQTopic;
import com.ibm.mq.jakarta.jms.MQTopicConnectionFactory;
import com.ibm.mq.jakarta.jms.MQXAConnectionFactory;
import com.ibm.msg.client.jakarta.wmq.WMQConstants;
import jakarta.jms.Connection;
import jakarta.jms.DeliveryMode;
import jakarta.jms.JMSConsumer;
import jakarta.jms.JMSContext;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.Queue;
import jakarta.jms.Topic;
import java.lang.reflect.Field;
import java.lang.reflect.Method;
import java.net.URL;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeSet;
import java.util.concurrent.CompletableFuture;
import java.util.logging.LogRecord;
import java.util.logging.Logger;
import java.util.regex.Pattern;
import java.util.stream.Collectors;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import postroad.fixture.Broker;
import postroad.interop.Launcher;

/** Each property of factories and destinations has a tested effect, is refused, or is listed in the manual as having no effect. */
class PropertyTest {
    /** The properties whose effect each test shows. */
    private static final Map<String, List<String>> EFFECTS = Map.ofEntries(
            entry("BodyTest.numbersFollowTheDestinationOfEachSend", List.of(WMQConstants.WMQ_ENCODING)),
            entry("BodyTest.receiveConversionConvertsTheFormatMqstr", List.of(WMQConstants.WMQ_RECEIVE_CONVERSION, WMQConstants.WMQ_RECEIVE_CCSID)),
            entry("BodyTest.textHasTheCharacterSetOfItsDestination", List.of(WMQConstants.WMQ_CCSID, WMQConstants.WMQ_MESSAGE_BODY)),
            entry("ConnectionTest.aChannelTableNamesTheBroker", List.of(WMQConstants.WMQ_CCDTURL)),
            entry("ConnectionTest.aLostBrokerIsReported", List.of(WMQConstants.WMQ_CLIENT_RECONNECT_OPTIONS, WMQConstants.WMQ_CLIENT_RECONNECT_TIMEOUT)),
            entry("ConnectionTest.theFirstBrokerWithTheNameAccepts", List.of(
                    WMQConstants.WMQ_CONNECTION_NAME_LIST, WMQConstants.WMQ_QUEUE_MANAGER, WMQConstants.USERID, WMQConstants.PASSWORD)),
            entry("ConnectionTest.tlsUsesOnlyTheNamedCipherAndATrustedCertificate", List.of(
                    WMQConstants.WMQ_SSL_CIPHER_SUITE, WMQConstants.WMQ_SSL_SOCKET_FACTORY, WMQConstants.WMQ_HOST_NAME, WMQConstants.WMQ_PORT)),
            entry("MessagingTest.aReceivedMessageHasTheProvidersProperties", List.of(WMQConstants.WMQ_APPLICATIONNAME, DestinationUri.NAME)),
            entry("MessagingTest.theDescriptorIsWrittenAsFarAsTheDestinationAllows", List.of(
                    WMQConstants.WMQ_MQMD_READ_ENABLED, WMQConstants.WMQ_MQMD_WRITE_ENABLED, WMQConstants.WMQ_MQMD_MESSAGE_CONTEXT)),
            entry("MessagingTest.theDestinationOverridesTheProducer", List.of(
                    WMQConstants.WMQ_PERSISTENCE, WMQConstants.WMQ_PRIORITY, WMQConstants.WMQ_EXPIRY, WMQConstants.WMQ_TARGET_CLIENT)),
            entry("ProcessDefaultsTest.consumersReadAheadUnlessTheirDestinationForbidsIt", List.of(WMQConstants.WMQ_READ_AHEAD_ALLOWED)),
            entry("ProcessDefaultsTest.sendsDoNotWaitUnlessTheyMust", List.of(WMQConstants.WMQ_PUT_ASYNC_ALLOWED)),
            entry("PropertyTest.aConnectionComesFromTheLocalAddress", List.of(WMQConstants.WMQ_LOCAL_ADDRESS)),
            entry("PropertyTest.characterWildcardsAreRefused", List.of(WMQConstants.WMQ_WILDCARD_FORMAT)),
            entry("PropertyTest.theBrokersOptionsReachItOnlyForQueues", List.of("report", "bind", "local", "literal")),
            entry("PropertyTest.theFactoryHasTheClientIdAndTheCipherSpecification", List.of(WMQConstants.CLIENT_ID, WMQConstants.WMQ_SSL_CIPHER_SPEC)),
            entry("PropertyTest.theListenerCanBeLimitedToBrokenConnections", List.of(WMQConstants.ASYNC_EXCEPTIONS)),
            entry("PropertyTest.theNamesOfJmsOverrideTheProducerToo", List.of(WMQConstants.DELIVERY_MODE, WMQConstants.TIME_TO_LIVE)),
            entry("PropertyTest.theReplyToMatchesTheTargetClientUnlessThatIsOff", List.of(WMQConstants.WMQ_TARGET_CLIENT_MATCHING)),
            entry("RefusalTest.bindingsModeAndXa", List.of(WMQConstants.WMQ_CONNECTION_MODE)));
    private static final Set<String> NO_PROPERTIES = Set.of("QUEUE_PREFIX", "TOPIC_PREFIX", "WMQ_PROVIDER", "JAKARTA_WMQ_PROVIDER");
    private static final String DEFINITIONS = Broker.queues("JMS", "MATCHING") + "[[queue]]\nname = \"NO.PUT\"\nput = false\n";
    private static Broker broker;

    @BeforeAll
    static void start(@TempDir Path directory) throws Exception {
        broker = new Broker(directory, "QM1", DEFINITIONS);
    }

    @AfterAll
    static void stop() throws Exception {
        broker.kill();
    }

    private static Set<String> names(Property.Treatment treatment) {
        return Property.all().values().stream().filter(it -> it.treatment == treatment).map(it -> it.name).collect(Collectors.toCollection(TreeSet::new));
    }

    /** The constants that name properties, with their values. Those that begin with `JMS` belong to messages. */
    private static Map<String, String> constants() throws IllegalAccessException {
        Map<String, String> constants = new HashMap<>();
        for (Field field : WMQConstants.class.getFields()) {
            if (field.get(null) instanceof String value && !field.getName().startsWith("JMS") && !NO_PROPERTIES.contains(field.getName())) {
                constants.put(field.getName(), value);
            }
        }
        return constants;
    }

    @Test
    void everyConstantAndEverySetterNamesAKnownProperty() throws Exception {
        Set<String> names = new TreeSet<>(constants().values());
        Map<Class<?>, Object> samples = Map.of(int.class, 1, long.class, 1L, boolean.class, true, String.class, "a", Object.class, "a",
                Collection.class, List.of(), URL.class, Path.of("table.json").toUri().toURL());
        for (Class<? extends PropertyStore> type : List.of(MQConnectionFactory.class, MQQueueConnectionFactory.class, MQTopicConnectionFactory.class,
                MQXAConnectionFactory.class, MQQueue.class, MQTopic.class)) {
            for (Method setter : type.getMethods()) {
                if (setter.getName().startsWith("set") && setter.getParameterCount() == 1 && setter.getDeclaringClass() != PropertyStore.class) {
                    PropertyStore object = type.getConstructor().newInstance();
                    setter.invoke(object, samples.get(setter.getParameterTypes()[0]));
                    assertEquals(1, object.explicit().size(), setter.toString());
                    names.addAll(object.explicit().keySet());
                }
            }
        }
        names.removeAll(Property.all().keySet());
        assertEquals(Set.of(), names);
    }

    @Test
    void everyAppliedPropertyHasATestOfItsEffect() throws Exception {
        for (String test : EFFECTS.keySet()) {
            String[] parts = test.split("\\.");
            Method[] methods = Class.forName(getClass().getPackageName() + "." + parts[0]).getDeclaredMethods();
            assertTrue(List.of(methods).stream().anyMatch(method -> method.getName().equals(parts[1]) && method.isAnnotationPresent(Test.class)), test);
        }
        assertEquals(names(Property.Treatment.APPLIED), EFFECTS.values().stream().flatMap(List::stream).collect(Collectors.toCollection(TreeSet::new)));
    }

    @Test
    void everyRefusedPropertyIsRefusedOnFactoriesAndDestinations() throws Exception {
        for (String name : names(Property.Treatment.REFUSED)) {
            MQConnectionFactory factory = Fixtures.factory(broker);
            factory.setStringProperty(name, "6");
            int reason = Fixtures.reason(factory::createConnection);
            assertTrue(Set.of(2046, 2392, 2399, 2406).contains(reason), name);
            assertEquals(reason, Fixtures.reason(() -> MQDestination.toQpid(new MQQueue("Q?" + name + "=6"))), name);
            Property.check(Map.of(name, ""));
        }
    }

    @Test
    void theManualListsExactlyTheInertProperties() throws Exception {
        String page = Files.readString(Path.of("../../../docs/clients/ibm-jms.md"));
        String section = page.split("### Properties without effect\n")[1].split("\n#")[0];
        Map<String, String> constants = constants();
        Set<String> listed = section.lines().filter(line -> line.startsWith("| `")).map(line -> line.split("\\|")[1])
                .flatMap(cell -> Pattern.compile("`(\\w+)`").matcher(cell).results())
                .map(name -> constants.getOrDefault(name.group(1), name.group(1))).collect(Collectors.toCollection(TreeSet::new));
        assertEquals(names(Property.Treatment.INERT), listed);
        MQConnectionFactory factory = Fixtures.factory(broker);
        factory.setBatchProperties(listed.stream().collect(Collectors.toMap(name -> name, name -> 1)));
        assertEquals("QM1", Fixtures.brokerOf(factory));
    }

    @Test
    void unknownNamesAndInvalidValuesAreRefused() throws Exception {
        for (String option : List.of("persistance=1", "readAheadAlowed=0", "persistence=0", "priority=10", "expiry=-5", "targetClient=2", "messageBody=3",
                "mdReadEnabled=on", "mdMessageContext=3", "encoding=1208", "encoding=3", "CCSID=4", "receiveConversion=0", "putAsyncAllowed=x")) {
            assertEquals(2046, Fixtures.reason(() -> MQDestination.toQpid(new MQQueue("Q?" + option))), option);
        }
        MQConnectionFactory factory = Fixtures.factory(broker);
        factory.setIntProperty(WMQConstants.JMS_IBM_CHARACTER_SET, 1208);
        factory.setProviderVersion("9.4.0.0");
        assertEquals("QM1", Fixtures.brokerOf(factory));
        factory.setIntProperty("XMSC_WMQ_PROT", 1);
        assertEquals(2046, Fixtures.reason(factory::createConnection));
    }

    @Test
    void characterWildcardsAreRefused() throws Exception {
        MQConnectionFactory factory = Fixtures.factory(broker);
        try (JMSContext context = factory.createContext()) {
            for (String name : List.of("prices/fr*", "prices/fr%3Fit", "prices/#")) {
                Topic topic = context.createTopic("topic://" + name + "?wildcardFormat=1");
                assertEquals(2046, Fixtures.reason(() -> context.createConsumer(topic)), name);
                assertEquals(2046, Fixtures.reason(() -> context.createSharedDurableConsumer(topic, "all")), name);
            }
        }
        factory.setIntProperty(WMQConstants.WMQ_WILDCARD_FORMAT, WMQConstants.WMQ_WILDCARD_CHAR_ONLY);
        try (JMSContext context = factory.createContext()) {
            assertEquals(2046, Fixtures.reason(() -> context.createConsumer(context.createTopic("prices/fr*"))));
            JMSConsumer exact = context.createConsumer(context.createTopic("prices/fruit"));
            context.createProducer().send(context.createTopic("prices/fruit"), "pear");
            assertEquals("pear", exact.receiveBody(String.class, Fixtures.PATIENCE));
        }
    }

    @Test
    void theBrokersOptionsReachItOnlyForQueues() throws Exception {
        for (String option : DestinationUri.BROKER_OPTIONS) {
            assertEquals("Q?" + option + "=a", MQDestination.toQpid(new MQQueue("Q?" + option + "=a")).getAddress());
            assertEquals(2046, Fixtures.reason(() -> MQDestination.toQpid(new MQTopic("topic://news?" + option + "=a"))));
        }
    }

    @Test
    void theNamesOfJmsOverrideTheProducerToo() throws Exception {
        try (JMSContext context = Fixtures.factory(broker).createContext()) {
            Queue queue = context.createQueue("JMS?deliveryMode=1&timeToLive=3600000");
            context.createProducer().send(queue, "1");
            Message received = context.createConsumer(queue).receive(Fixtures.PATIENCE);
            assertEquals(DeliveryMode.NON_PERSISTENT, received.getJMSDeliveryMode());
            assertNotEquals(0, received.getJMSExpiration());
        }
    }

    @Test
    void theFactoryHasTheClientIdAndTheCipherSpecification() throws Exception {
        MQConnectionFactory factory = Fixtures.tlsFactory(broker);
        factory.setClientID("billing");
        factory.setSSLCipherSuite(null);
        factory.setStringProperty(WMQConstants.WMQ_SSL_CIPHER_SPEC, "ANY_TLS13");
        try (JMSContext context = factory.createContext()) {
            assertEquals("billing", context.getClientID());
        }
    }

    @Test
    void theReplyToMatchesTheTargetClientUnlessThatIsOff() throws Exception {
        for (boolean matches : List.of(true, false)) {
            MQConnectionFactory factory = Fixtures.factory(broker);
            factory.setTargetClientMatching(matches);
            try (JMSContext context = factory.createContext()) {
                Queue queue = context.createQueue("MATCHING?targetClient=1");
                context.createProducer().setJMSReplyTo(context.createQueue("JMS")).send(queue, "1");
                MQQueue replyTo = (MQQueue) context.createConsumer(queue).receive(Fixtures.PATIENCE).getJMSReplyTo();
                assertEquals(matches ? 1 : 0, replyTo.getTargetClient());
            }
        }
    }

    @Test
    void theListenerCanBeLimitedToBrokenConnections(@TempDir Path directory) throws Exception {
        Broker doomed = new Broker(directory, "QM0", DEFINITIONS);
        MQConnectionFactory factory = Fixtures.factory(doomed);
        factory.setAsyncExceptions(WMQConstants.ASYNC_EXCEPTIONS_CONNECTIONBROKEN);
        CompletableFuture<LogRecord> logged = new CompletableFuture<>();
        Logger log = Logger.getLogger(MQConnection.class.getName());
        log.setFilter(record -> !logged.complete(record));
        try (JMSContext context = factory.createContext()) {
            CompletableFuture<JMSException> reported = new CompletableFuture<>();
            context.setExceptionListener(reported::complete);
            context.createProducer().setDeliveryMode(DeliveryMode.NON_PERSISTENT).send(context.createQueue("NO.PUT?putAsyncAllowed=1"), "1");
            assertEquals(2051, Fixtures.reason((Exception) logged.get().getThrown()));
            doomed.kill();
            assertEquals(2009, Fixtures.reason(reported.get()));
        } finally {
            log.setFilter(null);
            doomed.kill();
        }
    }

    @Test
    void aConnectionComesFromTheLocalAddress() throws Exception {
        for (MQConnectionFactory factory : List.of(Fixtures.factory(broker), Fixtures.tlsFactory(broker))) {
            int port = Launcher.freePort();
            factory.setLocalAddress("127.0.0.2(" + port + "," + port + ")");
            try (Connection connection = factory.createConnection()) {
                connection.start();
                // The only port of the range is in use now.
                assertEquals(2538, Fixtures.reason(factory::createConnection));
            }
            factory.setLocalAddress("127.0.0.2");
            assertEquals("QM1", Fixtures.brokerOf(factory));
            factory.setLocalAddress("(2,1)");
            assertEquals(2539, Fixtures.reason(factory::createConnection));
        }
    }
}
