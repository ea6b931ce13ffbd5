package postroad.jakarta.jms;

import com.ibm.mq.constants.CMQC;
import com.ibm.mq.jakarta.jms.MQDestination;
import com.ibm.msg.client.jakarta.wmq.WMQConstants;
import jakarta.jms.BytesMessage;
import jakarta.jms.Destination;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.MessageNotWriteableException;
import jakarta.jms.TextMessage;
import java.util.Collections;
import java.util.Enumeration;
import java.util.HashMap;
import java.util.HashSet;
import java.util.LinkedHashSet;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import org.apache.qpid.jms.message.JmsMessage;
import org.apache.qpid.jms.message.JmsMessagePropertySupport;
import org.apache.qpid.jms.message.facade.JmsMessageFacade;

/** The headers and properties of a message as IBM's client shows them, on top of a message of Qpid JMS. */
public abstract class BaseMessage implements Message {
    private static final String NO_RFH2 = "x-opt-mq-no-rfh2";
    private static final String ENCODING = WMQConstants.JMS_IBM_ENCODING;
    private static final String CHARSET = WMQConstants.JMS_IBM_CHARACTER_SET;
    /** The provider sets these for each send, so the application's values do not travel. */
    private static final Set<String> SET_BY_PROVIDER = Set.of(
            WMQConstants.JMS_IBM_PUTAPPLTYPE, WMQConstants.JMS_IBM_PUTDATE, WMQConstants.JMS_IBM_PUTTIME, WMQConstants.JMSX_USERID);

    final JmsMessage qpid;
    /** The properties that are no AMQP application properties. They take precedence. */
    final Map<String, Object> local = new HashMap<>();
    /** The broker of a received message whose descriptor has not been read yet. Most applications never need it. */
    private String unreadFrom;
    /** The encoding and character set of bytes that the application has not written. They hold also without the properties. */
    private Map<String, Object> bodyLabels = Map.of();
    /** The properties that a send has set, and that the next send must not take for the application's choice. */
    private final Set<String> setBySend = new HashSet<>();
    private boolean isReceived;
    /** Whether the message was received with the fields of an MQMD. */
    private boolean hadDescriptor;
    private boolean showsDescriptor;
    private boolean repliesWithoutRfh2;
    private MQDestination destination;
    private MQDestination replyTo;

    protected BaseMessage(JmsMessage qpid) { this.qpid = qpid; }

    /** Marks the message as one that a consumer of `source` has received. */
    final void received(BrokerConnection connection, MQDestination source) throws JMSException {
        JmsMessageFacade facade = qpid.getFacade();
        unreadFrom = connection.broker();
        isReceived = true;
        showsDescriptor = source.getMQMDReadEnabled();
        hadDescriptor = facade.getTracingAnnotation(Descriptor.ANNOTATION) != null;
        boolean isOfMqi = hadDescriptor && facade.getTracingAnnotation(Descriptor.RFH2) == null;
        repliesWithoutRfh2 = connection.connector.matchesTargetClient && (isOfMqi || facade.getTracingAnnotation(NO_RFH2) != null);
    }

    /** Removes what an earlier send or a receive has left, and applies the destination. */
    final void beforeSend(BrokerConnection connection, MQDestination target) throws JMSException {
        if (qpid.isReadOnly()) {
            throw new MessageNotWriteableException("the message is still being sent");
        }
        readDescriptor();
        JmsMessageFacade facade = qpid.getFacade();
        facade.removeTracingAnnotation(Descriptor.ANNOTATION);
        facade.removeTracingAnnotation(Descriptor.RFH2);
        facade.removeTracingAnnotation(NO_RFH2);
        int style = target.getMessageBodyStyle();
        boolean isForMqi = target.getTargetClient() == WMQConstants.WMQ_CLIENT_NONJMS_MQ;
        if (style == WMQConstants.WMQ_MESSAGE_BODY_MQ || isForMqi && style != WMQConstants.WMQ_MESSAGE_BODY_JMS) {
            facade.setTracingAnnotation(NO_RFH2, true);
        }
        if (!connection.connector.application.isEmpty()) {
            facade.setProperty(WMQConstants.JMSX_APPID, connection.connector.application);
        }
        if (replyTo != null) {
            facade.setReplyTo(MQDestination.toQpid(replyTo));
        }
        if (this instanceof BytesMessage || this instanceof TextMessage) {
            labelBody(target);
        }
        destination = target;
    }

    /**
     * Names the body's encoding and character set. Without them, a receiver assumes UTF-8, and an MQI application its own byte order.
     * Opaque bytes get no encoding, because `MQGMO_CONVERT` would then warn that it cannot convert them.
     */
    private void labelBody(MQDestination target) throws JMSException {
        Object encoding = chosen(ENCODING, WMQConstants.JMS_IBM_MQMD_ENCODING, target, target.getEncoding());
        int fallback = target.getCCSID() == 0 ? Charsets.UTF_8 : target.getCCSID();
        Object charset = chosen(CHARSET, WMQConstants.JMS_IBM_MQMD_CODEDCHARSETID, target, fallback);
        Integer ccsid = Charsets.ccsid(charset);
        boolean isUtf8 = ccsid != null && ccsid == Charsets.UTF_8;
        encodeNumbers(encoding);
        String format = Objects.toString(qpid.getObjectProperty(WMQConstants.JMS_IBM_FORMAT), "").trim();
        boolean isStructured = hadDescriptor || !format.isEmpty() && !format.equals(CMQC.MQFMT_STRING.trim());
        boolean mayHaveNumbers = hasNumbers() || this instanceof BytesMessage && isStructured;
        label(ENCODING, encoding, mayHaveNumbers || !isUtf8 || !encoding.equals(WMQConstants.WMQ_ENCODING_NATIVE));
        label(CHARSET, ccsid == null ? charset : ccsid, !isUtf8);
    }

    /** The field of MQMD takes precedence over the property, and that over the destination's value. */
    private Object chosen(String property, String field, MQDestination target, int ofDestination) throws JMSException {
        Object value = target.getMQMDWriteEnabled() ? local.get(field) : null;
        if (value == null) {
            value = local.get(property);
        }
        if (value == null && !setBySend.contains(property)) {
            value = qpid.getObjectProperty(property);
        }
        return value != null ? value : bodyLabels.getOrDefault(property, ofDestination);
    }

    private void label(String property, Object value, boolean isNeeded) throws JMSException {
        Object present = qpid.getObjectProperty(property);
        if (present == null && isNeeded) {
            setBySend.add(property);
        }
        // The application's name for UTF-8 stays, because every receiver assumes that character set.
        if (isNeeded || present != null && !Objects.equals(Charsets.ccsid(present), value)) {
            qpid.getFacade().setProperty(property, value);
        }
    }

    /** Whether the application has written numbers that depend on the encoding. */
    protected boolean hasNumbers() { return false; }

    /** Converts the numbers that the application has written. `encoding` is a value of `JMS_IBM_Encoding`. */
    protected void encodeNumbers(Object encoding) throws JMSException {
        // Only a `BytesMessage` has numbers without a type.
    }

    /** The value of `JMS_IBM_Encoding` that holds for the body. */
    protected final Object bodyEncoding() throws JMSException {
        Object value = getObjectProperty(ENCODING);
        return value != null ? value : bodyLabels.getOrDefault(ENCODING, WMQConstants.WMQ_ENCODING_NATIVE);
    }

    /** Marks the copy of another provider's message. JMS prescribes the representation of its numbers. */
    final void adopted() { bodyLabels = Map.of(ENCODING, WMQConstants.WMQ_ENCODING_NATIVE); }

    /** Records the character set to which a received body was converted. */
    final void convertedTo(Object charset) throws JMSException {
        readDescriptor();
        local.put(CHARSET, Charsets.name(charset));
        Integer ccsid = Charsets.ccsid(charset);
        if (showsDescriptor && ccsid != null) {
            local.put(WMQConstants.JMS_IBM_MQMD_CODEDCHARSETID, ccsid);
        }
    }

    private void readDescriptor() throws JMSException {
        if (unreadFrom == null) {
            return;
        }
        Map<String, Object> descriptor = Descriptor.read(qpid, unreadFrom);
        unreadFrom = null;
        for (Map.Entry<String, Object> property : Descriptor.providerProperties(descriptor).entrySet()) {
            if (!qpid.propertyExists(property.getKey())) {
                local.put(property.getKey(), property.getValue());
            }
        }
        if (showsDescriptor) {
            local.putAll(descriptor);
        }
    }

    @Override
    public Object getObjectProperty(String name) throws JMSException {
        if (name != null && (name.startsWith(Descriptor.PREFIX) || Descriptor.PROVIDER_PROPERTIES.containsKey(name))) {
            readDescriptor();
        }
        return local.containsKey(name) ? local.get(name) : qpid.getObjectProperty(name);
    }

    @Override
    public void setObjectProperty(String name, Object value) throws JMSException {
        if (name == null || !name.startsWith(Descriptor.PREFIX) && !SET_BY_PROVIDER.contains(name)) {
            qpid.setObjectProperty(name, value);
            local.remove(name);
            setBySend.remove(name);
        } else if (qpid.isReadOnly() || qpid.isReadOnlyProperties()) {
            throw new MessageNotWriteableException("the properties are read-only: call clearProperties first");
        } else {
            local.put(name, value instanceof byte[] ? ((byte[]) value).clone() : value);
        }
    }

    @Override public boolean propertyExists(String name) throws JMSException { return qpid.propertyExists(name) || names().contains(name); }
    @Override public Enumeration<?> getPropertyNames() throws JMSException { return Collections.enumeration(names()); }

    private Set<String> names() throws JMSException {
        readDescriptor();
        Set<String> names = new LinkedHashSet<>(local.keySet());
        Collections.list(qpid.getPropertyNames()).forEach(name -> names.add(name.toString()));
        return names;
    }

    @Override
    public void clearProperties() throws JMSException {
        if (isReceived && this instanceof BytesMessage) {
            bodyLabels = Map.of(ENCODING, bodyEncoding(), CHARSET, Objects.requireNonNullElse(getObjectProperty(CHARSET), Charsets.UTF_8));
        }
        qpid.clearProperties();
        local.clear();
        setBySend.clear();
        unreadFrom = null;
        isReceived = false;
    }

    @Override
    public void clearBody() throws JMSException {
        qpid.clearBody();
        bodyLabels = Map.of();
        isReceived = false;
    }

    private <T> T property(String name, Class<T> type) throws JMSException {
        return JmsMessagePropertySupport.convertPropertyTo(name, getObjectProperty(name), type);
    }

    @Override
    public String getStringProperty(String name) throws JMSException {
        Object value = getObjectProperty(name);
        if (value instanceof Integer && CHARSET.equals(name)) {
            return Charsets.name(value);
        }
        return value instanceof byte[] ? Ids.text((byte[]) value) : property(name, String.class);
    }

    @Override
    public int getIntProperty(String name) throws JMSException {
        Integer ccsid = CHARSET.equals(name) ? Charsets.ccsid(getObjectProperty(name)) : null;
        return ccsid != null ? ccsid : property(name, Integer.class);
    }

    @Override public boolean getBooleanProperty(String name) throws JMSException { return property(name, Boolean.class); }
    @Override public byte getByteProperty(String name) throws JMSException { return property(name, Byte.class); }
    @Override public short getShortProperty(String name) throws JMSException { return property(name, Short.class); }
    @Override public long getLongProperty(String name) throws JMSException { return property(name, Long.class); }
    @Override public float getFloatProperty(String name) throws JMSException { return property(name, Float.class); }
    @Override public double getDoubleProperty(String name) throws JMSException { return property(name, Double.class); }
    @Override public void setBooleanProperty(String name, boolean value) throws JMSException { setObjectProperty(name, value); }
    @Override public void setByteProperty(String name, byte value) throws JMSException { setObjectProperty(name, value); }
    @Override public void setShortProperty(String name, short value) throws JMSException { setObjectProperty(name, value); }
    @Override public void setIntProperty(String name, int value) throws JMSException { setObjectProperty(name, value); }
    @Override public void setLongProperty(String name, long value) throws JMSException { setObjectProperty(name, value); }
    @Override public void setFloatProperty(String name, float value) throws JMSException { setObjectProperty(name, value); }
    @Override public void setDoubleProperty(String name, double value) throws JMSException { setObjectProperty(name, value); }
    @Override public void setStringProperty(String name, String value) throws JMSException { setObjectProperty(name, value); }

    @Override public String getJMSMessageID() throws JMSException { return Ids.fromQpid(qpid.getJMSMessageID()); }
    @Override public void setJMSMessageID(String id) throws JMSException { qpid.setJMSMessageID(Ids.toQpid(id)); }
    @Override public String getJMSCorrelationID() throws JMSException { return Ids.fromQpid(qpid.getJMSCorrelationID()); }
    @Override public void setJMSCorrelationID(String id) throws JMSException { qpid.setJMSCorrelationID(Ids.correlationToQpid(id)); }
    @Override public void setJMSCorrelationIDAsBytes(byte[] id) throws JMSException { qpid.setJMSCorrelationIDAsBytes(id == null ? null : Ids.fitted(id)); }

    @Override
    public byte[] getJMSCorrelationIDAsBytes() throws JMSException {
        String id = qpid.getJMSCorrelationID();
        return id == null ? null : Ids.bytes(id);
    }

    @Override
    public Destination getJMSReplyTo() throws JMSException {
        if (replyTo == null) {
            replyTo = MQDestination.from(qpid.getJMSReplyTo());
            if (replyTo != null && repliesWithoutRfh2) {
                replyTo.setTargetClient(WMQConstants.WMQ_CLIENT_NONJMS_MQ);
            }
        }
        return replyTo;
    }

    @Override
    public void setJMSReplyTo(Destination value) throws JMSException {
        qpid.setJMSReplyTo(MQDestination.toQpid(value));
        replyTo = MQDestination.from(value);
    }

    @Override public Destination getJMSDestination() throws JMSException { return destination != null ? destination : MQDestination.from(qpid.getJMSDestination()); }

    @Override
    public void setJMSDestination(Destination value) throws JMSException {
        qpid.setJMSDestination(MQDestination.toQpid(value));
        destination = MQDestination.from(value);
    }

    @Override public long getJMSTimestamp() throws JMSException { return qpid.getJMSTimestamp(); }
    @Override public void setJMSTimestamp(long value) throws JMSException { qpid.setJMSTimestamp(value); }
    @Override public int getJMSDeliveryMode() throws JMSException { return qpid.getJMSDeliveryMode(); }
    @Override public void setJMSDeliveryMode(int value) throws JMSException { qpid.setJMSDeliveryMode(value); }
    @Override public boolean getJMSRedelivered() throws JMSException { return qpid.getJMSRedelivered(); }
    @Override public void setJMSRedelivered(boolean value) throws JMSException { qpid.setJMSRedelivered(value); }
    @Override public String getJMSType() throws JMSException { return qpid.getJMSType(); }
    @Override public void setJMSType(String value) throws JMSException { qpid.setJMSType(value); }
    @Override public long getJMSExpiration() throws JMSException { return qpid.getJMSExpiration(); }
    @Override public void setJMSExpiration(long value) throws JMSException { qpid.setJMSExpiration(value); }
    @Override public long getJMSDeliveryTime() throws JMSException { return qpid.getJMSDeliveryTime(); }
    @Override public void setJMSDeliveryTime(long value) throws JMSException { qpid.setJMSDeliveryTime(value); }
    @Override public int getJMSPriority() throws JMSException { return qpid.getJMSPriority(); }
    @Override public void setJMSPriority(int value) throws JMSException { qpid.setJMSPriority(value); }
    @Override public void acknowledge() throws JMSException { Failures.run(Failures.Action.OTHER, qpid::acknowledge); }
    @Override public <T> T getBody(Class<T> type) throws JMSException { return qpid.getBody(type); }

    @Override
    @SuppressWarnings("rawtypes") // The interface declares the raw type.
    public boolean isBodyAssignableTo(Class type) throws JMSException { return qpid.isBodyAssignableTo(type); }

    @Override public String toString() { return getClass().getSimpleName() + "[" + Ids.fromQpid(qpid.getFacade().getMessageId()) + "]"; }
}
