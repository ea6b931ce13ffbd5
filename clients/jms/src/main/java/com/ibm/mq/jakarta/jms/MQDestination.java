package com.ibm.mq.jakarta.jms;

import com.ibm.mq.constants.CMQC;
import com.ibm.msg.client.jakarta.wmq.WMQConstants;
import jakarta.jms.Destination;
import jakarta.jms.InvalidDestinationException;
import jakarta.jms.JMSException;
import jakarta.jms.Queue;
import jakarta.jms.Topic;
import java.util.Map;
import org.apache.qpid.jms.JmsDestination;
import org.apache.qpid.jms.JmsTemporaryQueue;
import org.apache.qpid.jms.JmsTemporaryTopic;
import postroad.jakarta.jms.DestinationUri;
import postroad.jakarta.jms.Failures;
import postroad.jakarta.jms.Property;
import postroad.jakarta.jms.PropertyStore;

/** A queue or topic, with the properties that apply to its producers and consumers. */
public abstract class MQDestination extends PropertyStore implements Destination {
    private static final long serialVersionUID = 1;
    private static final Map<String, Object> DEFAULTS = Map.ofEntries(
            Map.entry(DestinationUri.NAME, ""),
            Map.entry(WMQConstants.WMQ_QUEUE_MANAGER, ""),
            Map.entry(WMQConstants.WMQ_CCSID, 1208),
            Map.entry(WMQConstants.WMQ_ENCODING, WMQConstants.WMQ_ENCODING_NATIVE),
            Map.entry(WMQConstants.WMQ_EXPIRY, WMQConstants.WMQ_EXP_APP),
            Map.entry(WMQConstants.WMQ_MESSAGE_BODY, WMQConstants.WMQ_MESSAGE_BODY_UNSPECIFIED),
            Map.entry(WMQConstants.WMQ_PERSISTENCE, WMQConstants.WMQ_PER_APP),
            Map.entry(WMQConstants.WMQ_PRIORITY, WMQConstants.WMQ_PRI_APP),
            Map.entry(WMQConstants.WMQ_RECEIVE_CCSID, 1208),
            Map.entry(WMQConstants.WMQ_RECEIVE_CONVERSION, WMQConstants.WMQ_RECEIVE_CONVERSION_CLIENT_MSG),
            Map.entry(WMQConstants.WMQ_PUT_ASYNC_ALLOWED, WMQConstants.WMQ_PUT_ASYNC_ALLOWED_AS_DEST),
            Map.entry(WMQConstants.WMQ_READ_AHEAD_ALLOWED, WMQConstants.WMQ_READ_AHEAD_ALLOWED_AS_DEST));

    MQDestination(Map<String, Object> properties) { super(properties); }

    /** For the library: the destination behind one of Qpid JMS or of another provider. Null stays null. */
    public static MQDestination from(Destination destination) throws JMSException {
        if (destination == null || destination instanceof MQDestination) {
            return (MQDestination) destination;
        } else if (destination instanceof JmsTemporaryQueue) {
            return new MQTemporaryQueue((JmsTemporaryQueue) destination);
        } else if (destination instanceof JmsTemporaryTopic) {
            return new MQTemporaryTopic((JmsTemporaryTopic) destination);
        } else if (destination instanceof Queue) {
            return new MQQueue(((Queue) destination).getQueueName());
        } else if (destination instanceof Topic) {
            return new MQTopic(((Topic) destination).getTopicName());
        }
        throw new InvalidDestinationException(destination + " is neither a queue nor a topic");
    }

    /** For the library: the destination for Qpid JMS. Null stays null. */
    public static JmsDestination toQpid(Destination destination) throws JMSException {
        MQDestination own = from(destination);
        if (own == null) {
            return null;
        }
        Property.check(own.explicit());
        if (own.text(DestinationUri.NAME).isEmpty()) {
            throw Failures.of(CMQC.MQRC_OBJECT_NAME_ERROR, "the destination '" + own + "' has no name");
        }
        return own.address();
    }

    abstract JmsDestination address() throws JMSException;

    /** The destination as `queue://` or `topic://` URI, with its properties. */
    public abstract String toURI();

    @Override protected Map<String, Object> defaults() { return DEFAULTS; }
    @Override public String toString() { return toURI(); }
    @Override public boolean equals(Object other) { return other instanceof MQDestination && identity().equals(((MQDestination) other).identity()); }
    @Override public int hashCode() { return identity().hashCode(); }

    private String identity() { return toURI().split("\\?", 2)[0]; }

    /** JMS and IBM MQ have different names for two properties. */
    private String synonymUnlessSet(String name, String synonym) {
        return value(synonym) == null || explicit().containsKey(name) ? name : synonym;
    }

    public void setCCSID(int value) throws JMSException { put(WMQConstants.WMQ_CCSID, value); }
    public int getCCSID() throws JMSException { return number(WMQConstants.WMQ_CCSID); }
    public void setEncoding(int value) throws JMSException { put(WMQConstants.WMQ_ENCODING, value); }
    public int getEncoding() throws JMSException { return number(WMQConstants.WMQ_ENCODING); }
    public void setExpiry(long value) throws JMSException { put(WMQConstants.WMQ_EXPIRY, value); }
    public long getExpiry() throws JMSException { return getLongProperty(synonymUnlessSet(WMQConstants.WMQ_EXPIRY, WMQConstants.TIME_TO_LIVE)); }
    public void setFailIfQuiesce(int value) throws JMSException { put(WMQConstants.WMQ_FAIL_IF_QUIESCE, value); }
    public int getFailIfQuiesce() throws JMSException { return number(WMQConstants.WMQ_FAIL_IF_QUIESCE); }
    public void setMessageBodyStyle(int value) throws JMSException { put(WMQConstants.WMQ_MESSAGE_BODY, value); }
    public int getMessageBodyStyle() throws JMSException { return number(WMQConstants.WMQ_MESSAGE_BODY); }
    public void setMQMDMessageContext(int value) throws JMSException { put(WMQConstants.WMQ_MQMD_MESSAGE_CONTEXT, value); }
    public int getMQMDMessageContext() throws JMSException { return number(WMQConstants.WMQ_MQMD_MESSAGE_CONTEXT); }
    public void setMQMDReadEnabled(boolean value) throws JMSException { put(WMQConstants.WMQ_MQMD_READ_ENABLED, value); }
    public boolean getMQMDReadEnabled() throws JMSException { return flag(WMQConstants.WMQ_MQMD_READ_ENABLED); }
    public void setMQMDWriteEnabled(boolean value) throws JMSException { put(WMQConstants.WMQ_MQMD_WRITE_ENABLED, value); }
    public boolean getMQMDWriteEnabled() throws JMSException { return flag(WMQConstants.WMQ_MQMD_WRITE_ENABLED); }
    public void setPersistence(int value) throws JMSException { put(WMQConstants.WMQ_PERSISTENCE, value); }
    public int getPersistence() throws JMSException { return number(synonymUnlessSet(WMQConstants.WMQ_PERSISTENCE, WMQConstants.DELIVERY_MODE)); }
    public void setPriority(int value) throws JMSException { put(WMQConstants.WMQ_PRIORITY, value); }
    public int getPriority() throws JMSException { return number(WMQConstants.WMQ_PRIORITY); }
    public void setPutAsyncAllowed(int value) throws JMSException { put(WMQConstants.WMQ_PUT_ASYNC_ALLOWED, value); }
    public int getPutAsyncAllowed() throws JMSException { return number(WMQConstants.WMQ_PUT_ASYNC_ALLOWED); }
    public void setReadAheadAllowed(int value) throws JMSException { put(WMQConstants.WMQ_READ_AHEAD_ALLOWED, value); }
    public int getReadAheadAllowed() throws JMSException { return number(WMQConstants.WMQ_READ_AHEAD_ALLOWED); }
    public void setReceiveCCSID(int value) throws JMSException { put(WMQConstants.WMQ_RECEIVE_CCSID, value); }
    public int getReceiveCCSID() throws JMSException { return number(WMQConstants.WMQ_RECEIVE_CCSID); }
    public void setReceiveConversion(int value) throws JMSException { put(WMQConstants.WMQ_RECEIVE_CONVERSION, value); }
    public int getReceiveConversion() throws JMSException { return number(WMQConstants.WMQ_RECEIVE_CONVERSION); }
    public void setTargetClient(int value) throws JMSException { put(WMQConstants.WMQ_TARGET_CLIENT, value); }
    public int getTargetClient() throws JMSException { return number(WMQConstants.WMQ_TARGET_CLIENT); }
    public void setAlternateUserId(String value) throws JMSException { put(WMQConstants.WMQ_ALTERNATE_USER_ID, value); }
    public String getAlternateUserId() throws JMSException { return text(WMQConstants.WMQ_ALTERNATE_USER_ID); }
}
