package postroad.jakarta.jms;

import static org.junit.jupiter.api.Assertions.assertArrayEquals;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNotEquals;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.ibm.jakarta.jms.JMSMapMessage;
import com.ibm.jakarta.jms.JMSObjectMessage;
import com.ibm.jakarta.jms.JMSStreamMessage;
import com.ibm.jakarta.jms.JMSTextMessage;
import com.ibm.mq.constants.CMQC;
import com.ibm.mq.constants.MQConstants;
import com.ibm.mq.jakarta.jms.MQConnectionFactory;
import com.ibm.mq.jakarta.jms.MQQueue;
import com.ibm.mq.jakarta.jms.MQQueueConnection;
import com.ibm.mq.jakarta.jms.MQQueueConnectionFactory;
import com.ibm.mq.jakarta.jms.MQQueueReceiver;
import com.ibm.mq.jakarta.jms.MQQueueSender;
import com.ibm.mq.jakarta.jms.MQQueueSession;
import com.ibm.mq.jakarta.jms.MQTopicConnection;
import com.ibm.mq.jakarta.jms.MQTopicConnectionFactory;
import com.ibm.mq.jakarta.jms.MQTopicSession;
import com.ibm.mq.jakarta.jms.MQTopicSubscriber;
import com.ibm.msg.client.jakarta.jms.DetailedInvalidDestinationRuntimeException;
import com.ibm.msg.client.jakarta.wmq.WMQConstants;
import jakarta.jms.BytesMessage;
import jakarta.jms.CompletionListener;
import jakarta.jms.DeliveryMode;
import jakarta.jms.InvalidClientIDRuntimeException;
import jakarta.jms.JMSConsumer;
import jakarta.jms.JMSContext;
import jakarta.jms.JMSException;
import jakarta.jms.JMSProducer;
import jakarta.jms.Message;
import jakarta.jms.Queue;
import jakarta.jms.Session;
import jakarta.jms.StreamMessage;
import jakarta.jms.TemporaryQueue;
import jakarta.jms.Topic;
import jakarta.jms.TransactionRolledBackRuntimeException;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collections;
import java.util.Enumeration;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.FutureTask;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.stream.Stream;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import postroad.fixture.Broker;

/** Messages, destinations and consumers against a broker. */
class MessagingTest {
    private static final long PATIENCE = Fixtures.PATIENCE;
    private static Broker broker;
    private static int queues;

    private JMSContext context;
    private MQQueue queue;

    @BeforeAll
    static void start(@TempDir Path directory) throws Exception {
        String[] names = Stream.iterate(1, n -> n + 1).limit(30).map(n -> "Q." + n).toArray(String[]::new);
        broker = new Broker(directory, "QM1", Broker.queues(names) + """
                [[queue]]
                name = "FULL"
                capacity = 1
                [[queue]]
                name = "NO.PUT"
                put = false
                [[queue]]
                name = "SMALL"
                max_message_size = "1KiB"
                [[alias]]
                name = "NO.GET"
                target = "FULL"
                get = false
                [[queue]]
                name = "SECRET"
                [[authority]]
                name = "secret"
                who = "user:app"
                queue = "SECRET"
                deny = ["send", "receive"]
                """);
    }

    @AfterAll
    static void stop() throws Exception {
        broker.kill();
    }

    @BeforeEach
    void connect() throws Exception {
        MQConnectionFactory factory = Fixtures.factory(broker);
        factory.setAppName("shop");
        context = factory.createContext();
        queue = (MQQueue) context.createQueue("queue:///Q." + ++queues);
    }

    @AfterEach
    void disconnect() {
        context.close();
    }

    private Message roundTrip(Message message) {
        context.createProducer().send(queue, message);
        try (JMSConsumer consumer = context.createConsumer(queue)) {
            return consumer.receive(PATIENCE);
        }
    }

    @Test
    void theOlderApisReturnTheClassesThatApplicationsCastTo() throws Exception {
        MQQueueConnectionFactory queueFactory = Fixtures.configure(new MQQueueConnectionFactory(), broker);
        try (MQQueueConnection connection = (MQQueueConnection) queueFactory.createQueueConnection()) {
            MQQueueSession session = (MQQueueSession) connection.createQueueSession(false, Session.AUTO_ACKNOWLEDGE);
            assertEquals(2298, Fixtures.reason(() -> session.setMessageListener(message -> {})));
            session.setMessageListener(null);
            MQQueueSender sender = (MQQueueSender) session.createSender(queue);
            sender.send(session.createTextMessage("pear"));
            connection.start();
            MQQueueReceiver receiver = (MQQueueReceiver) session.createReceiver(new MQQueue("QM1", queue.getBaseQueueName()));
            assertEquals("pear", ((JMSTextMessage) receiver.receive(PATIENCE)).getText());
        }
        MQTopicConnectionFactory topicFactory = Fixtures.configure(new MQTopicConnectionFactory(), broker);
        try (MQTopicConnection connection = (MQTopicConnection) topicFactory.createTopicConnection()) {
            MQTopicSession session = (MQTopicSession) connection.createTopicSession(false, Session.AUTO_ACKNOWLEDGE);
            MQTopicSubscriber subscriber = (MQTopicSubscriber) session.createSubscriber(session.createTopic("topic://prices/#"));
            connection.start();
            session.createPublisher(session.createTopic("prices/fruit")).publish(session.createTextMessage("3"));
            Message publication = subscriber.receive(PATIENCE);
            assertEquals("3", publication.getBody(String.class));
            assertEquals("topic://prices/fruit", ((Topic) publication.getJMSDestination()).getTopicName());
        }
    }

    @Test
    void everyKindOfBodyArrives() throws Exception {
        StreamMessage stream = context.createStreamMessage();
        stream.writeLong(7);
        assertEquals(7, ((JMSStreamMessage) roundTrip(stream)).readLong());
        assertEquals(List.of(1), ((JMSObjectMessage) roundTrip(context.createObjectMessage(new ArrayList<>(List.of(1))))).getObject());
        context.createProducer().setProperty("size", 2).setJMSType("fruit").send(queue, new byte[] {1, 2}).send(queue, Map.of("a", 1));
        JMSConsumer consumer = context.createConsumer(queue, "size = 2 AND JMSType = 'fruit'");
        assertArrayEquals(new byte[] {1, 2}, consumer.receiveBody(byte[].class, PATIENCE));
        assertEquals(1, ((JMSMapMessage) consumer.receive()).getInt("a"));
        assertNull(consumer.receiveNoWait());
    }

    @Test
    void aReplyIsSelectedByTheIdOfItsRequest() throws Exception {
        TemporaryQueue replies = context.createTemporaryQueue();
        Message request = context.createTextMessage("?");
        request.setJMSReplyTo(replies);
        Message received = roundTrip(request);
        assertTrue(request.getJMSMessageID().matches("ID:[0-9a-f]{48}"), request.getJMSMessageID());
        assertEquals(request.getJMSMessageID(), received.getJMSMessageID());
        assertEquals(CMQC.MQMT_REQUEST, received.getIntProperty(WMQConstants.JMS_IBM_MSGTYPE));

        context.createProducer().setJMSCorrelationID("other").send(received.getJMSReplyTo(), "not this");
        Queue byName = context.createQueue(((Queue) received.getJMSReplyTo()).getQueueName());
        context.createProducer().setJMSCorrelationID(received.getJMSMessageID()).send(byName, "!");
        Message reply = context.createConsumer(replies, "JMSCorrelationID = '" + request.getJMSMessageID() + "'").receive(PATIENCE);
        assertEquals("!", reply.getBody(String.class));
        assertEquals(request.getJMSMessageID(), reply.getJMSCorrelationID());
    }

    @Test
    void aBinaryCorrelationIdIsPadded() throws Exception {
        Message message = context.createMessage();
        message.setJMSCorrelationIDAsBytes(new byte[] {1, -1});
        Message received = roundTrip(message);
        assertEquals("ID:01ff" + "00".repeat(22), received.getJMSCorrelationID());
        assertArrayEquals(Arrays.copyOf(new byte[] {1, -1}, 24), received.getJMSCorrelationIDAsBytes());
        message.setJMSCorrelationID("ID:01FF");
        assertEquals(received.getJMSCorrelationID(), roundTrip(message).getJMSCorrelationID());
    }

    @Test
    void aSelectorWithHexadecimalDigitsFindsTextAndPaddedCorrelationIds() throws Exception {
        String literal = "JMSCorrelationID = 'ID:612762'";
        context.createProducer().setJMSCorrelationID("a'bc").setProperty("note", literal).send(queue, "other");
        for (String digits : List.of("612762", "612762" + "00".repeat(21))) {
            context.createProducer().setJMSCorrelationID("a'b").send(queue, "text");
            context.createProducer().setJMSCorrelationIDAsBytes(new byte[] {'a', '\'', 'b'}).send(queue, "bytes");
            String selector = "JMSCorrelationID='ID:" + digits + "'";
            try (JMSConsumer consumer = context.createConsumer(queue, selector)) {
                assertEquals(selector, consumer.getMessageSelector());
                assertEquals("text", consumer.receiveBody(String.class, PATIENCE));
                assertEquals("bytes", consumer.receiveBody(String.class, PATIENCE));
            }
        }
        assertEquals("other", context.createConsumer(queue, "note = '" + literal.replace("'", "''") + "'").receiveBody(String.class, PATIENCE));
    }

    @Test
    void aReceivedMessageHasTheProvidersProperties() throws Exception {
        Message received = roundTrip(context.createTextMessage("pear"));
        assertEquals(CMQC.MQFMT_STRING, received.getStringProperty(WMQConstants.JMS_IBM_FORMAT));
        assertEquals("UTF-8", received.getStringProperty(WMQConstants.JMS_IBM_CHARACTER_SET));
        assertEquals("shop", received.getStringProperty(WMQConstants.JMSX_APPID));
        assertEquals(Broker.USER, received.getStringProperty(WMQConstants.JMSX_USERID).trim());
        assertEquals(1, received.getIntProperty(WMQConstants.JMSX_DELIVERY_COUNT));
        assertTrue(received.getStringProperty(WMQConstants.JMS_IBM_PUTTIME).matches("[0-9]{8}"));
        assertFalse(received.propertyExists(WMQConstants.JMS_IBM_MQMD_MSGID));
        assertEquals(queue, received.getJMSDestination());
    }

    @Test
    void theBodyStyleMqTurnsTextIntoBytes() throws Exception {
        queue.setMessageBodyStyle(WMQConstants.WMQ_MESSAGE_BODY_MQ);
        Message message = context.createTextMessage("\u00e4");
        message.setIntProperty(WMQConstants.JMS_IBM_CHARACTER_SET, 819);
        message.setJMSCorrelationID("order 1");
        context.createProducer().send(queue, message).send(queue, "\u00e4");
        try (JMSContext manual = context.createContext(JMSContext.CLIENT_ACKNOWLEDGE)) {
            BytesMessage received = (BytesMessage) manual.createConsumer(queue).receive(PATIENCE);
            assertEquals(0xe4, received.readUnsignedByte());
            assertEquals(message.getJMSMessageID(), received.getJMSMessageID());
            assertEquals("order 1", received.getJMSCorrelationID());
            assertEquals(CMQC.MQFMT_STRING, received.getStringProperty(WMQConstants.JMS_IBM_FORMAT));
            assertEquals(Broker.USER, received.getStringProperty(WMQConstants.JMSX_USERID).trim());
            received.acknowledge();
        }
        assertArrayEquals(new byte[] {(byte) 0xc3, (byte) 0xa4}, context.createConsumer(queue).receiveBody(byte[].class, PATIENCE));
    }

    @Test
    void theDestinationOverridesTheProducer() throws Exception {
        queue = new MQQueue(queue.toURI() + "?priority=7&persistence=1&expiry=3600000&targetClient=1");
        Message message = context.createMessage();
        message.setJMSReplyTo(new MQQueue("OTHER/QM", "A%41"));
        Message received = roundTrip(message);
        assertEquals(7, received.getJMSPriority());
        assertEquals(DeliveryMode.NON_PERSISTENT, received.getJMSDeliveryMode());
        assertNotEquals(0, received.getJMSExpiration());
        assertEquals("queue://OTHER%2FQM/A%2541?targetClient=1", received.getJMSReplyTo().toString());
    }

    private Message withDescriptor() throws JMSException {
        Message message = context.createBytesMessage();
        message.setObjectProperty(WMQConstants.JMS_IBM_MQMD_MSGID, new byte[] {1});
        message.setObjectProperty(WMQConstants.JMS_IBM_MQMD_CORRELID, new byte[] {2});
        message.setIntProperty(WMQConstants.JMS_IBM_MQMD_PRIORITY, 8);
        message.setIntProperty(WMQConstants.JMS_IBM_MQMD_CODEDCHARSETID, 37);
        message.setStringProperty(WMQConstants.JMS_IBM_MQMD_FORMAT, "MINE");
        message.setStringProperty(WMQConstants.JMS_IBM_MQMD_REPLYTOQ, "REPLIES");
        message.setStringProperty(WMQConstants.JMS_IBM_MQMD_APPLIDENTITYDATA, "ledger");
        message.setStringProperty(WMQConstants.JMS_IBM_MQMD_APPLORIGINDATA, "too long");
        return message;
    }

    @Test
    void theDescriptorIsWrittenAsFarAsTheDestinationAllows() throws Exception {
        queue.setMQMDReadEnabled(true);
        Message ignored = roundTrip(withDescriptor());
        assertEquals(4, ignored.getIntProperty(WMQConstants.JMS_IBM_MQMD_PRIORITY));
        assertEquals(CMQC.MQFMT_NONE, ignored.getStringProperty(WMQConstants.JMS_IBM_MQMD_FORMAT));

        queue.setMQMDWriteEnabled(true);
        queue.setMQMDMessageContext(WMQConstants.WMQ_MDCTX_SET_IDENTITY_CONTEXT);
        Message received = roundTrip(withDescriptor());
        assertEquals("ID:01" + "00".repeat(23), received.getJMSMessageID());
        assertArrayEquals(Ids.fitted(new byte[] {2}), (byte[]) received.getObjectProperty(WMQConstants.JMS_IBM_MQMD_CORRELID));
        assertEquals(8, received.getJMSPriority());
        assertEquals("IBM037", received.getStringProperty(WMQConstants.JMS_IBM_CHARACTER_SET));
        assertEquals("MINE    ", received.getStringProperty(WMQConstants.JMS_IBM_FORMAT));
        assertEquals("REPLIES", ((MQQueue) received.getJMSReplyTo()).getBaseQueueName());
        assertEquals("ledger", received.getStringProperty(WMQConstants.JMS_IBM_MQMD_APPLIDENTITYDATA).trim());
        assertEquals("    ", received.getStringProperty(WMQConstants.JMS_IBM_MQMD_APPLORIGINDATA));

        queue.setMQMDMessageContext(WMQConstants.WMQ_MDCTX_SET_ALL_CONTEXT);
        Message forwarded = roundTrip(roundTrip(withDescriptor()));
        assertEquals(received.getJMSMessageID(), forwarded.getJMSMessageID());
        assertEquals("too ", forwarded.getStringProperty(WMQConstants.JMS_IBM_MQMD_APPLORIGINDATA));

        Message invalid = context.createMessage();
        invalid.setStringProperty(WMQConstants.JMS_IBM_MQMD_MSGID, "no bytes");
        assertEquals(CMQC.MQRC_MD_ERROR, Fixtures.reason(() -> roundTrip(invalid)));
    }

    @Test
    void aMessageOfAnotherProviderIsSent() throws Exception {
        var other = new org.apache.qpid.jms.JmsConnectionFactory(Broker.USER, Broker.PASSWORD, "amqp://127.0.0.1:" + broker.port);
        try (JMSContext foreign = other.createContext()) {
            Message message = foreign.createTextMessage("pear");
            message.setJMSCorrelationID("order 1");
            Message received = roundTrip(message);
            assertEquals("pear", received.getBody(String.class));
            assertEquals("order 1", received.getJMSCorrelationID());
            assertArrayEquals(Ids.bytes(message.getJMSMessageID()), Ids.bytes(received.getJMSMessageID()));
        }
    }

    @Test
    void refusalsHaveReasonCodes() {
        JMSProducer producer = context.createProducer().setDeliveryMode(DeliveryMode.NON_PERSISTENT).send(context.createQueue("FULL"), "1");
        assertEquals(2053, Fixtures.reason(() -> producer.send(context.createQueue("FULL"), "2")));
        assertEquals(2051, Fixtures.reason(() -> producer.send(context.createQueue("NO.PUT"), "1")));
        assertEquals(2030, Fixtures.reason(() -> producer.send(context.createQueue("SMALL"), new byte[2000])));
        assertEquals(2035, Fixtures.reason(() -> producer.send(context.createQueue("SECRET"), "1")));
        assertEquals(2035, Fixtures.reason(() -> context.createConsumer(context.createQueue("SECRET"))));
        assertEquals(2016, Fixtures.reason(() -> context.createConsumer(context.createQueue("NO.GET"))));
        assertEquals(2459, Fixtures.reason(() -> context.createConsumer(queue, "a = ")));
        assertEquals(2392, Fixtures.reason(() -> producer.send(context.createQueue(queue + "?alternateUserId=mqm"), "1")));
        Queue missing = context.createQueue("MISSING");
        assertEquals(2085, Fixtures.reason(assertThrows(DetailedInvalidDestinationRuntimeException.class, () -> producer.send(missing, "1"))));
        assertEquals("MQRC_Q_FULL", MQConstants.lookupReasonCode(2053));
    }

    @Test
    void aRefusedSendFailsAtOnceAndUndoesItsTransaction() {
        try (JMSContext transacted = context.createContext(JMSContext.SESSION_TRANSACTED)) {
            transacted.createProducer().send(queue, "1");
            assertEquals(2051, Fixtures.reason(() -> transacted.createProducer().send(context.createQueue("NO.PUT"), "2")));
            assertEquals(2003, Fixtures.reason(assertThrows(TransactionRolledBackRuntimeException.class, transacted::commit)));
            transacted.createProducer().send(queue, "3");
            transacted.commit();
        }
        assertEquals("3", context.createConsumer(queue).receiveBody(String.class, PATIENCE));
    }

    @Test
    void asynchronousSendsReportTheirOutcomeLater() throws Exception {
        BlockingQueue<Object> outcomes = new LinkedBlockingQueue<>();
        context.setExceptionListener(outcomes::add);
        JMSProducer producer = context.createProducer().setDeliveryMode(DeliveryMode.NON_PERSISTENT);
        producer.send(context.createQueue("NO.PUT?putAsyncAllowed=1"), "1");
        assertEquals(2051, Fixtures.reason((Exception) outcomes.take()));

        Message message = context.createMessage();
        producer.setAsync(new CompletionListener() {
            @Override public void onCompletion(Message sent) { outcomes.add(sent); }
            @Override public void onException(Message sent, Exception failure) { outcomes.add(failure); }
        });
        producer.send(queue, message).send(context.createQueue("NO.PUT"), "2");
        assertSame(message, outcomes.take());
        assertEquals(2051, Fixtures.reason((Exception) outcomes.take()));
    }

    @Test
    void aConsumerHoldsNoMessageThatItHasNotAskedFor() throws Exception {
        context.createProducer().send(queue, "1").send(queue, "2").send(queue, "3");
        assertEquals(3, Collections.list((Enumeration<?>) context.createBrowser(queue).getEnumeration()).size());
        JMSConsumer first = context.createConsumer(queue);
        assertEquals("1", first.receiveBody(String.class, PATIENCE));
        assertEquals("2", context.createConsumer(queue).receiveBody(String.class, PATIENCE));
        assertEquals("3", first.receiveBodyNoWait(String.class));
    }

    @Test
    void aListenerGetsEveryMessageAlsoAfterRollbacksAndStops() throws Exception {
        BlockingQueue<String> bodies = new LinkedBlockingQueue<>();
        context.createProducer().send(queue, "1").send(queue, "2");
        try (JMSContext transacted = context.createContext(JMSContext.SESSION_TRANSACTED)) {
            transacted.createConsumer(queue).setMessageListener(message -> Failures.runUnchecked(() -> {
                if (message.getJMSRedelivered()) {
                    transacted.commit();
                    bodies.add(((JMSTextMessage) message).getText());
                } else {
                    transacted.rollback();
                }
            }));
            assertEquals(Set.of("1", "2"), Set.of(bodies.take(), bodies.take()));
            transacted.stop();
            context.createProducer().send(queue, "3");
            transacted.start();
            assertEquals("3", bodies.take());
        }
    }

    @Test
    void onlyAcknowledgedMessagesAreConsumed() {
        context.createProducer().send(queue, "1").send(queue, "2");
        try (JMSContext manual = context.createContext(JMSContext.CLIENT_ACKNOWLEDGE)) {
            JMSConsumer consumer = manual.createConsumer(queue);
            assertEquals("1", consumer.receiveBody(String.class, PATIENCE));
            manual.acknowledge();
            assertEquals("2", consumer.receiveBody(String.class, PATIENCE));
        }
        assertEquals("2", context.createConsumer(queue).receiveBody(String.class, PATIENCE));
    }

    @Test
    void stopEndsALimitedReceiveAndCloseAnUnlimitedOne() throws Exception {
        JMSConsumer consumer = context.createConsumer(queue);
        FutureTask<Message> limited = Fixtures.waiting(() -> consumer.receive(100 * PATIENCE));
        context.stop();
        assertNull(limited.get());

        context.createProducer().send(queue, "1");
        FutureTask<String> unlimited = Fixtures.waiting(() -> consumer.receiveBody(String.class));
        assertFalse(unlimited.isDone());
        context.start();
        assertEquals("1", unlimited.get());

        FutureTask<Message> closed = Fixtures.waiting(consumer::receive);
        context.close();
        assertNull(closed.get());
    }

    @Test
    void aDurableSubscriptionKeepsPublications() throws Exception {
        Topic topic = context.createTopic("news");
        try (JMSContext first = Fixtures.factory(broker).createContext()) {
            assertNull(first.getClientID());
            first.setClientID("billing");
            first.createDurableConsumer(topic, "all").close();
            JMSContext rival = Fixtures.factory(broker).createContext();
            assertThrows(InvalidClientIDRuntimeException.class, () -> rival.setClientID("billing"));
            rival.close();
            context.createProducer().send(topic, "missed");
            assertEquals("missed", first.createDurableConsumer(topic, "all").receiveBody(String.class, PATIENCE));
        }
    }
}
