package postroad.interop;

import static org.junit.jupiter.api.Assertions.assertArrayEquals;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import jakarta.jms.BytesMessage;
import jakarta.jms.Connection;
import jakarta.jms.DeliveryMode;
import jakarta.jms.InvalidClientIDException;
import jakarta.jms.InvalidDestinationException;
import jakarta.jms.JMSException;
import jakarta.jms.MapMessage;
import jakarta.jms.Message;
import jakarta.jms.MessageConsumer;
import jakarta.jms.MessageProducer;
import jakarta.jms.ObjectMessage;
import jakarta.jms.Queue;
import jakarta.jms.Session;
import jakarta.jms.StreamMessage;
import jakarta.jms.TemporaryQueue;
import jakarta.jms.TemporaryTopic;
import jakarta.jms.Topic;
import jakarta.jms.TransactionRolledBackException;
import java.util.ArrayList;
import java.util.BitSet;
import java.util.Enumeration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import java.util.stream.IntStream;
import org.apache.activemq.ActiveMQMessageProducer;
import org.apache.activemq.ActiveMQSession;
import org.apache.activemq.AsyncCallback;
import org.apache.activemq.command.ActiveMQMessage;
import org.apache.activemq.command.ActiveMQQueue;
import org.apache.activemq.command.ActiveMQTopic;
import org.apache.qpid.jms.JmsConnectionFactory;
import org.junit.jupiter.api.Test;

/** ActiveMQ's client, with the settings that programs usually have. */
class ActiveMqTest extends ActiveMqBase {
    private static final String TEXT = "süd \0 \uD83D\uDE00 ".repeat(500);
    /** The broker does the same for both clients, so the older one sends less. */
    private static final boolean IS_OLD = Message.class.getName().startsWith("javax");
    private static final byte[] BYTES = {0, -1, 7};

    private Session qpid() throws JMSException {
        Connection connection = new JmsConnectionFactory(broker.address()).createConnection();
        connections.add(connection);
        connection.start();
        return connection.createSession(false, Session.AUTO_ACKNOWLEDGE);
    }

    private static void sendBodies(Session session, String name) throws JMSException {
        BytesMessage bytes = session.createBytesMessage();
        bytes.writeBytes(BYTES);
        MapMessage map = session.createMapMessage();
        map.setShort("short", (short) 3);
        map.setChar("char", 'ß');
        map.setBytes("bytes", BYTES);
        StreamMessage stream = session.createStreamMessage();
        stream.writeFloat(1.5f);
        stream.writeString(TEXT);
        MessageProducer producer = session.createProducer(session.createQueue(name));
        for (Message message : List.of(session.createTextMessage(TEXT), bytes, map, stream, session.createObjectMessage("object"),
                session.createTextMessage(), session.createBytesMessage(), session.createMessage())) {
            message.setJMSType("kind");
            message.setJMSCorrelationID("question");
            message.setJMSReplyTo(session.createTopic("ANSWERS"));
            message.setByteProperty("byte", (byte) -2);
            message.setStringProperty("region", "süd");
            producer.send(message, DeliveryMode.PERSISTENT, 7, 600_000);
        }
    }

    private static void checkBodies(Session session, String name) throws JMSException {
        MessageConsumer consumer = session.createConsumer(session.createQueue(name), "region = 'süd' AND JMSType = 'kind'");
        Message first = receive(consumer);
        assertEquals(List.of(TEXT, "question", "ANSWERS", (byte) -2, 7, name), List.of(text(first), first.getJMSCorrelationID(),
                ((Topic) first.getJMSReplyTo()).getTopicName(), first.getObjectProperty("byte"), first.getJMSPriority(),
                ((Queue) first.getJMSDestination()).getQueueName()));
        assertEquals(600_000, first.getJMSExpiration() - first.getJMSTimestamp());
        byte[] read = new byte[BYTES.length];
        ((BytesMessage) receive(consumer)).readBytes(read);
        assertArrayEquals(BYTES, read);
        MapMessage map = (MapMessage) receive(consumer);
        assertEquals(List.of((short) 3, 'ß'), List.of(map.getObject("short"), map.getObject("char")));
        assertArrayEquals(BYTES, map.getBytes("bytes"));
        StreamMessage stream = (StreamMessage) receive(consumer);
        assertEquals(List.of(1.5f, TEXT), List.of(stream.readObject(), stream.readObject()));
        assertEquals("object", ((ObjectMessage) receive(consumer)).getObject());
        assertNull(text(receive(consumer)));
        assertEquals(0, ((BytesMessage) receive(consumer)).getBodyLength());
        assertEquals("kind", receive(consumer).getJMSType());
    }

    @Test
    void allBodiesCrossBetweenOpenWireAndAmqpOnOnePort() throws Exception {
        List<Session> sessions = List.of(session(""), session("jms.useCompression=true"), qpid());
        for (Session from : sessions) {
            for (Session to : List.of(sessions.get(0), sessions.get(2))) {
                String name = queue().getQueueName();
                sendBodies(from, name);
                checkBodies(to, name);
            }
        }
        Spec.proves("OW-1", "OW-2");
    }

    @Test
    void whatAmqpCannotHoldComesBackTheSame() throws Exception {
        Session session = session("jms.useCompression=true");
        Queue queue = queue();
        Message sent = session.createTextMessage("half a pair: \uD83D");
        sent.setObjectProperty("nested", Map.of("list", List.of(1, 2L)));
        session.createProducer(queue).send(sent);
        Message got = receive(session.createConsumer(queue));
        assertTrue(((ActiveMQMessage) got).isCompressed());
        assertEquals(List.of(text(sent), sent.getJMSMessageID()), List.of(text(got), got.getJMSMessageID()));
        assertEquals(Map.of("list", List.of(1, 2L)), got.getObjectProperty("nested"));
    }

    @Test
    void whatIsNotAcknowledgedComesAgainAndOnlyWhatWasSeenIsFlagged() throws Exception {
        for (int mode : new int[] {Session.CLIENT_ACKNOWLEDGE, ActiveMQSession.INDIVIDUAL_ACKNOWLEDGE}) {
            Queue queue = queue();
            Session session = session("", mode);
            send(session, queue, "a", "b", "c", "d");
            MessageConsumer consumer = session.createConsumer(queue);
            receive(consumer);
            receive(consumer).acknowledge();
            receive(consumer);
            consumer.close();
            consumer = session.createConsumer(queue);
            for (String expected : mode == Session.CLIENT_ACKNOWLEDGE ? List.of("c2", "d1") : List.of("a2", "c2", "d1")) {
                Message message = receive(consumer);
                assertEquals(expected, text(message) + message.getIntProperty("JMSXDeliveryCount"));
            }
        }
        Spec.proves("OW-8");
    }

    @Test
    void subscribersThatAcknowledgeSeldomDoNotStall() throws Exception {
        Topic topic = topic();
        List<MessageConsumer> consumers = List.of(session("", Session.DUPS_OK_ACKNOWLEDGE).createConsumer(topic),
                session("jms.optimizeAcknowledge=true&jms.prefetchPolicy.all=100").createConsumer(topic));
        Session session = session("jms.producerWindowSize=50000");
        MessageProducer producer = session.createProducer(topic);
        producer.setDeliveryMode(DeliveryMode.NON_PERSISTENT);
        List<String> texts = IntStream.range(0, IS_OLD ? 300 : 5_200).mapToObj(Integer::toString).toList();
        for (String text : texts) {
            producer.send(session.createTextMessage(text));
        }
        for (MessageConsumer consumer : consumers) {
            assertEquals(texts, texts(consumer, texts.size()));
        }
        Spec.proves("OW-4", "OW-5");
    }

    @Test
    void aPullThatEndedTakesNothingAndABrowserLeavesAll() throws Exception {
        Queue queue = queue();
        Session session = session(PULLS);
        MessageConsumer idle = session.createConsumer(queue);
        assertNull(idle.receive(20));
        send(session, queue, "a", "b", "c");
        session.createProducer(queue).send(session.createTextMessage("urgent"), DeliveryMode.PERSISTENT, 9, 0);
        for (String options : List.of("", PULLS, "jms.prefetchPolicy.all=2")) {
            List<String> seen = new ArrayList<>();
            for (Enumeration<?> all = session(options).createBrowser(queue).getEnumeration(); all.hasMoreElements();) {
                seen.add(text((Message) all.nextElement()));
            }
            assertEquals(List.of("urgent", "a", "b", "c"), seen);
        }
        assertEquals(List.of("urgent", "a", "b", "c"), rest(queue));
    }

    @Test
    void theClientRedeliversAfterARollbackUntilItsPolicyMakesADeadLetter() throws Exception {
        Queue in = queue();
        Queue out = queue();
        send(session(""), in, "poison");
        Session session = session("jms.redeliveryPolicy.maximumRedeliveries=2&jms.redeliveryPolicy.initialRedeliveryDelay=0"
                + "&jms.redeliveryPolicy.redeliveryDelay=0", Session.SESSION_TRANSACTED);
        MessageConsumer consumer = session.createConsumer(in);
        for (int attempt = 1; attempt <= 3; attempt++) {
            assertEquals(attempt, receive(consumer).getIntProperty("JMSXDeliveryCount"));
            send(session, out, "never");
            session.rollback();
            assertEquals(List.of(), rest(in));
        }
        Message dead = receive(session("").createConsumer(new ActiveMQQueue("ActiveMQ.DLQ")));
        assertEquals(List.of("poison", in), List.of(text(dead), ((ActiveMQMessage) dead).getOriginalDestination()));
        assertTrue(dead.getStringProperty("dlqDeliveryFailureCause").contains("redelivery policy"));
        assertEquals(List.of(), rest(out));
    }

    @Test
    void aRefusedCommitLeavesItsMessagesWithTheirConsumer() throws Exception {
        ActiveMQQueue in = queue();
        ActiveMQQueue out = queue();
        broker.put("queues", out.getQueueName(), "{\"max_message_size\": \"1KiB\"}");
        send(session(""), in, "a");
        Session session = session("jms.redeliveryPolicy.initialRedeliveryDelay=0", Session.SESSION_TRANSACTED);
        MessageConsumer consumer = session.createConsumer(in);
        receive(consumer);
        send(session, out, "small", TEXT);
        assertTrue(assertThrows(TransactionRolledBackException.class, session::commit).getMessage().contains("MSG_TOO_BIG"));
        assertEquals(List.of(), rest(in));
        send(session, out, text(receive(consumer)));
        session.commit();
        assertEquals(0, broker.depth("queues", in.getQueueName()));
        assertEquals(List.of("a"), rest(out));
        Spec.proves("OW-7");
    }

    @Test
    void anExclusiveConsumerGetsAllAndAGroupStaysWithOne() throws Exception {
        ActiveMQQueue queue = queue();
        Session session = session(PULLS);
        MessageConsumer usual = session.createConsumer(queue);
        MessageConsumer exclusive = session.createConsumer(new ActiveMQQueue(queue.getQueueName() + "?consumer.exclusive=true"));
        send(session, queue, "a", "b");
        assertNull(usual.receiveNoWait());
        assertEquals("a", text(receive(exclusive)));
        exclusive.close();
        assertEquals(List.of("b"), rest(usual));
        MessageConsumer other = session.createConsumer(queue);
        for (String group : List.of("x", "y", "x", "y")) {
            Message message = session.createTextMessage(group);
            message.setStringProperty("JMSXGroupID", group);
            session.createProducer(queue).send(message);
        }
        assertTrue(receive(usual).getBooleanProperty("JMSXGroupFirstForConsumer"));
        assertEquals(List.of(List.of("y", "y"), List.of("x")), List.of(rest(other), rest(usual)));
        Spec.proves("OW-6");
    }

    @Test
    void aDurableSubscriptionCollectsForTheOneWhoHasItsClientId() throws Exception {
        Topic topic = topic();
        Connection first = connect("jms.clientID=me");
        first.createSession(false, Session.AUTO_ACKNOWLEDGE).createDurableSubscriber(topic, "news");
        assertThrows(InvalidClientIDException.class, () -> connect("jms.clientID=me"));
        first.close();
        send(session(""), topic, "a", "b");
        Session session = session("jms.clientID=me");
        MessageConsumer consumer = session.createDurableSubscriber(topic, "news");
        assertEquals(List.of("a", "b"), texts(consumer, 2));
        consumer.close();
        session.unsubscribe("news");
        assertThrows(InvalidDestinationException.class, () -> session.unsubscribe("news"));
    }

    @Test
    void answersReachTemporaryDestinationsOfBothProtocols() throws Exception {
        List<Session> sessions = List.of(session(""), session(""), qpid());
        for (int[] pair : new int[][] {{0, 1}, {0, 2}, {2, 0}}) {
            Session asks = sessions.get(pair[0]);
            Session answers = sessions.get(pair[1]);
            for (var replies : List.of(asks.createTemporaryQueue(), asks.createTemporaryTopic())) {
                String name = queue().getQueueName();
                MessageConsumer consumer = asks.createConsumer(replies);
                Message question = asks.createMessage();
                question.setJMSReplyTo(replies);
                asks.createProducer(asks.createQueue(name)).send(question);
                send(answers, receive(answers.createConsumer(answers.createQueue(name))).getJMSReplyTo(), "answer");
                assertEquals("answer", text(receive(consumer)));
            }
        }
        TemporaryQueue queue = sessions.get(0).createTemporaryQueue();
        TemporaryTopic topic = sessions.get(0).createTemporaryTopic();
        Session late = session("");
        send(late, topic, "a new connection knows it");
        assertThrows(JMSException.class, () -> late.createConsumer(queue));
        queue.delete();
        assertThrows(InvalidDestinationException.class, () -> send(late, queue, "gone"));
        Spec.proves("OW-9");
    }

    @Test
    void aCompositeDestinationGetsAllCopiesOrNone() throws Exception {
        ActiveMQQueue queue = queue();
        ActiveMQTopic topic = topic();
        Session session = session("");
        Queue both = new ActiveMQQueue(queue.getQueueName() + ",topic://" + topic.getTopicName());
        MessageConsumer consumer = session.createConsumer(both);
        send(session, both, "a");
        assertEquals(List.of("a", "a"), texts(consumer, 2));
        consumer.close();
        assertThrows(JMSException.class, () -> send(session, new ActiveMQQueue(queue.getQueueName() + "," + "x".repeat(256)), "b"));
        assertEquals(List.of(), rest(queue));
        Spec.proves("OW-3");
    }

    @Test
    void wildcardsStandBetweenDots() throws Exception {
        Session session = session("jms.clientID=prices");
        MessageConsumer one = session.createConsumer(new ActiveMQTopic("PRICE.*.IBM"));
        session.createDurableSubscriber(new ActiveMQTopic("PRICE.>"), "all").close();
        List<String> topics = List.of("PRICE", "PRICES.X.IBM", "PRICE.X.Y.IBM", "PRICE.X.IBM");
        for (String topic : topics) {
            send(session, new ActiveMQTopic(topic), topic);
        }
        assertEquals(new ActiveMQTopic("PRICE.X.IBM"), receive(one).getJMSDestination());
        assertEquals(List.of("PRICE", "PRICE.X.Y.IBM", "PRICE.X.IBM"), texts(session.createDurableSubscriber(new ActiveMQTopic("PRICE.>"), "all"), 3));
        Spec.proves("OW-13");
    }

    @Test
    void eachQueueOfAVirtualTopicGetsOneCopy() throws Exception {
        broker.put("channels", "VirtualTopic.orders", "{}");
        broker.put("queues", "Consumer.joined.VirtualTopic.orders", "{}");
        broker.join("{\"source\": \"VirtualTopic.orders\", \"destination\": \"Consumer.joined.VirtualTopic.orders\"}");
        Session session = session("");
        List<Queue> queues = List.of(new ActiveMQQueue("Consumer.new.VirtualTopic.orders"), new ActiveMQQueue("Consumer.joined.VirtualTopic.orders"));
        for (Queue queue : queues) {
            session.createConsumer(queue).close();
            session.createConsumer(queue).close();
        }
        send(session, new ActiveMQTopic("VirtualTopic.orders"), "a", "b", "c");
        for (Queue queue : queues) {
            assertEquals(List.of("a", "b", "c"), texts(session.createConsumer(queue), 3));
            assertEquals(3, broker.count("queues", queue.getQueueName(), "stored_total"));
        }
        Spec.proves("OW-14");
    }

    @Test
    void whatIsNotOfferedIsRefused() throws Exception {
        Session session = session("");
        var advisory = new ActiveMQTopic("ActiveMQ.Advisory.MasterBroker");
        assertTrue(assertThrows(JMSException.class, () -> session.createConsumer(advisory)).getMessage().contains("NOT_SUPPORTED"));
        assertThrows(JMSException.class, () -> session.createProducer(new ActiveMQQueue("Q.>")));
    }

    @Test
    void failoverLosesNoSendAndStoresNoneTwiceThroughFiveKills() throws Exception {
        int total = IS_OLD ? 1_000 : 10_000;
        ActiveMQQueue queue = queue();
        broker.put("queues", queue.getQueueName(), "{\"persist_count_before_delivery\": true}");
        ActiveMQQueue kept = queue();
        String url = "failover:(" + broker.openWireAddress() + ")?maxReconnectDelay=50";
        // It would hide a message that is stored twice.
        MessageConsumer consumer = connectTo(url + "&jms.checkForDuplicates=false").createSession(false, Session.AUTO_ACKNOWLEDGE)
                .createConsumer(queue);
        Session session = connectTo(url).createSession(false, Session.AUTO_ACKNOWLEDGE);
        TemporaryQueue temporary = session.createTemporaryQueue();
        MessageConsumer answers = session.createConsumer(temporary);
        Semaphore window = new Semaphore(200);
        CompletableFuture<Void> refused = new CompletableFuture<>();
        AsyncCallback callback = new AsyncCallback() {
            @Override
            public void onSuccess() {
                window.release();
            }

            @Override
            public void onException(JMSException refusal) {
                refused.completeExceptionally(refusal);
            }
        };
        ExecutorService thread = Executors.newSingleThreadExecutor();
        Future<?> sent = thread.submit(() -> {
            ActiveMQMessageProducer toQueue = (ActiveMQMessageProducer) session.createProducer(queue);
            ActiveMQMessageProducer toKept = (ActiveMQMessageProducer) session.createProducer(kept);
            for (int at = 0; at < total; at++) {
                assertTrue(window.tryAcquire(PATIENCE_MS, TimeUnit.MILLISECONDS));
                (at % 2 == 0 ? toQueue : toKept).send(session.createTextMessage(Integer.toString(at / 2)), callback);
            }
            assertTrue(window.tryAcquire(200, PATIENCE_MS, TimeUnit.MILLISECONDS));
            return null;
        });
        thread.shutdown();
        BitSet seen = new BitSet();
        for (int kills = 0; seen.cardinality() < total / 2;) {
            Message message = receive(consumer);
            int number = Integer.parseInt(text(message));
            assertTrue(!seen.get(number) || message.getJMSRedelivered(), "a message came twice without its flag: " + number);
            seen.set(number);
            if (kills < 5 && seen.cardinality() > total / 14 * (kills + 1)) {
                broker.crash();
                kills++;
            }
        }
        sent.get(PATIENCE_MS, TimeUnit.MILLISECONDS);
        assertFalse(refused.isDone(), refused::toString);
        assertEquals(total / 2, broker.depth("queues", kept.getQueueName()));
        assertEquals(IntStream.range(0, total / 2).mapToObj(Integer::toString).toList(), texts(session.createConsumer(kept), total / 2));
        send(session, temporary, "it was made again");
        assertEquals("it was made again", text(receive(answers)));
        Spec.proves("OW-10", "OW-11");
    }

    @Test
    void aTransactionThatAFailoverCutIsDoneOnceWhenItIsTriedAgain() throws Exception {
        ActiveMQQueue in = queue();
        Queue out = queue();
        String url = "failover:(" + broker.openWireAddress() + ")?maxReconnectDelay=50&jms.redeliveryPolicy.initialRedeliveryDelay=0";
        Session session = connectTo(url).createSession(true, Session.SESSION_TRANSACTED);
        send(session, in, "a", "b");
        session.commit();
        MessageConsumer consumer = session.createConsumer(in);
        MessageProducer producer = session.createProducer(out);
        producer.send(receive(consumer));
        broker.crash();
        for (int attempt = 0; attempt < 6 && broker.depth("queues", in.getQueueName()) > 0; attempt++) {
            try {
                if (attempt > 0) {
                    producer.send(receive(consumer));
                }
                session.commit();
            } catch (TransactionRolledBackException again) {
                continue;
            }
        }
        assertEquals(List.of("a", "b"), rest(out).stream().sorted().toList());
    }
}
