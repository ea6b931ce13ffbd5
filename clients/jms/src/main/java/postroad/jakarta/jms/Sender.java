package postroad.jakarta.jms;

import com.ibm.jakarta.jms.JMSMessage;
import com.ibm.mq.jakarta.jms.MQDestination;
import com.ibm.msg.client.jakarta.wmq.WMQConstants;
import jakarta.jms.CompletionListener;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.MessageFormatException;
import jakarta.jms.MessageProducer;
import java.lang.reflect.Modifier;
import org.apache.qpid.jms.JmsDestination;
import org.apache.qpid.jms.JmsSession;
import org.apache.qpid.jms.exceptions.JmsExceptionSupport;
import org.apache.qpid.jms.message.JmsMessage;
import org.apache.qpid.jms.message.JmsMessageTransformation;
import org.apache.qpid.jms.policy.JmsDefaultMessageIDPolicy;
import org.apache.qpid.proton.amqp.Binary;

/** Sends messages with the properties of their destination, and with binary message ids. */
public final class Sender {
    /** The delivery mode, priority and time to live (milliseconds) of one send. */
    public static final class Options {
        int mode;
        int priority;
        long ttl;

        public Options(int mode, int priority, long ttl) {
            this.mode = mode;
            this.priority = priority;
            this.ttl = ttl;
        }

        private void overrideWith(MQDestination destination) throws JMSException {
            int persistence = destination.getPersistence();
            mode = persistence == WMQConstants.WMQ_PER_NON || persistence == WMQConstants.WMQ_PER_PER ? persistence : mode;
            priority = destination.getPriority() >= 0 ? destination.getPriority() : priority;
            ttl = destination.getExpiry() >= 0 ? destination.getExpiry() : ttl;
        }
    }

    private final BrokerConnection connection;
    private final MQDestination destination;
    private final MessageProducer producer;
    /** The id of the message that is being sent. */
    private byte[] id;

    /** Without a destination, each send names one. */
    public Sender(JmsSession session, MQDestination destination) throws JMSException {
        this.destination = destination;
        connection = (BrokerConnection) session.getConnection();
        ((JmsDefaultMessageIDPolicy) session.getMessageIDPolicy()).setMessageIDBuilder((producerId, sequence) -> new Binary(id));
        producer = Failures.call(Failures.Action.SEND, () -> session.createProducer(MQDestination.toQpid(destination)));
    }

    public MessageProducer producer() { return producer; }
    public MQDestination destination() { return destination; }

    /** `to` is null for the producer's own destination, and `listener` is null for a send that has none. */
    public void send(MQDestination to, Message original, Options options, CompletionListener listener) throws JMSException {
        if (original == null) {
            throw new MessageFormatException("the message is null");
        } else if ((to == null) == (destination == null)) {
            throw new UnsupportedOperationException("either the producer or the send must name a destination, and not both");
        }
        MQDestination target = to == null ? destination : to;
        JmsDestination address = MQDestination.toQpid(to);
        BaseMessage message = original instanceof BaseMessage ? (BaseMessage) original : adopt(original);
        options.overrideWith(target);
        message.beforeSend(connection, target);
        byte[] chosenId = target.getMQMDWriteEnabled() ? Descriptor.write(message, target, options) : null;
        id = chosenId == null ? Ids.fresh() : chosenId;
        int allowed = target.getPutAsyncAllowed();
        boolean mayBeAsync = listener != null || allowed == WMQConstants.WMQ_PUT_ASYNC_ALLOWED_ENABLED
                || connection.connector.allowsPutAsync && allowed != WMQConstants.WMQ_PUT_ASYNC_ALLOWED_DISABLED;
        connection.runSend(mayBeAsync, () -> transmit(address, message.qpid, options, completion(listener, message, original)));
        if (target.getMQMDReadEnabled()) {
            message.local.putAll(Descriptor.read(message.qpid, connection.broker()));
        }
        if (listener == null) {
            copySendHeaders(message, original);
        }
    }

    private void transmit(JmsDestination address, JmsMessage message, Options options, CompletionListener listener) throws JMSException {
        if (address == null && listener == null) {
            producer.send(message, options.mode, options.priority, options.ttl);
        } else if (address == null) {
            producer.send(message, options.mode, options.priority, options.ttl, listener);
        } else if (listener == null) {
            producer.send(address, message, options.mode, options.priority, options.ttl);
        } else {
            producer.send(address, message, options.mode, options.priority, options.ttl, listener);
        }
    }

    private static CompletionListener completion(CompletionListener listener, BaseMessage message, Message original) {
        return listener == null ? null : new CompletionListener() {
            @Override
            public void onCompletion(Message sent) {
                try {
                    copySendHeaders(message, original);
                } catch (JMSException failure) {
                    listener.onException(original, failure);
                    return;
                }
                listener.onCompletion(original);
            }

            @Override
            public void onException(Message sent, Exception failure) {
                listener.onException(original, Failures.translate(Failures.Action.SEND, JmsExceptionSupport.create(failure)));
            }
        };
    }

    /** A copy of another provider's message. */
    private BaseMessage adopt(Message foreign) throws JMSException {
        BaseMessage copy = JMSMessage.wrap(JmsMessageTransformation.transformMessage(connection, foreign));
        copy.adopted();
        copy.setJMSCorrelationID(foreign.getJMSCorrelationID());
        copy.setJMSReplyTo(foreign.getJMSReplyTo());
        return copy;
    }

    /** Sets the headers that JMS requires a send to set on another provider's message. */
    private static void copySendHeaders(Message from, Message to) throws JMSException {
        if (from == to) {
            return;
        }
        to.setJMSMessageID(from.getJMSMessageID());
        to.setJMSDestination(from.getJMSDestination());
        to.setJMSDeliveryMode(from.getJMSDeliveryMode());
        to.setJMSPriority(from.getJMSPriority());
        to.setJMSTimestamp(from.getJMSTimestamp());
        to.setJMSExpiration(from.getJMSExpiration());
        if (hasDeliveryTime(to)) {
            to.setJMSDeliveryTime(from.getJMSDeliveryTime());
        }
    }

    /** A provider of JMS 1.1 does not implement the method. */
    private static boolean hasDeliveryTime(Message message) {
        try {
            return !Modifier.isAbstract(message.getClass().getMethod("setJMSDeliveryTime", long.class).getModifiers());
        } catch (NoSuchMethodException impossible) {
            throw new AssertionError("the interface declares the method", impossible);
        }
    }
}
