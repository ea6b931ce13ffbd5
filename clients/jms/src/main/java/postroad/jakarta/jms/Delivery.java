package postroad.jakarta.jms;

import com.ibm.mq.jakarta.jms.MQDestination;
import jakarta.jms.JMSException;
import jakarta.jms.MessageFormatException;
import org.apache.qpid.jms.JmsMessageConsumer;
import org.apache.qpid.jms.exceptions.JmsExceptionSupport;
import org.apache.qpid.jms.message.JmsMessage;

/**
 * A message in the buffer of a Qpid consumer. Applications get its copy, except in `receiveBody`, which asks it for the body.
 * Qpid JMS keeps the message only if that call throws a `MessageFormatException`, so conversion and all checks happen in it.
 */
public final class Delivery extends JmsMessage {
    /** The destination of the consumer whose `receiveBody` runs in this thread. */
    private static final ThreadLocal<MQDestination> SOURCE = new ThreadLocal<>();

    private final JmsMessage message;
    private final BrokerConnection receiver;

    Delivery(JmsMessage message, BrokerConnection receiver) {
        super(message.getFacade());
        this.message = message;
        this.receiver = receiver;
    }

    /** The body of the next message, or null if none arrives within `ms` milliseconds. */
    public static <T> T receiveBody(JmsMessageConsumer consumer, MQDestination source, Class<T> type, long ms) throws JMSException {
        SOURCE.set(source);
        try {
            return consumer.receiveBody(type, ms);
        } finally {
            SOURCE.remove();
        }
    }

    @Override
    public JmsMessage copy() throws JMSException {
        JmsMessage copy = message.copy();
        copy.setAcknowledgeCallback(getAcknowledgeCallback());
        copy.setReadOnlyBody(true);
        copy.setReadOnlyProperties(true);
        return copy;
    }

    @Override
    protected <T> T doGetBody(Class<T> type) throws JMSException {
        T body;
        try {
            body = Inbound.convert(copy(), receiver, SOURCE.get()).getBody(type);
        } catch (JMSException | RuntimeException unreadable) {
            throw JmsExceptionSupport.createMessageFormatException(unreadable);
        }
        if (body == null) {
            throw new MessageFormatException("the message has no body: use receive");
        }
        return body;
    }
}
