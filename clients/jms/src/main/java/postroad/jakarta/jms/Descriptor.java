package postroad.jakarta.jms;

import com.ibm.mq.constants.CMQC;
import com.ibm.mq.jakarta.jms.MQDestination;
import com.ibm.mq.jakarta.jms.MQQueue;
import com.ibm.msg.client.jakarta.wmq.WMQConstants;
import jakarta.jms.DeliveryMode;
import jakarta.jms.JMSException;
import jakarta.jms.Queue;
import jakarta.jms.TextMessage;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.nio.charset.StandardCharsets;
import java.time.Instant;
import java.time.ZoneOffset;
import java.time.format.DateTimeFormatter;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import org.apache.qpid.jms.message.JmsMessage;
import org.apache.qpid.jms.message.facade.JmsMessageFacade;
import org.apache.qpid.proton.amqp.Binary;

/** The fields of MQMD as the properties `JMS_IBM_MQMD_*`. They travel as those of the MQI library do (MQI-8). */
final class Descriptor {
    static final String PREFIX = "JMS_IBM_MQMD_";
    /** A list of the fields in `NUMBERS`, then those in `TEXTS`, then `AccountingToken`. */
    static final String ANNOTATION = "x-opt-mqmd";
    /** The MQRFH2 headers that an MQI application has put before its data. */
    static final String RFH2 = "x-opt-mqrfh2";
    private static final List<String> NUMBERS = List.of(
            "Report", "Encoding", "CodedCharSetId", "Priority", "PutApplType", "MsgSeqNumber", "Offset", "MsgFlags", "OriginalLength");
    private static final List<String> TEXTS = List.of(
            "Format", "UserIdentifier", "ApplIdentityData", "PutApplName", "PutDate", "PutTime", "ApplOriginData");
    private static final List<Integer> WIDTHS = List.of(8, 12, 32, 28, 8, 8, 4);
    private static final int TOKEN_LENGTH = 32;
    private static final Set<String> IDENTITY_CONTEXT = Set.of("UserIdentifier", "AccountingToken", "ApplIdentityData");
    private static final Set<String> ORIGIN_CONTEXT = Set.of("PutApplType", "PutApplName", "PutDate", "PutTime", "ApplOriginData");
    private static final Map<String, Integer> REPORTS = Map.of(
            WMQConstants.JMS_IBM_REPORT_EXCEPTION, CMQC.MQRO_EXCEPTION_WITH_FULL_DATA,
            WMQConstants.JMS_IBM_REPORT_EXPIRATION, CMQC.MQRO_EXPIRATION_WITH_FULL_DATA,
            WMQConstants.JMS_IBM_REPORT_COA, CMQC.MQRO_COA_WITH_FULL_DATA,
            WMQConstants.JMS_IBM_REPORT_COD, CMQC.MQRO_COD_WITH_FULL_DATA,
            WMQConstants.JMS_IBM_REPORT_PAN, CMQC.MQRO_PAN,
            WMQConstants.JMS_IBM_REPORT_NAN, CMQC.MQRO_NAN,
            WMQConstants.JMS_IBM_REPORT_PASS_MSG_ID, CMQC.MQRO_PASS_MSG_ID,
            WMQConstants.JMS_IBM_REPORT_PASS_CORREL_ID, CMQC.MQRO_PASS_CORREL_ID,
            WMQConstants.JMS_IBM_REPORT_DISCARD_MSG, CMQC.MQRO_DISCARD_MSG);
    /** The properties that every received message has, each with its field. */
    static final Map<String, String> PROVIDER_PROPERTIES = Map.of(
            WMQConstants.JMS_IBM_FORMAT, "Format",
            WMQConstants.JMS_IBM_MSGTYPE, "MsgType",
            WMQConstants.JMS_IBM_ENCODING, "Encoding",
            WMQConstants.JMS_IBM_CHARACTER_SET, "CodedCharSetId",
            WMQConstants.JMS_IBM_PUTAPPLTYPE, "PutApplType",
            WMQConstants.JMS_IBM_PUTDATE, "PutDate",
            WMQConstants.JMS_IBM_PUTTIME, "PutTime",
            WMQConstants.JMSX_APPID, "PutApplName",
            WMQConstants.JMSX_USERID, "UserIdentifier");
    private static final DateTimeFormatter DATE = DateTimeFormatter.ofPattern("yyyyMMdd").withZone(ZoneOffset.UTC);
    private static final DateTimeFormatter TIME = DateTimeFormatter.ofPattern("HHmmssSS").withZone(ZoneOffset.UTC);
    /** The bytes of an MQRFH2 before its folders. */
    private static final int RFH2_FIXED_LENGTH = 36;

    private Descriptor() {}

    /** All fields of a message, under the names of their properties. */
    static Map<String, Object> read(JmsMessage message, String broker) throws JMSException {
        Map<String, Object> properties = new HashMap<>();
        fields(message, broker).forEach((name, value) -> properties.put(PREFIX + name, value));
        return properties;
    }

    /** The provider's properties for these fields. */
    static Map<String, Object> providerProperties(Map<String, Object> descriptor) {
        Map<String, Object> properties = new HashMap<>();
        PROVIDER_PROPERTIES.forEach((name, field) -> properties.put(name, descriptor.get(PREFIX + field)));
        properties.put(WMQConstants.JMS_IBM_CHARACTER_SET, Charsets.name(descriptor.get(PREFIX + "CodedCharSetId")));
        return properties;
    }

    private static Map<String, Object> fields(JmsMessage message, String broker) throws JMSException {
        Map<String, Object> fields = new HashMap<>();
        readHeaders(message, broker, fields);
        readProperties(message, fields);
        Object annotation = message.getFacade().getTracingAnnotation(ANNOTATION);
        if (annotation instanceof List) {
            restore((List<?>) annotation, fields);
        }
        Object headers = message.getFacade().getTracingAnnotation(RFH2);
        if (headers instanceof Binary) {
            describeData(((Binary) headers).asByteBuffer().slice(), fields);
        }
        // The broker may have changed the priority, and AMQP has none above 9.
        if ((Integer) fields.get("Priority") <= 9 || message.getJMSPriority() != 9) {
            fields.put("Priority", message.getJMSPriority());
        }
        for (int i = 0; i < TEXTS.size(); i++) {
            fields.put(TEXTS.get(i), padded(fields.getOrDefault(TEXTS.get(i), ""), WIDTHS.get(i)));
        }
        return fields;
    }

    private static void readHeaders(JmsMessage message, String broker, Map<String, Object> fields) throws JMSException {
        JmsMessageFacade facade = message.getFacade();
        fields.put("MsgId", Ids.bytes(message.getJMSMessageID()));
        fields.put("CorrelId", Ids.bytes(message.getJMSCorrelationID()));
        fields.put("GroupId", Ids.bytes(facade.getGroupId()));
        fields.put("MsgSeqNumber", Math.max(facade.getGroupSequence(), 1));
        fields.put("Priority", message.getJMSPriority());
        fields.put("Persistence", facade.isPersistent() ? CMQC.MQPER_PERSISTENT : CMQC.MQPER_NOT_PERSISTENT);
        fields.put("BackoutCount", facade.getRedeliveryCount());
        long tenths = Math.max((message.getJMSExpiration() - System.currentTimeMillis()) / 100, 1);
        fields.put("Expiry", message.getJMSExpiration() == 0 ? CMQC.MQEI_UNLIMITED : (int) Math.min(tenths, Integer.MAX_VALUE));
        Instant sent = Instant.ofEpochMilli(message.getJMSTimestamp() > 0 ? message.getJMSTimestamp() : System.currentTimeMillis());
        fields.put("PutDate", DATE.format(sent));
        fields.put("PutTime", TIME.format(sent));
        fields.put("UserIdentifier", Objects.toString(facade.getTracingAnnotation("x-opt-postroad-sender"), ""));
        // MQMD has no options, and invalid ones from a sender must not make the message unreadable.
        boolean repliesToQueue = facade.getReplyTo() instanceof Queue;
        MQQueue queue = new MQQueue(repliesToQueue ? facade.getReplyTo().getAddress().split("\\?", 2)[0] : "");
        // Names are not truncated, because the broker allows longer ones than IBM MQ.
        fields.put("ReplyToQ", String.format("%-48s", queue.getBaseQueueName()));
        fields.put("ReplyToQMgr", String.format("%-48s", queue.getBaseQueueManagerName().isEmpty() ? broker : queue.getBaseQueueManagerName()));
    }

    private static void readProperties(JmsMessage message, Map<String, Object> fields) throws JMSException {
        int report = 0;
        for (String name : REPORTS.keySet()) {
            report |= number(message, name, 0);
        }
        fields.put("Report", report);
        fields.put("MsgType", number(message, WMQConstants.JMS_IBM_MSGTYPE, message.getJMSReplyTo() == null ? CMQC.MQMT_DATAGRAM : CMQC.MQMT_REQUEST));
        fields.put("Feedback", number(message, WMQConstants.JMS_IBM_FEEDBACK, CMQC.MQFB_NONE));
        fields.put("Encoding", number(message, WMQConstants.JMS_IBM_ENCODING, WMQConstants.WMQ_ENCODING_NATIVE));
        fields.put("CodedCharSetId", number(message, WMQConstants.JMS_IBM_CHARACTER_SET, Charsets.UTF_8));
        String format = message instanceof TextMessage ? CMQC.MQFMT_STRING : CMQC.MQFMT_NONE;
        fields.put("Format", Objects.toString(message.getObjectProperty(WMQConstants.JMS_IBM_FORMAT), format));
        fields.put("PutApplName", Objects.toString(message.getObjectProperty(WMQConstants.JMSX_APPID), ""));
        fields.put("PutApplType", CMQC.MQAT_AMQP);
        boolean isLast = Boolean.TRUE.equals(message.getObjectProperty(WMQConstants.JMS_IBM_LAST_MSG_IN_GROUP));
        int flags = CMQC.MQMF_MSG_IN_GROUP | (isLast ? CMQC.MQMF_LAST_MSG_IN_GROUP : 0);
        fields.put("MsgFlags", message.getFacade().getGroupId() == null ? CMQC.MQMF_NONE : flags);
        fields.put("Offset", 0);
        fields.put("OriginalLength", CMQC.MQOL_UNDEFINED);
        fields.put("AccountingToken", new byte[TOKEN_LENGTH]);
    }

    /** Takes the fields of the annotation. Any client can write it, so an item of the wrong type keeps its default. */
    static void restore(List<?> items, Map<String, Object> fields) {
        for (int i = 0; i < items.size(); i++) {
            Object item = items.get(i);
            int text = i - NUMBERS.size();
            if (text < 0 && item instanceof Integer) {
                fields.put(NUMBERS.get(i), item);
            } else if (text >= 0 && text <= TEXTS.size() && item instanceof Binary) {
                Binary binary = (Binary) item;
                byte[] bytes = Arrays.copyOfRange(binary.getArray(), binary.getArrayOffset(), binary.getArrayOffset() + binary.getLength());
                if (text < TEXTS.size()) {
                    fields.put(TEXTS.get(text), new String(bytes, StandardCharsets.UTF_8));
                } else {
                    fields.put("AccountingToken", Arrays.copyOf(bytes, TOKEN_LENGTH));
                }
            }
        }
    }

    /** Takes the encoding and character set from the last MQRFH2, since those of MQMD describe the first header and not the data. */
    static void describeData(ByteBuffer headers, Map<String, Object> fields) {
        int at = 0;
        while (headers.limit() - at >= RFH2_FIXED_LENGTH) {
            // The version, which is 2, shows the byte order.
            headers.order(headers.get(at + 4) == 0 ? ByteOrder.BIG_ENDIAN : ByteOrder.LITTLE_ENDIAN);
            int length = headers.getInt(at + 8);
            if (length < RFH2_FIXED_LENGTH || length > headers.limit() - at) {
                return;
            }
            fields.put("Encoding", headers.getInt(at + 12));
            if (headers.getInt(at + 16) > 0) {
                fields.put("CodedCharSetId", headers.getInt(at + 16));
            }
            at += length;
        }
    }

    /** Moves the fields that the application has set into the message and the options. Returns its `MsgId`, or null. */
    static byte[] write(BaseMessage message, MQDestination destination, Sender.Options options) throws JMSException {
        int context = destination.getMQMDMessageContext();
        Map<String, Object> chosen = new HashMap<>();
        message.local.forEach((property, value) -> {
            String name = property.substring(property.startsWith(PREFIX) ? PREFIX.length() : 0);
            int needed = ORIGIN_CONTEXT.contains(name) ? WMQConstants.WMQ_MDCTX_SET_ALL_CONTEXT
                    : IDENTITY_CONTEXT.contains(name) ? WMQConstants.WMQ_MDCTX_SET_IDENTITY_CONTEXT : WMQConstants.WMQ_MDCTX_DEFAULT;
            if (property.startsWith(PREFIX) && value != null && context >= needed) {
                chosen.put(name, value);
            }
        });
        try {
            writeOptions(chosen, options);
            writeHeaders(chosen, message);
            message.qpid.setJMSTimestamp(System.currentTimeMillis());
            message.qpid.setJMSPriority(options.priority);
            Map<String, Object> fields = fields(message.qpid, "");
            fields.putAll(chosen);
            message.qpid.getFacade().setTracingAnnotation(ANNOTATION, annotation(fields));
            return id(chosen.get("MsgId"));
        } catch (ClassCastException | NumberFormatException wrongType) {
            throw Failures.of(CMQC.MQRC_MD_ERROR, "a property " + PREFIX + "* has the wrong type: " + wrongType.getMessage(), wrongType);
        }
    }

    private static void writeOptions(Map<String, Object> chosen, Sender.Options options) {
        int priority = integer(chosen.getOrDefault("Priority", -1));
        options.priority = priority < 0 ? options.priority : Math.min(priority, 9);
        int persistence = integer(chosen.getOrDefault("Persistence", -1));
        if (persistence == CMQC.MQPER_PERSISTENT || persistence == CMQC.MQPER_NOT_PERSISTENT) {
            options.mode = persistence == CMQC.MQPER_PERSISTENT ? DeliveryMode.PERSISTENT : DeliveryMode.NON_PERSISTENT;
        }
        if (chosen.containsKey("Expiry")) {
            options.ttl = Math.max(100L * integer(chosen.get("Expiry")), 0);
        }
    }

    private static void writeHeaders(Map<String, Object> chosen, BaseMessage message) throws JMSException {
        JmsMessageFacade facade = message.qpid.getFacade();
        // An id that equals the present one keeps its form, which may be a longer text.
        if (chosen.containsKey("CorrelId") && !Arrays.equals(Ids.fitted((byte[]) chosen.get("CorrelId")), Ids.bytes(facade.getCorrelationId()))) {
            facade.setCorrelationIdBytes(id(chosen.get("CorrelId")));
        }
        byte[] group = id(chosen.get("GroupId"));
        if (group != null && !Arrays.equals(group, Ids.bytes(facade.getGroupId()))) {
            facade.setGroupId(Ids.text(group));
        }
        if (facade.getGroupId() != null && chosen.containsKey("MsgSeqNumber")) {
            facade.setGroupSequence(integer(chosen.get("MsgSeqNumber")));
        }
        String queue = chosen.getOrDefault("ReplyToQ", "").toString().trim();
        if (!queue.isEmpty()) {
            message.setJMSReplyTo(new MQQueue(chosen.getOrDefault("ReplyToQMgr", "").toString(), queue));
        }
        if (chosen.containsKey("Format")) {
            facade.setProperty(WMQConstants.JMS_IBM_FORMAT, padded(chosen.get("Format"), WIDTHS.get(0)));
        }
        for (String name : List.of("MsgType", "Feedback")) {
            if (chosen.containsKey(name)) {
                facade.setProperty("JMS_IBM_" + name, integer(chosen.get(name)));
            }
        }
        int report = integer(chosen.getOrDefault("Report", 0));
        for (Map.Entry<String, Integer> option : REPORTS.entrySet()) {
            if ((report & option.getValue()) != 0) {
                facade.setProperty(option.getKey(), report & option.getValue());
            }
        }
    }

    private static List<Object> annotation(Map<String, Object> fields) {
        List<Object> items = new ArrayList<>();
        NUMBERS.forEach(name -> items.add(integer(fields.get(name))));
        for (int i = 0; i < TEXTS.size(); i++) {
            items.add(new Binary(padded(fields.get(TEXTS.get(i)), WIDTHS.get(i)).stripTrailing().getBytes(StandardCharsets.UTF_8)));
        }
        items.add(new Binary(Arrays.copyOf((byte[]) fields.get("AccountingToken"), TOKEN_LENGTH)));
        return items;
    }

    /** Null for a missing id, and for one of only zeros. */
    private static byte[] id(Object value) {
        byte[] id = Ids.fitted(value == null ? new byte[0] : (byte[]) value);
        return Arrays.equals(id, new byte[Ids.LENGTH]) ? null : id;
    }

    private static int integer(Object value) { return Integer.parseInt(value.toString().trim()); }

    /** A sender's property may have any type, and the character set may be a name. */
    private static int number(JmsMessage message, String name, int fallback) throws JMSException {
        String text = String.valueOf(message.getObjectProperty(name));
        return text.matches("-?[0-9]{1,9}") ? Integer.parseInt(text) : fallback;
    }

    private static String padded(Object text, int width) { return String.format("%-" + width + "." + width + "s", text); }
}
