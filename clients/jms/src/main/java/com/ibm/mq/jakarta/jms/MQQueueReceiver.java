package com.ibm.mq.jakarta.jms;

import jakarta.jms.JMSException;
import jakarta.jms.Queue;
import jakarta.jms.QueueReceiver;
import org.apache.qpid.jms.JmsMessageConsumer;

/** The consumer of a queue. */
public class MQQueueReceiver extends MQMessageConsumer implements QueueReceiver {
    MQQueueReceiver(MQSession session, JmsMessageConsumer qpid, MQDestination source, String selector) { super(session, qpid, source, selector); }

    @Override public Queue getQueue() throws JMSException { return (Queue) source; }
}
