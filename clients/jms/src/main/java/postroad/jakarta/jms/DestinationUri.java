package postroad.jakarta.jms;

import com.ibm.mq.constants.CMQC;
import com.ibm.msg.client.jakarta.wmq.WMQConstants;
import jakarta.jms.JMSException;
import java.util.HashMap;
import java.util.Map;
import java.util.Set;
import java.util.StringJoiner;
import java.util.TreeMap;

/** The text forms of a destination: IBM MQ's URIs, and the broker's addresses. */
public final class DestinationUri {
    /** The property with the name of the queue or topic. Source: starter list. */
    public static final String NAME = "XMSC_DESTINATION_NAME";
    /** The options that only the broker has. Those of IBM MQ are applied by the library. */
    public static final Set<String> BROKER_OPTIONS = Set.of("report", "bind", "local", "literal");

    private DestinationUri() {}

    /** The properties of `NAME`, `NAME@BROKER` or `queue://BROKER/NAME`, each with optional `?KEY=VALUE&KEY=VALUE`. */
    public static Map<String, Object> parseQueue(String text) throws JMSException {
        Map<String, Object> properties = new HashMap<>();
        String name = takeOptions(text, properties);
        String manager = "";
        if (name.startsWith(WMQConstants.QUEUE_PREFIX)) {
            String path = name.substring(WMQConstants.QUEUE_PREFIX.length());
            int slash = path.indexOf('/');
            manager = path.substring(0, Math.max(slash, 0));
            name = path.substring(slash + 1);
        } else if (name.contains("@") && !properties.containsKey("literal")) {
            manager = name.substring(name.indexOf('@') + 1);
            name = name.substring(0, name.indexOf('@'));
        }
        properties.put(NAME, unescape(name));
        properties.put(WMQConstants.WMQ_QUEUE_MANAGER, unescape(manager));
        return properties;
    }

    /** The properties of `topic://STRING?KEY=VALUE`. Any other text is a topic string, in which `?` is an ordinary character. */
    public static Map<String, Object> parseTopic(String text) throws JMSException {
        Map<String, Object> properties = new HashMap<>();
        boolean isUri = text.startsWith(WMQConstants.TOPIC_PREFIX);
        String name = isUri ? unescape(takeOptions(text.substring(WMQConstants.TOPIC_PREFIX.length()), properties)) : text;
        properties.put(NAME, name);
        return properties;
    }

    public static String queueUri(String manager, String name, Map<String, Object> properties) {
        return WMQConstants.QUEUE_PREFIX + escape(manager).replace("/", "%2F") + "/" + escape(name) + options(properties);
    }

    public static String topicUri(String name, Map<String, Object> properties) {
        return WMQConstants.TOPIC_PREFIX + escape(name) + options(properties);
    }

    /** The broker's address of a queue. It keeps `targetClient`, for the replies to a message that has it as reply-to. */
    public static String queueAddress(String manager, String name, Map<String, Object> properties) {
        Map<String, Object> kept = new TreeMap<>(properties);
        kept.keySet().removeIf(key -> !BROKER_OPTIONS.contains(key) && !key.equals(WMQConstants.WMQ_TARGET_CLIENT));
        kept.entrySet().removeIf(option -> option.getKey().equals(WMQConstants.WMQ_TARGET_CLIENT) && !"1".equals(option.getValue().toString()));
        return manager.isEmpty() ? escape(name) + options(kept) : queueUri(manager, name, kept);
    }

    private static String takeOptions(String text, Map<String, Object> properties) throws JMSException {
        int mark = text.indexOf('?');
        if (mark < 0) {
            return text;
        }
        for (String option : text.substring(mark + 1).split("&")) {
            int equals = option.indexOf('=');
            if (equals > 0) {
                properties.put(option.substring(0, equals), option.substring(equals + 1));
            } else if (!option.isEmpty()) {
                throw Failures.of(CMQC.MQRC_OBJECT_NAME_ERROR, "invalid option '" + option + "' in '" + text + "': expected KEY=VALUE");
            }
        }
        return text.substring(0, mark);
    }

    private static String options(Map<String, Object> properties) {
        StringJoiner options = new StringJoiner("&", "?", "").setEmptyValue("");
        properties.forEach((key, value) -> {
            if (!key.equals(NAME) && !key.equals(WMQConstants.WMQ_QUEUE_MANAGER)) {
                options.add(key + "=" + value);
            }
        });
        return options.toString();
    }

    private static String escape(String name) { return name.replace("%", "%25").replace("?", "%3F"); }

    private static String unescape(String name) { return name.replace("%3F", "?").replace("%2F", "/").replace("%25", "%"); }
}
