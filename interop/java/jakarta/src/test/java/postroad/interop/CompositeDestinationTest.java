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
import jakarta.jms.MessageProducer;
import jakarta.jms.Session;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.Set;
import java.util.stream.Collectors;
import java.util.stream.IntStream;
import org.apache.activemq.command.ActiveMQMessage;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;
import postroad.interop.Protocol.Client;
import postroad.interop.Protocol.Consumer;
import postroad.interop.Protocol.Received;
import postroad.interop.Protocol.Refused;

/** Wildcard and composite destinations, and ActiveMQ's names. They mean the same over OpenWire, AMQP and STOMP. */
class CompositeDestinationTest {
    private static Site open;
    private static Site secure;
    private static int names;
    private final List<AutoCloseable> opened = new ArrayList<>();
    /** The first level of this test's names. */
    private final String own = "N" + ++names;

    /** A broker with ActiveMQ's dialect for all three protocols. */
    private record Site(Broker broker, int stompPort) {
        static Site start(String name, String more) throws IOException, InterruptedException {
            int port = Launcher.freePort();
            return new Site(new Broker(name, "openwire", """
                    dialect = "activemq"
                    check_user_id = true
                    [[listener]]
                    protocol = "stomp"
                    address = "127.0.0.1:%d"
                    dialect = "activemq"
                    %s
                    """.formatted(port, more)), port);
        }
    }

    @BeforeAll
    static void startBrokers() throws Exception {
        open = Site.start("A", "");
        secure = Site.start("S", """
                [security]
                mode = "secure"
                [[user]]
                name = "clerk"
                password = "%1$s"
                groups = ["staff"]
                [[user]]
                name = "owner"
                password = "%1$s"
                groups = ["staff"]
                [[authority]]
                who = "user:owner"
                queue = ">"
                allow = ["send", "receive"]
                [[authority]]
                who = "user:clerk"
                queue = "OPEN.>"
                allow = ["send", "receive"]
                """.formatted(Protocol.PASSWORD));
    }

    @AfterAll
    static void endBrokers() throws Exception {
        open.broker.end();
        secure.broker.end();
    }

    @AfterEach
    void closeClients() throws Exception {
        for (AutoCloseable client : opened) {
            client.close();
        }
    }

    private Client connect(Protocol protocol, Site site, String user, int prefetch) throws Exception {
        Client client = protocol.connect(site.broker, site.stompPort, user, prefetch);
        opened.add(client::close);
        return client;
    }

    private Client connect(Protocol protocol, int prefetch) throws Exception {
        return connect(protocol, open, null, prefetch);
    }

    private Session session(Protocol protocol, Site site, String user, int prefetch, int mode) throws JMSException {
        Connection connection = protocol.connection(site.broker, user, prefetch);
        opened.add(connection);
        return connection.createSession(mode == Session.SESSION_TRANSACTED, mode);
    }

    private static List<String> take(Consumer consumer, int count) throws Exception {
        List<String> texts = new ArrayList<>();
        while (texts.size() < count) {
            Received received = consumer.next();
            received.acknowledge();
            texts.add(received.text());
        }
        return texts;
    }

    private static int sum(List<String> queues, String field) {
        return queues.stream().mapToInt(queue -> open.broker.count("queues", queue, field)).sum();
    }

    /** Twenty queues with one message each. */
    private List<String> fillQueues(Protocol protocol) throws Exception {
        List<String> queues = IntStream.range(0, 20).mapToObj(number -> own + "." + number).toList();
        connect(protocol, 1).send(String.join(",", queues), "job");
        return queues;
    }

    private void holdsItsPrefetch(Protocol protocol, boolean isList, int prefetch) throws Exception {
        List<String> queues = fillQueues(protocol);
        String source = isList ? String.join(",", queues) : own + ".>";
        connect(protocol, prefetch).consume(source);
        Broker.eventually(prefetch, () -> Math.min(prefetch, sum(queues, "in_delivery")));
        take(connect(protocol, 100).consume(source), 20 - prefetch);
        Broker.eventually(prefetch, () -> sum(queues, "depth"));
        assertEquals(prefetch, sum(queues, "in_delivery"));
    }

    @ParameterizedTest
    @EnumSource
    void aWildcardHasOnePrefetchForAllQueues(Protocol protocol) throws Exception {
        holdsItsPrefetch(protocol, false, 1);
        Spec.proves("OW-19");
        Spec.proves("DIA-2");
    }

    @ParameterizedTest
    @EnumSource
    void aListHasOnePrefetchForAllQueues(Protocol protocol) throws Exception {
        holdsItsPrefetch(protocol, true, 5);
        Spec.proves("DIA-3");
    }

    @ParameterizedTest
    @EnumSource(names = {"OPENWIRE", "AMQP"})
    void withoutPrefetchAReceiveTakesOneMessage(Protocol protocol) throws Exception {
        List<String> queues = fillQueues(protocol);
        Session session = session(protocol, open, null, 0, Session.CLIENT_ACKNOWLEDGE);
        MessageConsumer consumer = session.createConsumer(session.createQueue(own + ".>"));
        ActiveMqBase.receive(consumer);
        take(connect(protocol, 100).consume(own + ".>"), 19);
        assertNull(consumer.receiveNoWait());
        Broker.eventually(1, () -> sum(queues, "depth"));
        Spec.proves("OW-5");
    }

    @ParameterizedTest
    @EnumSource
    void aDeepBacklogKeepsItsOrderAndStarvesNoQuietQueue(Protocol protocol) throws Exception {
        List<String> backlog = IntStream.range(0, 3_000).mapToObj(String::valueOf).toList();
        Session filler = session(Protocol.OPENWIRE, open, null, 1, Session.SESSION_TRANSACTED);
        ActiveMqBase.send(filler, filler.createQueue(own + ".BUSY"), backlog.toArray(String[]::new));
        filler.commit();
        Client sender = connect(protocol, 1);
        sender.send(own + ".QUIET", "early");
        Consumer consumer = connect(protocol, 10).consume(own + ".*");
        List<String> texts = take(consumer, 30);
        assertTrue(texts.remove("early"), texts.toString());
        sender.send(own + ".LATER", "late");
        texts.addAll(take(consumer, 40));
        assertTrue(texts.remove("late"), texts.toString());
        texts.addAll(take(consumer, backlog.size() - texts.size()));
        assertEquals(backlog, texts);
    }

    @ParameterizedTest
    @EnumSource
    void aDeliveryNamesItsQueueOrTopicAndQueuesComeAndGo(Protocol protocol) throws Exception {
        Client client = connect(protocol, 10);
        Consumer consumer = client.consume(own + ".*,topic://" + own + ".NEWS");
        for (String name : List.of(own + ".A", "topic://" + own + ".NEWS", own + ".A")) {
            client.send(name, "text");
            Received received = consumer.next();
            assertEquals(name, received.destination());
            received.acknowledge();
            if (!name.startsWith("topic://")) {
                assertTrue(open.broker.command("queue", "delete", name, "--force", "--discard").contains("deleted"));
            }
        }
    }

    @ParameterizedTest
    @EnumSource
    void aFullQueueRefusesAllCopies(Protocol protocol) throws Exception {
        List<String> queues = List.of(own + ".WIDE", own + ".NARROW");
        open.broker.put("queues", own + ".NARROW", "{\"capacity\": 1}");
        Client client = connect(protocol, 1);
        client.send(String.join(",", queues), "first");
        String refusal = assertThrows(Refused.class, () -> client.send(String.join(",", queues), "second")).getMessage();
        assertTrue(refusal.contains("is full"), refusal);
        assertEquals(2, sum(queues, "depth"));
        Spec.proves("OW-3");
    }

    @ParameterizedTest
    @EnumSource(names = {"OPENWIRE", "AMQP"})
    void aTransactionTakesFromSeveralQueuesAndSendsToSeveral(Protocol protocol) throws Exception {
        List<String> from = List.of(own + ".IN.A", own + ".IN.B");
        List<String> to = List.of(own + ".OUT.A", own + ".OUT.B");
        for (String queue : to) {
            open.broker.put("queues", queue, "{}");
        }
        connect(protocol, 1).send(String.join(",", from), "1", "2");
        Session session = session(protocol, open, null, 1, Session.SESSION_TRANSACTED);
        MessageConsumer consumer = session.createConsumer(session.createQueue(own + ".IN.*"));
        for (boolean commits : List.of(false, true)) {
            ActiveMqBase.send(session, session.createQueue(String.join(",", to)), ActiveMqBase.texts(consumer, 4).toArray(String[]::new));
            if (commits) {
                session.commit();
            } else {
                session.rollback();
            }
            assertEquals(commits ? List.of(0, 8) : List.of(4, 0), List.of(sum(from, "depth"), sum(to, "depth")));
        }
    }

    @ParameterizedTest
    @EnumSource
    void aWildcardSkipsForbiddenQueuesAndAListIsRefusedWhole(Protocol protocol) throws Exception {
        String both = "OPEN." + own + ",SECRET." + own;
        Client owner = connect(protocol, secure, "owner", 10);
        owner.send("SECRET." + own, "secret");
        owner.send("OPEN." + own, "open");
        assertThrows(Refused.class, () -> connect(protocol, secure, "clerk", 10).consume(both));
        assertThrows(Refused.class, () -> connect(protocol, secure, "clerk", 10).send(both, "refused"));
        Consumer clerk = connect(protocol, secure, "clerk", 10).consume("*." + own);
        owner.send(both, "last");
        assertEquals(List.of("open", "last"), take(clerk, 2));
        assertEquals(List.of("secret", "last"), take(owner.consume("SECRET." + own), 2));
    }

    @Test
    void aForgedUserIdIsRefusedForOneDestinationAndForSeveral() throws Exception {
        Session session = session(Protocol.OPENWIRE, secure, "owner", 0, Session.AUTO_ACKNOWLEDGE);
        MessageProducer producer = session.createProducer(null);
        for (String name : List.of(own + ".A", own + ".A," + own + ".B")) {
            Message message = session.createTextMessage("forged");
            ((ActiveMQMessage) message).setUserID("clerk");
            assertThrows(JMSSecurityException.class, () -> producer.send(session.createQueue(name), message));
        }
        assertNull(session.createConsumer(session.createQueue(own + ".>")).receiveNoWait());
        Spec.proves("AU-17");
    }

    @ParameterizedTest
    @EnumSource
    void aConsumerOfSeveralQueuesDrawsFromALinkedBroker(Protocol protocol) throws Exception {
        Site far = Site.start("B" + own, "");
        opened.add(far.broker::end);
        far.broker.put("links", "A", "{\"to\": \"A\", \"address\": [\"" + open.broker.address() + "\"]}");
        open.broker.put("queues", own + ".MATCHED", "{}");
        Consumer consumer = connect(protocol, 1).consume(own + ".*," + own + "-NAMED");
        far.broker.awaitDemand(own + ".MATCHED");
        far.broker.awaitDemand(own + "-NAMED");
        Client sender = protocol.connect(far.broker, far.stompPort, null, 1);
        opened.add(0, sender::close);
        sender.send(own + ".MATCHED," + own + "-NAMED", "1", "2", "3");
        assertEquals(List.of("1", "1", "2", "2", "3", "3"), take(consumer, 6).stream().sorted().toList());
    }

    @ParameterizedTest
    @EnumSource
    void aNameWithOtherCharactersIsTheSameInEveryProtocol(Protocol protocol) throws Exception {
        Client receiver = connect(protocol, 10);
        List<Client> senders = new ArrayList<>();
        for (Protocol other : Protocol.values()) {
            senders.add(connect(other, 1));
        }
        for (String name : List.of(own + " queue", own + "|123", own + "#b", own + "+Inner", own + "&D", "topic://" + own + ".+4912345")) {
            Consumer consumer = receiver.consume(name);
            for (Client sender : senders) {
                sender.send(name, name);
            }
            assertEquals(List.of(name, name, name), take(consumer, 3));
        }
        Spec.proves("DIA-7");
    }

    @Test
    void overOpenWireTwoColonsNameAQueueUnlessThatNamedObjectExists() throws Exception {
        open.broker.put("channels", own, "{}");
        assertTrue(open.broker.command("named-object", "create", own, "billing").contains("billing"));
        Client client = connect(Protocol.OPENWIRE, 10);
        client.send("topic://" + own, "event");
        assertEquals(List.of("event"), take(client.consume(own + "::billing"), 1));
        List<String> queues = List.of(own + ".A::B", own + ".C::B", own + ".my queue");
        client.send(String.join(",", queues), "message");
        Consumer consumer = client.consume(own + ".*");
        List<Received> received = List.of(consumer.next(), consumer.next(), consumer.next());
        assertEquals(Set.copyOf(queues), received.stream().map(Received::destination).collect(Collectors.toSet()));
    }

    @Test
    void theCommandLineAndRestReadPatternsAlike() throws Exception {
        connect(Protocol.OPENWIRE, 1).send(own + "X.a," + own + "X.a.b", "text");
        for (String pattern : List.of(own + "X.>", own + "X*")) {
            Broker.eventually(2, () -> open.broker.occurrences("/api/v1/stores?match=" + pattern.replace(">", "%3E"), "\"name\":\"" + own + "X"));
            assertEquals(2, open.broker.command("queue", "list", pattern).lines().filter(line -> line.contains(own + "X.a")).count());
        }
    }
}
