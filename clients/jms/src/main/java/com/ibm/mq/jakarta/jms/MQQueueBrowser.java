package com.ibm.mq.jakarta.jms;

import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.Queue;
import jakarta.jms.QueueBrowser;
import java.util.Enumeration;
import java.util.NoSuchElementException;
import postroad.jakarta.jms.Failures;
import postroad.jakarta.jms.Inbound;

/** Reads the messages of a queue without consuming them. */
public class MQQueueBrowser implements QueueBrowser {
    private final MQSession session;
    private final QueueBrowser qpid;
    private final MQDestination source;
    private final String selector;

    MQQueueBrowser(MQSession session, QueueBrowser qpid, MQDestination source, String selector) {
        this.session = session;
        this.qpid = qpid;
        this.source = source;
        this.selector = selector;
    }

    @Override
    public Enumeration<?> getEnumeration() throws JMSException {
        session.readAhead();
        Enumeration<?> messages = Failures.call(MQSession.receiving(qpid.getMessageSelector()), qpid::getEnumeration);
        return new Enumeration<Message>() {
            @Override public boolean hasMoreElements() { return messages.hasMoreElements(); }

            @Override
            public Message nextElement() {
                Message message = (Message) messages.nextElement();
                if (message == null) {
                    throw new NoSuchElementException();
                }
                return Failures.callUnchecked(() -> Inbound.convert(message, session.connection(), source));
            }
        };
    }

    @Override public Queue getQueue() throws JMSException { return (Queue) source; }
    @Override public String getMessageSelector() throws JMSException { return qpid.getMessageSelector() == null ? null : selector; }
    @Override public void close() throws JMSException { Failures.run(Failures.Action.OTHER, qpid::close); }
}
