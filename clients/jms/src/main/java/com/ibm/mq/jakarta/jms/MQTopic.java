package com.ibm.mq.jakarta.jms;

import com.ibm.mq.constants.CMQC;
import com.ibm.msg.client.jakarta.wmq.WMQConstants;
import jakarta.jms.JMSException;
import jakarta.jms.Topic;
import java.util.Map;
import java.util.Objects;
import org.apache.qpid.jms.JmsDestination;
import org.apache.qpid.jms.JmsTopic;
import postroad.jakarta.jms.DestinationUri;
import postroad.jakarta.jms.Failures;

/** A topic string, or a filter with the wildcards `#` and `+`. */
public class MQTopic extends MQDestination implements Topic {
    private static final long serialVersionUID = 1;

    public MQTopic() { super(Map.of()); }

    /** Takes a topic string, or a URI such as `topic://prices/fruit?persistence=1`. */
    public MQTopic(String name) throws JMSException { super(DestinationUri.parseTopic(Objects.toString(name, ""))); }

    public String getBaseTopicName() { return text(DestinationUri.NAME); }
    public void setBaseTopicName(String name) { put(DestinationUri.NAME, name); }

    /** The URI, as in IBM MQ. `getBaseTopicName` has the topic string. */
    @Override public String getTopicName() { return toURI(); }
    @Override public String toURI() { return DestinationUri.topicUri(getBaseTopicName(), explicit()); }

    @Override
    JmsDestination address() throws JMSException {
        for (String option : DestinationUri.BROKER_OPTIONS) {
            if (value(option) != null) {
                throw Failures.of(CMQC.MQRC_OPTIONS_ERROR, "the option '" + option + "' is supported only for queues: remove it from '" + this + "'");
            }
        }
        return new JmsTopic(getBaseTopicName());
    }

    /** Refuses a subscription that means something else with character wildcards, for which `#` and `+` are ordinary characters. */
    void checkWildcards(boolean factoryHasCharacterWildcards) throws JMSException {
        boolean hasCharacterWildcards = factoryHasCharacterWildcards
                || getIntProperty(WMQConstants.WMQ_WILDCARD_FORMAT) == WMQConstants.WMQ_WILDCARD_CHAR_ONLY;
        if (hasCharacterWildcards && getBaseTopicName().chars().anyMatch(character -> "*?%#+".indexOf(character) >= 0)) {
            throw Failures.of(CMQC.MQRC_OPTIONS_ERROR, "character wildcards are not supported: remove wildcardFormat from the topic '"
                    + getBaseTopicName() + "' and from the connection factory, and use # and + for whole levels");
        }
    }
}
