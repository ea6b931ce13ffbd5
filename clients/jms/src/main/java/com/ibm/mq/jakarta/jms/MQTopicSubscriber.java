package com.ibm.mq.jakarta.jms;

import jakarta.jms.JMSException;
import jakarta.jms.Topic;
import jakarta.jms.TopicSubscriber;
import org.apache.qpid.jms.JmsMessageConsumer;

/** The consumer of a topic. */
public class MQTopicSubscriber extends MQMessageConsumer implements TopicSubscriber {
    MQTopicSubscriber(MQSession session, JmsMessageConsumer qpid, MQDestination source, String selector) { super(session, qpid, source, selector); }

    @Override public Topic getTopic() throws JMSException { return (Topic) source; }
    @Override public boolean getNoLocal() throws JMSException { return qpid instanceof TopicSubscriber && ((TopicSubscriber) qpid).getNoLocal(); }
}
