package com.ibm.mq.jakarta.jms;

import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.MessageConsumer;
import jakarta.jms.MessageListener;
import java.util.Objects;
import java.util.concurrent.TimeUnit;
import org.apache.qpid.jms.JmsMessageConsumer;
import postroad.jakarta.jms.BrokerConnection;
import postroad.jakarta.jms.Delivery;
import postroad.jakarta.jms.Failures;
import postroad.jakarta.jms.Inbound;

/** A consumer. It waits in short intervals, because nothing interrupts a consumer of Qpid JMS that has no prefetch. */
public class MQMessageConsumer implements MessageConsumer {
    private static final long INTERVAL_MS = 500;

    /** A receive that waits for at most `ms` milliseconds, and not at all for 0. */
    private interface Attempt<T> { T receive(long ms) throws JMSException; }

    final JmsMessageConsumer qpid;
    final MQDestination source;
    private final String selector;
    private final BrokerConnection connection;
    private volatile MessageListener listener;

    MQMessageConsumer(MQSession session, JmsMessageConsumer qpid, MQDestination source, String selector) {
        this.qpid = qpid;
        this.source = source;
        this.selector = selector;
        connection = session.connection();
    }

    @Override public Message receive() throws JMSException { return receive(0); }
    @Override public Message receiveNoWait() throws JMSException { return receive(-1); }

    @Override
    public Message receive(long timeout) throws JMSException {
        Message message = await(timeout, ms -> ms == 0 ? qpid.receiveNoWait() : qpid.receive(ms));
        return message == null ? null : Inbound.convert(message, connection, source);
    }

    <T> T receiveBody(Class<T> type, long timeout) throws JMSException {
        Objects.requireNonNull(type, "the type of the body is null");
        return await(timeout, ms -> Delivery.receiveBody(qpid, source, type, ms));
    }

    /** Waits forever for a timeout of 0, and not at all for a negative one. A stop of the connection ends a limited wait. */
    private <T> T await(long timeout, Attempt<T> attempt) throws JMSException {
        if (timeout < 0) {
            return Failures.call(Failures.Action.RECEIVE, () -> attempt.receive(0));
        }
        Failures.run(Failures.Action.RECEIVE, qpid::getMessageSelector);
        long start = System.nanoTime();
        long left = timeout == 0 ? Long.MAX_VALUE : timeout;
        while (left > 0) {
            long interval = Math.min(left, INTERVAL_MS);
            connection.awaitStart(interval);
            T result;
            try {
                result = attempt.receive(connection.isStarted() ? interval : 0);
            } catch (JMSException failure) {
                if (isClosedByApplication()) {
                    return null;
                }
                throw Failures.translate(Failures.Action.RECEIVE, failure);
            }
            if (result != null || timeout != 0 && connection.wasStopped()) {
                return result;
            }
            left = timeout == 0 ? left : timeout - TimeUnit.NANOSECONDS.toMillis(System.nanoTime() - start);
        }
        return null;
    }

    /** Qpid JMS gives a cause if a failure has closed the consumer. */
    private boolean isClosedByApplication() {
        try {
            qpid.getMessageSelector();
            return false;
        } catch (JMSException closed) {
            return closed.getCause() == null;
        }
    }

    @Override
    public void setMessageListener(MessageListener value) throws JMSException {
        MessageListener adapter = message -> value.onMessage(Failures.callUnchecked(() -> Inbound.convert(message, connection, source)));
        Failures.run(Failures.Action.RECEIVE, () -> qpid.setMessageListener(value == null ? null : adapter));
        listener = value;
    }

    @Override public MessageListener getMessageListener() throws JMSException { return listener; }
    @Override public String getMessageSelector() throws JMSException { return Failures.call(Failures.Action.OTHER, qpid::getMessageSelector) == null ? null : selector; }
    @Override public void close() throws JMSException { Failures.run(Failures.Action.OTHER, qpid::close); }
}
