package com.ibm.mq.jakarta.jms;

import com.ibm.jakarta.jms.JMSMessage;
import com.ibm.msg.client.jakarta.wmq.WMQConstants;
import jakarta.jms.BytesMessage;
import jakarta.jms.Destination;
import jakarta.jms.InvalidDestinationException;
import jakarta.jms.JMSException;
import jakarta.jms.MapMessage;
import jakarta.jms.Message;
import jakarta.jms.MessageConsumer;
import jakarta.jms.MessageListener;
import jakarta.jms.MessageProducer;
import jakarta.jms.ObjectMessage;
import jakarta.jms.Queue;
import jakarta.jms.QueueBrowser;
import jakarta.jms.Session;
import jakarta.jms.StreamMessage;
import jakarta.jms.TemporaryQueue;
import jakarta.jms.TemporaryTopic;
import jakarta.jms.TextMessage;
import jakarta.jms.Topic;
import jakarta.jms.TopicSubscriber;
import java.io.Serializable;
import org.apache.qpid.jms.JmsMessageConsumer;
import org.apache.qpid.jms.JmsSession;
import org.apache.qpid.jms.policy.JmsDefaultPrefetchPolicy;
import postroad.jakarta.jms.BrokerConnection;
import postroad.jakarta.jms.Failures;
import postroad.jakarta.jms.Ids;
import postroad.jakarta.jms.Sender;

/** A session whose destinations, messages and exceptions are those of this library. */
public class MQSession implements Session {
    private static final int READ_AHEAD = 1000;

    final JmsSession qpid;
    private final MQConnection connection;

    MQSession(MQConnection connection, JmsSession qpid) {
        this.connection = connection;
        this.qpid = qpid;
    }

    BrokerConnection connection() { return connection.qpid(); }

    @Override
    public MessageProducer createProducer(Destination destination) throws JMSException {
        Sender sender = sender(destination);
        if (destination == null) {
            return new MQMessageProducer(sender);
        }
        return destination instanceof Queue ? new MQQueueSender(sender) : new MQTopicPublisher(sender);
    }

    Sender sender(Destination destination) throws JMSException { return new Sender(qpid, MQDestination.from(destination)); }

    @Override public MessageConsumer createConsumer(Destination source) throws JMSException { return createConsumer(source, null); }
    @Override public MessageConsumer createConsumer(Destination source, String selector) throws JMSException { return createConsumer(source, selector, false); }

    @Override
    public MessageConsumer createConsumer(Destination source, String selector, boolean noLocal) throws JMSException {
        if (source instanceof Queue) {
            return consumer(source, selector, false, () -> qpid.createConsumer(MQDestination.toQpid(source), Ids.inSelector(selector)));
        }
        return consumer(source, selector, true, () -> qpid.createSubscriber(address((Topic) source), Ids.inSelector(selector), noLocal));
    }

    @Override public TopicSubscriber createDurableSubscriber(Topic topic, String name) throws JMSException { return createDurableSubscriber(topic, name, null, false); }
    @Override public MessageConsumer createDurableConsumer(Topic topic, String name) throws JMSException { return createDurableSubscriber(topic, name); }

    @Override
    public TopicSubscriber createDurableSubscriber(Topic topic, String name, String selector, boolean noLocal) throws JMSException {
        return (TopicSubscriber) consumer(topic, selector, true, () -> qpid.createDurableSubscriber(address(topic), name, Ids.inSelector(selector), noLocal));
    }

    @Override
    public MessageConsumer createDurableConsumer(Topic topic, String name, String selector, boolean noLocal) throws JMSException {
        return createDurableSubscriber(topic, name, selector, noLocal);
    }

    @Override public MessageConsumer createSharedConsumer(Topic topic, String name) throws JMSException { return createSharedConsumer(topic, name, null); }

    @Override
    public MessageConsumer createSharedConsumer(Topic topic, String name, String selector) throws JMSException {
        return consumer(topic, selector, false, () -> qpid.createSharedConsumer(address(topic), name, Ids.inSelector(selector)));
    }

    @Override public MessageConsumer createSharedDurableConsumer(Topic topic, String name) throws JMSException { return createSharedDurableConsumer(topic, name, null); }

    @Override
    public MessageConsumer createSharedDurableConsumer(Topic topic, String name, String selector) throws JMSException {
        return consumer(topic, selector, false, () -> qpid.createSharedDurableConsumer(address(topic), name, Ids.inSelector(selector)));
    }

    /** Consumers that compete take one message at a time, as in IBM MQ, unless the destination or the process allows read-ahead. */
    private MessageConsumer consumer(Destination source, String selector, boolean isExclusive, Failures.Call<MessageConsumer> create)
            throws JMSException {
        MQDestination own = required(source);
        if (own instanceof MQTopic) {
            ((MQTopic) own).checkWildcards(connection().hasCharacterWildcards());
        }
        int allowed = own.getIntProperty(WMQConstants.WMQ_READ_AHEAD_ALLOWED);
        boolean readsAhead = allowed == WMQConstants.WMQ_READ_AHEAD_ALLOWED_ENABLED
                || (isExclusive || connection().allowsReadAhead()) && allowed != WMQConstants.WMQ_READ_AHEAD_ALLOWED_DISABLED;
        ((JmsDefaultPrefetchPolicy) qpid.getPrefetchPolicy()).setAll(readsAhead ? READ_AHEAD : 0);
        JmsMessageConsumer consumer = (JmsMessageConsumer) Failures.call(receiving(selector), create);
        return own instanceof MQQueue ? new MQQueueReceiver(this, consumer, own, selector) : new MQTopicSubscriber(this, consumer, own, selector);
    }

    @Override public QueueBrowser createBrowser(Queue queue) throws JMSException { return createBrowser(queue, null); }

    @Override
    public QueueBrowser createBrowser(Queue queue, String selector) throws JMSException {
        MQDestination own = required(queue);
        QueueBrowser browser = Failures.call(receiving(selector), () -> qpid.createBrowser((Queue) MQDestination.toQpid(own), Ids.inSelector(selector)));
        return new MQQueueBrowser(this, browser, own, selector);
    }

    /** Makes the next consumer of Qpid JMS, which a browser creates for each enumeration, read ahead. */
    void readAhead() { ((JmsDefaultPrefetchPolicy) qpid.getPrefetchPolicy()).setAll(READ_AHEAD); }

    static Failures.Action receiving(String selector) { return selector == null || selector.isEmpty() ? Failures.Action.RECEIVE : Failures.Action.SELECT; }

    private static Topic address(Topic topic) throws JMSException { return (Topic) MQDestination.toQpid(topic); }

    private static MQDestination required(Destination source) throws JMSException {
        if (source == null) {
            throw new InvalidDestinationException("the destination is null");
        }
        return MQDestination.from(source);
    }

    @Override public Queue createQueue(String name) throws JMSException { return new MQQueue(name); }
    @Override public Topic createTopic(String name) throws JMSException { return new MQTopic(name); }
    @Override public TemporaryQueue createTemporaryQueue() throws JMSException { return (TemporaryQueue) MQDestination.from(call(qpid::createTemporaryQueue)); }
    @Override public TemporaryTopic createTemporaryTopic() throws JMSException { return (TemporaryTopic) MQDestination.from(call(qpid::createTemporaryTopic)); }

    @Override public Message createMessage() throws JMSException { return JMSMessage.wrap(call(qpid::createMessage)); }
    @Override public BytesMessage createBytesMessage() throws JMSException { return (BytesMessage) JMSMessage.wrap(call(qpid::createBytesMessage)); }
    @Override public MapMessage createMapMessage() throws JMSException { return (MapMessage) JMSMessage.wrap(call(qpid::createMapMessage)); }
    @Override public StreamMessage createStreamMessage() throws JMSException { return (StreamMessage) JMSMessage.wrap(call(qpid::createStreamMessage)); }
    @Override public ObjectMessage createObjectMessage() throws JMSException { return createObjectMessage(null); }
    @Override public TextMessage createTextMessage() throws JMSException { return createTextMessage(null); }
    @Override public TextMessage createTextMessage(String text) throws JMSException { return (TextMessage) JMSMessage.wrap(call(() -> qpid.createTextMessage(text))); }

    @Override
    public ObjectMessage createObjectMessage(Serializable object) throws JMSException {
        return (ObjectMessage) JMSMessage.wrap(call(() -> qpid.createObjectMessage(object)));
    }

    @Override public boolean getTransacted() throws JMSException { return call(qpid::getTransacted); }
    @Override public int getAcknowledgeMode() throws JMSException { return call(qpid::getAcknowledgeMode); }
    @Override public void commit() throws JMSException { Failures.run(Failures.Action.COMMIT, qpid::commit); }
    @Override public void rollback() throws JMSException { Failures.run(Failures.Action.OTHER, qpid::rollback); }
    @Override public void recover() throws JMSException { Failures.run(Failures.Action.OTHER, qpid::recover); }
    @Override public void unsubscribe(String name) throws JMSException { Failures.run(Failures.Action.OTHER, () -> qpid.unsubscribe(name)); }
    @Override public void close() throws JMSException { Failures.run(Failures.Action.OTHER, qpid::close); }

    /** Connection pools pass null to reset a session. */
    @Override
    public void setMessageListener(MessageListener listener) throws JMSException {
        if (listener != null) {
            throw Failures.noServerSessions();
        }
    }

    @Override public MessageListener getMessageListener() throws JMSException { return null; }
    @Override public void run() { throw Failures.unchecked(Failures.noServerSessions()); }

    private static <T> T call(Failures.Call<T> call) throws JMSException { return Failures.call(Failures.Action.OTHER, call); }
}
