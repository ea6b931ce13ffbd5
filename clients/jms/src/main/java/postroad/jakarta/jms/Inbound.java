package postroad.jakarta.jms;

import com.ibm.jakarta.jms.JMSMessage;
import com.ibm.mq.constants.CMQC;
import com.ibm.mq.jakarta.jms.MQDestination;
import com.ibm.msg.client.jakarta.wmq.WMQConstants;
import jakarta.jms.BytesMessage;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.TextMessage;
import java.nio.charset.Charset;
import java.nio.charset.StandardCharsets;
import java.util.Arrays;
import org.apache.qpid.jms.message.JmsBytesMessage;
import org.apache.qpid.jms.message.facade.JmsMessageFacade;

/** Turns a message that Qpid JMS has received into the one that the application gets. */
public final class Inbound {
    private Inbound() {}

    public static Message convert(Message delivered, BrokerConnection connection, MQDestination source) throws JMSException {
        BaseMessage message = JMSMessage.wrap(delivered);
        message.received(connection, source);
        boolean converts = source.getReceiveConversion() == WMQConstants.WMQ_RECEIVE_CONVERSION_QMGR;
        boolean wantsBytes = source.getMessageBodyStyle() == WMQConstants.WMQ_MESSAGE_BODY_MQ;
        if (!converts && !wantsBytes) {
            return message;
        }
        boolean isBytes = message instanceof BytesMessage;
        String text = isBytes ? (converts ? textOfBytes(message) : null) : textOf(message);
        if (text == null) {
            return message;
        }
        Object encoding = message.bodyEncoding();
        Object charset = converts ? receiveCharset(source) : message.getObjectProperty(WMQConstants.JMS_IBM_CHARACTER_SET);
        Charset target = Charsets.ofBody(charset, encoding);
        if (target == null || !target.canEncode() || !target.newEncoder().canEncode(text)) {
            charset = Charsets.UTF_8;
            target = StandardCharsets.UTF_8;
        }
        if (isBytes || wantsBytes) {
            message = JMSMessage.wrap(withBytes(message, text.getBytes(target), connection));
            message.received(connection, source);
        }
        message.convertedTo(charset);
        return message;
    }

    private static Object receiveCharset(MQDestination source) throws JMSException {
        int ccsid = source.getReceiveCCSID();
        return ccsid == WMQConstants.WMQ_RECEIVE_CCSID_JVM_DEFAULT ? Charset.defaultCharset().name() : ccsid;
    }

    /** The text of a `TextMessage`, which is empty for a message without a body. Null for a message that stays as it is. */
    private static String textOf(BaseMessage message) {
        if (!(message instanceof TextMessage)) {
            return message.getClass() == JMSMessage.class ? "" : null;
        }
        try {
            String text = ((TextMessage) message).getText();
            return text == null ? "" : text;
        } catch (JMSException invalid) {
            // The message may be acknowledged already, so the application must get it. Its own `getText` throws this again.
            return null;
        }
    }

    /** The text of a `BytesMessage` in the format `MQSTR`. Null if it has another format, or is not valid in its character set. */
    private static String textOfBytes(BaseMessage message) throws JMSException {
        Charset charset = Charsets.ofBody(message.getObjectProperty(WMQConstants.JMS_IBM_CHARACTER_SET), message.bodyEncoding());
        String format = String.valueOf(message.getObjectProperty(WMQConstants.JMS_IBM_FORMAT));
        byte[] bytes = format.trim().equals(CMQC.MQFMT_STRING.trim()) ? message.getBody(byte[].class) : null;
        if (bytes == null || charset == null || !charset.canEncode()) {
            return null;
        }
        String text = new String(bytes, charset);
        return Arrays.equals(text.getBytes(charset), bytes) ? text : null;
    }

    /** A copy with another body. */
    private static JmsBytesMessage withBytes(BaseMessage original, byte[] body, BrokerConnection connection) throws JMSException {
        JmsBytesMessage copy = connection.getMessageFactory().createBytesMessage();
        copyHeaders(original.qpid.getFacade(), copy.getFacade());
        copy.getFacade().setProperty(WMQConstants.JMS_IBM_FORMAT, original.getObjectProperty(WMQConstants.JMS_IBM_FORMAT));
        copy.writeBytes(body);
        copy.setConnection(connection);
        copy.setAcknowledgeCallback(original.qpid.getAcknowledgeCallback());
        copy.reset();
        copy.onDispatch();
        return copy;
    }

    private static void copyHeaders(JmsMessageFacade from, JmsMessageFacade to) throws JMSException {
        to.setProviderMessageIdObject(from.getProviderMessageIdObject());
        to.setCorrelationId(from.getCorrelationId());
        to.setDestination(from.getDestination());
        to.setReplyTo(from.getReplyTo());
        to.setType(from.getType());
        to.setPersistent(from.isPersistent());
        to.setPriority(from.getPriority());
        to.setTimestamp(from.getTimestamp());
        to.setExpiration(from.getExpiration());
        to.setDeliveryTime(from.getDeliveryTime(), false);
        to.setDeliveryCount(from.getDeliveryCount());
        to.setGroupId(from.getGroupId());
        to.setGroupSequence(from.getGroupSequence());
        to.setUserIdBytes(from.getUserIdBytes());
        for (String name : from.getPropertyNames()) {
            to.setProperty(name, from.getProperty(name));
        }
        from.filterTracingAnnotations(to::setTracingAnnotation);
        to.removeTracingAnnotation("x-opt-jms-msg-type");
    }
}
