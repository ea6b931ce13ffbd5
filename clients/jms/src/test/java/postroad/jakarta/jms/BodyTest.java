package postroad.jakarta.jms;

import static org.junit.jupiter.api.Assertions.assertArrayEquals;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNotNull;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;

import com.ibm.mq.jakarta.jms.MQQueue;
import com.ibm.msg.client.jakarta.wmq.WMQConstants;
import jakarta.jms.BytesMessage;
import jakarta.jms.CompletionListener;
import jakarta.jms.JMSConsumer;
import jakarta.jms.JMSContext;
import jakarta.jms.JMSException;
import jakarta.jms.MapMessage;
import jakarta.jms.Message;
import jakarta.jms.MessageFormatException;
import jakarta.jms.MessageFormatRuntimeException;
import jakarta.jms.Queue;
import jakarta.jms.StreamMessage;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.nio.charset.StandardCharsets;
import java.nio.file.Path;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.concurrent.CompletableFuture;
import java.util.function.Consumer;
import java.util.stream.Stream;
import org.apache.qpid.jms.JmsConnectionFactory;
import org.apache.qpid.jms.message.JmsBytesMessage;
import org.apache.qpid.jms.provider.amqp.message.AmqpJmsMessageFacade;
import org.apache.qpid.proton.amqp.Binary;
import org.apache.qpid.proton.amqp.Symbol;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import postroad.fixture.Broker;

/** The encoding and character set of bodies, and `receiveBody`. */
class BodyTest {
    private static final String ENCODING = WMQConstants.JMS_IBM_ENCODING;
    private static final String CHARSET = WMQConstants.JMS_IBM_CHARACTER_SET;
    private static final HexFormat HEX = HexFormat.of();
    /** What `record` writes, in three encodings. Bytes, characters and the length of a string are the same in all. */
    private static final Map<Integer, String> RECORDS = Map.of(
            273, "07" + "fffe" + "0041" + "00000001" + "000161" + "0000000000000002" + "c2ed4000" + "3fe0000000000000",
            546, "07" + "feff" + "0041" + "01000000" + "000161" + "0200000000000000" + "0040edc2" + "000000000000e03f",
            785, "07" + "fffe" + "0041" + "00000001" + "000161" + "0000000000000002" + "c276a000" + "4080000000000000");
    private static final long PATIENCE = Fixtures.PATIENCE;
    private static Broker broker;
    private static int queues;

    private JMSContext context;

    @BeforeAll
    static void start(@TempDir Path directory) throws Exception {
        broker = new Broker(directory, "QM1", Broker.queues(Stream.iterate(1, n -> n + 1).limit(60).map(n -> "Q." + n).toArray(String[]::new)));
    }

    @AfterAll
    static void stop() throws Exception {
        broker.kill();
    }

    @BeforeEach
    void connect() throws Exception {
        context = Fixtures.factory(broker).createContext();
    }

    @AfterEach
    void disconnect() {
        context.close();
    }

    private static MQQueue queue(String options) throws JMSException {
        return new MQQueue("queue:///Q." + ++queues + "?" + options);
    }

    private Message roundTrip(Queue queue, Message message) {
        context.createProducer().send(queue, message);
        return receive(queue);
    }

    private Message receive(Queue queue) {
        try (JMSConsumer consumer = context.createConsumer(queue)) {
            return consumer.receive(PATIENCE);
        }
    }

    private static String hex(Message message) throws JMSException {
        return HEX.formatHex(message.getBody(byte[].class));
    }

    private BytesMessage record() throws JMSException {
        BytesMessage message = context.createBytesMessage();
        message.writeByte((byte) 7);
        message.writeShort((short) -2);
        message.writeChar('A');
        message.writeInt(1);
        message.writeUTF("a");
        message.writeObject(2L);
        message.writeFloat(-118.625f);
        message.writeDouble(0.5);
        return message;
    }

    private static void assertRecord(Message message) throws JMSException {
        BytesMessage bytes = (BytesMessage) message;
        bytes.reset();
        assertEquals(List.of((byte) 7, 0xfffe, 'A', 1, "a", 2L, -118.625f, 0.5), List.of(bytes.readByte(), bytes.readUnsignedShort(),
                bytes.readChar(), bytes.readInt(), bytes.readUTF(), bytes.readLong(), bytes.readFloat(), bytes.readDouble()));
    }

    private static void assertEncoded(int encoding, Message message) throws JMSException {
        assertEquals(RECORDS.get(encoding), hex(message));
        assertEquals(encoding, message.getIntProperty(ENCODING));
        assertRecord(message);
    }

    /** Sends with Qpid JMS, which passes annotations on as they are. */
    private static void sendAsOtherClient(MQQueue queue, byte[] body, Consumer<AmqpJmsMessageFacade> prepare) throws JMSException {
        try (JMSContext other = otherProvider().createContext()) {
            JmsBytesMessage message = (JmsBytesMessage) other.createBytesMessage();
            message.writeBytes(body);
            prepare.accept((AmqpJmsMessageFacade) message.getFacade());
            other.createProducer().send(other.createQueue(queue.getBaseQueueName()), message);
        }
    }

    private static JmsConnectionFactory otherProvider() {
        return new JmsConnectionFactory(Broker.USER, Broker.PASSWORD, "amqp://127.0.0.1:" + broker.port);
    }

    @Test
    void numbersFollowTheDestinationOfEachSend() throws Exception {
        BytesMessage message = record();
        for (int encoding : List.of(546, 785, 273)) {
            assertEncoded(encoding, roundTrip(queue("encoding=" + encoding), message));
            assertRecord(message);
        }
    }

    @Test
    void theMessageOverridesTheDestinationAndMqmdOverridesBoth() throws Exception {
        BytesMessage message = record();
        message.setIntProperty(ENCODING, 546);
        assertEncoded(546, message);
        assertEncoded(546, roundTrip(queue("encoding=785"), message));
        message.setIntProperty(WMQConstants.JMS_IBM_MQMD_ENCODING, 785);
        assertEncoded(785, roundTrip(queue("mdWriteEnabled=true"), message));
    }

    @Test
    void bytesOfAnMqiApplicationAreReadAndForwardedInTheirEncoding() throws Exception {
        MQQueue queue = queue("");
        sendAsOtherClient(queue, HEX.parseHex(RECORDS.get(546)), facade -> facade.setTracingAnnotation("x-opt-mqmd", List.of(0, 546, 819)));
        Message received = receive(queue);
        assertEncoded(546, received);
        assertEncoded(546, roundTrip(queue("encoding=785"), received));
        received.clearProperties();
        assertRecord(received);
        Message forwarded = roundTrip(queue("encoding=785&CCSID=37"), received);
        assertEncoded(546, forwarded);
        assertEquals(819, forwarded.getIntProperty(CHARSET));
    }

    @Test
    void theLastMqrfh2DescribesTheData() throws Exception {
        ByteBuffer headers = ByteBuffer.allocate(72);
        headers.order(ByteOrder.LITTLE_ENDIAN).put("RFH ".getBytes(StandardCharsets.US_ASCII)).putInt(2).putInt(36).putInt(273).putInt(37);
        headers.position(36).order(ByteOrder.BIG_ENDIAN).put("RFH ".getBytes(StandardCharsets.US_ASCII)).putInt(2).putInt(36).putInt(785).putInt(-2);
        MQQueue queue = queue("");
        sendAsOtherClient(queue, HEX.parseHex(RECORDS.get(785)), facade -> {
            facade.setTracingAnnotation("x-opt-mqmd", List.of(0, 546, 819));
            facade.setTracingAnnotation("x-opt-mqrfh2", new Binary(headers.array()));
        });
        Message received = receive(queue);
        assertEncoded(785, received);
        assertEquals("IBM037", received.getStringProperty(CHARSET));
    }

    /** Without the property, the MQI library would give the message the byte order of its machine. */
    @Test
    void numbersTravelWithTheirEncodingAndOpaqueBytesWithout() throws Exception {
        MQQueue queue = queue("");
        sendAsOtherClient(queue, new byte[4], facade -> facade.setTracingAnnotation("x-opt-mqmd", List.of(0, 273, 1208)));
        context.createProducer().send(queue, receive(queue)).send(queue, record()).send(queue, new byte[4]);
        try (JMSContext other = otherProvider().createContext()) {
            JMSConsumer consumer = other.createConsumer(other.createQueue(queue.getBaseQueueName()));
            assertEquals(273, consumer.receive(PATIENCE).getObjectProperty(ENCODING));
            assertEquals(273, consumer.receive(PATIENCE).getObjectProperty(ENCODING));
            assertNull(consumer.receive(PATIENCE).getObjectProperty(ENCODING));
            BytesMessage foreign = other.createBytesMessage();
            foreign.writeInt(1);
            assertEquals(1, ((BytesMessage) roundTrip(queue("encoding=546"), foreign)).readInt());
        }
    }

    @Test
    void numbersThatCannotBeRepresentedAreRefused() throws Exception {
        BytesMessage message = context.createBytesMessage();
        message.writeDouble(1e300);
        assertThrows(MessageFormatRuntimeException.class, () -> roundTrip(queue("encoding=785"), message));
        assertEquals(1e300, ((BytesMessage) roundTrip(queue("encoding=546"), message)).readDouble());
        message.clearBody();
        message.writeBytes(new byte[4]);
        message.setIntProperty(ENCODING, 1041);
        BytesMessage received = (BytesMessage) roundTrip(queue(""), message);
        assertThrows(MessageFormatException.class, received::readFloat);
        assertEquals(4, received.readBytes(new byte[4]));
    }

    @Test
    void theS390FormatHoldsEveryDoubleOfItsRange() throws Exception {
        Random random = new Random(1);
        double[] values = random.doubles(1000, -1, 1).map(value -> Math.scalb(value, random.nextInt(-200, 200))).toArray();
        BytesMessage message = context.createBytesMessage();
        message.setIntProperty(ENCODING, 785);
        for (double value : values) {
            message.writeDouble(value);
        }
        message.reset();
        for (double value : values) {
            assertEquals(value, message.readDouble());
        }
    }

    @Test
    void streamsAndMapsKeepTheirNumbersInEveryEncoding() throws Exception {
        StreamMessage stream = context.createStreamMessage();
        stream.writeInt(1);
        assertEquals(1, ((StreamMessage) roundTrip(queue("encoding=546"), stream)).readInt());
        MapMessage map = context.createMapMessage();
        map.setDouble("a", 0.1);
        map.setIntProperty(ENCODING, 785);
        assertEquals(0.1, ((MapMessage) roundTrip(queue(""), map)).getDouble("a"));
    }

    @Test
    void textHasTheCharacterSetOfItsDestination() throws Exception {
        Message message = context.createTextMessage("A");
        Message received = roundTrip(queue("CCSID=37"), message);
        assertEquals(List.of("A", "IBM037", 37),
                List.of(received.getBody(String.class), received.getStringProperty(CHARSET), received.getIntProperty(CHARSET)));
        assertEquals("c1", hex(roundTrip(queue("CCSID=37&messageBody=1"), message)));
        assertEquals("4100", hex(roundTrip(queue("CCSID=1200&encoding=546&messageBody=1"), message)));
        assertEquals("41", hex(roundTrip(queue("messageBody=1"), message)));
        message.setStringProperty(CHARSET, "IBM500");
        assertEquals(500, roundTrip(queue("CCSID=37"), message).getObjectProperty(CHARSET));
    }

    @Test
    void receiveConversionConvertsTheFormatMqstr() throws Exception {
        String converting = "CCSID=37&receiveConversion=2&receiveCCSID=819";
        assertEquals("e4", hex(roundTrip(queue(converting + "&messageBody=1"), context.createTextMessage("\u00e4"))));
        assertEquals(819, roundTrip(queue(converting), context.createTextMessage("A")).getIntProperty(CHARSET));
        BytesMessage bytes = context.createBytesMessage();
        bytes.writeByte((byte) 0xc1);
        assertEquals("c1", hex(roundTrip(queue(converting), bytes)));
        bytes.setStringProperty(WMQConstants.JMS_IBM_FORMAT, "MQSTR");
        Message converted = roundTrip(queue(converting), bytes);
        assertEquals("41", hex(converted));
        assertEquals(819, roundTrip(queue(""), converted).getIntProperty(CHARSET));
    }

    private static void assertEachFormFails(JMSConsumer consumer, Class<?> type) {
        assertThrows(MessageFormatRuntimeException.class, () -> consumer.receiveBody(type, PATIENCE));
        assertThrows(MessageFormatRuntimeException.class, () -> consumer.receiveBody(type));
        assertThrows(MessageFormatRuntimeException.class, () -> consumer.receiveBodyNoWait(type));
    }

    @Test
    void aFailedReceiveBodyLeavesTheMessageFirstAndUncounted() throws Exception {
        for (int mode : List.of(JMSContext.AUTO_ACKNOWLEDGE, JMSContext.DUPS_OK_ACKNOWLEDGE)) {
            for (String options : List.of("messageBody=1", "messageBody=1&readAheadAllowed=1")) {
                MQQueue queue = queue(options);
                context.createProducer().send(queue, "1").send(queue, "2");
                try (JMSContext receiving = context.createContext(mode); JMSConsumer consumer = receiving.createConsumer(queue)) {
                    assertThrows(MessageFormatRuntimeException.class, () -> consumer.receiveBody(String.class, PATIENCE));
                    Message first = consumer.receive(PATIENCE);
                    assertEquals("31", hex(first));
                    assertFalse(first.getJMSRedelivered());
                    assertEachFormFails(consumer, String.class);
                }
                assertEquals("32", hex(receive(queue)));
            }
        }
    }

    @Test
    void afterAFailedReceiveBodyRecoverAndRollbackRedeliverTheMessage() throws Exception {
        for (int mode : List.of(JMSContext.CLIENT_ACKNOWLEDGE, JMSContext.SESSION_TRANSACTED)) {
            MQQueue queue = queue("messageBody=1");
            context.createProducer().send(queue, "1");
            try (JMSContext receiving = context.createContext(mode); JMSConsumer consumer = receiving.createConsumer(queue)) {
                assertThrows(MessageFormatRuntimeException.class, () -> consumer.receiveBody(String.class, PATIENCE));
                assertNull(consumer.receiveNoWait());
                if (receiving.getTransacted()) {
                    receiving.rollback();
                } else {
                    receiving.recover();
                }
                assertArrayEquals(new byte[] {'1'}, consumer.receiveBody(byte[].class, PATIENCE));
            }
        }
    }

    @Test
    void receiveBodyKeepsAMessageWithoutAReadableBody() throws Exception {
        List<Message> messages = List.of(context.createTextMessage(), context.createBytesMessage(), context.createMapMessage(),
                context.createObjectMessage(), context.createStreamMessage(), context.createMessage());
        for (String options : List.of("", "messageBody=1")) {
            MQQueue queue = queue(options);
            try (JMSConsumer consumer = context.createConsumer(queue)) {
                for (Message message : messages) {
                    context.createProducer().send(queue, message);
                    assertThrows(MessageFormatRuntimeException.class, () -> consumer.receiveBody(Object.class, PATIENCE / 10));
                    assertThrows(NullPointerException.class, () -> consumer.receiveBody(null, PATIENCE));
                    assertEquals(message.getJMSMessageID(), consumer.receive(PATIENCE).getJMSMessageID());
                }
                sendAsOtherClient(queue, new byte[] {-1}, facade -> {
                    facade.setTracingAnnotation("x-opt-jms-msg-type", (byte) 5);
                    facade.setContentType(Symbol.valueOf("text/plain"));
                });
                assertThrows(MessageFormatRuntimeException.class, () -> consumer.receiveBody(Map.class, PATIENCE));
                assertNotNull(consumer.receive(PATIENCE));
            }
        }
    }

    @Test
    void aSendSetsTheDeliveryTimeOfAnotherProvidersMessage() throws Exception {
        try (JMSContext other = otherProvider().createContext()) {
            Message message = other.createTextMessage("pear");
            context.createProducer().setDeliveryDelay(5000).send(queue(""), message);
            assertEquals(message.getJMSTimestamp() + 5000, message.getJMSDeliveryTime());
            CompletableFuture<Long> delay = new CompletableFuture<>();
            context.createProducer().setDeliveryDelay(7000).setAsync(new CompletionListener() {
                @Override public void onCompletion(Message sent) { delay.complete(Failures.callUnchecked(() -> sent.getJMSDeliveryTime() - sent.getJMSTimestamp())); }
                @Override public void onException(Message sent, Exception failure) { delay.completeExceptionally(failure); }
            }).send(queue(""), message);
            assertEquals(7000, delay.get());
        }
    }
}
