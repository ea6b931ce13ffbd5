package postroad.jakarta.jms;

import com.ibm.mq.constants.CMQC;
import com.ibm.msg.client.jakarta.wmq.WMQConstants;
import jakarta.jms.JMSException;
import java.io.IOException;
import java.io.InputStream;
import java.net.URI;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.HashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Objects;
import java.util.Random;
import java.util.Set;

/** Reads a client channel definition table (CCDT) in JSON, and orders its channels by weight. */
final class ChannelTable {
    /**
     * For the affinity `preferred`: the order that this process has for a set of weighted channels, as positions in that set.
     * A changed table has another key, and so begins with a new order.
     */
    private static final Map<String, List<Integer>> PREFERRED = new HashMap<>();
    private static final int MAX_BYTES = 16 << 20;
    private static final Map<String, Integer> RECONNECT = Map.of(
            "", WMQConstants.WMQ_CLIENT_RECONNECT_AS_DEF,
            "no", WMQConstants.WMQ_CLIENT_RECONNECT_AS_DEF,
            "yes", WMQConstants.WMQ_CLIENT_RECONNECT,
            "qmgr", WMQConstants.WMQ_CLIENT_RECONNECT_Q_MGR,
            "queuemanager", WMQConstants.WMQ_CLIENT_RECONNECT_Q_MGR,
            "disabled", WMQConstants.WMQ_CLIENT_RECONNECT_DISABLED);

    private static final class Channel {
        String name;
        int weight;
        boolean hasAffinity;
        final List<Endpoint> endpoints = new ArrayList<>();

        @Override public String toString() { return name + " " + weight + " " + endpoints; }
    }

    private final List<Channel> channels = new ArrayList<>();

    /** Takes the channels of a queue manager, or of the group `*NAME`. `cipher` applies to channels that have none. */
    ChannelTable(String json, String manager, String cipher) throws JMSException {
        Object table;
        try {
            table = Json.parse(json.startsWith("\ufeff") ? json.substring(1) : json);
        } catch (IllegalArgumentException invalid) {
            String text = "the channel table is not valid JSON (" + invalid.getMessage() + "). Binary tables are not supported";
            throw Failures.of(CMQC.MQRC_CCDT_URL_ERROR, text, invalid);
        }
        String name = manager.startsWith("*") ? manager.substring(1) : manager;
        for (Object entry : items(member(table, "channel"))) {
            if (member(entry, "clientConnection") != null && text(entry, "clientConnection", "queueManager").equals(name)) {
                channels.add(channel(entry, cipher));
            }
        }
        if (channels.isEmpty()) {
            throw Failures.of(CMQC.MQRC_Q_MGR_NAME_ERROR, "the channel table has no channel for the queue manager '" + name + "'");
        }
        channels.sort(Comparator.comparing(channel -> channel.name));
    }

    /** The text of a table in a local file, or in a local jar. */
    static String read(String url) throws JMSException {
        if (!url.matches("(jar:)?file:(?!//(?!/|localhost/)).*|jar:nested:.*")) {
            throw Failures.of(CMQC.MQRC_CCDT_URL_ERROR, "the channel table '" + url + "' is not a local file: use a file: URL");
        }
        try (InputStream input = URI.create(url.replace(" ", "%20")).toURL().openStream()) {
            return new String(input.readNBytes(MAX_BYTES), StandardCharsets.UTF_8);
        } catch (IOException | IllegalArgumentException unreadable) {
            throw Failures.of(CMQC.MQRC_CCDT_URL_ERROR, "cannot read the channel table '" + url + "': " + unreadable, unreadable);
        }
    }

    /** The addresses in the order of the attempts: channels of weight 0 by name, then the others by a weighted draw (MQI-2). */
    List<Endpoint> endpoints(Random random) {
        List<Endpoint> order = new ArrayList<>();
        List<Channel> weighted = new ArrayList<>();
        for (Channel channel : channels) {
            if (channel.weight == 0) {
                order.addAll(channel.endpoints);
            } else {
                weighted.add(channel);
            }
        }
        boolean hasAffinity = !weighted.isEmpty() && weighted.stream().allMatch(channel -> channel.hasAffinity);
        List<Channel> drawn = hasAffinity ? preferred(weighted) : ChannelOrder.draw(weighted, channel -> channel.weight, random.nextLong());
        drawn.forEach(channel -> order.addAll(channel.endpoints));
        return order;
    }

    /** The order of this host, in which each channel that has failed at all its addresses has moved to the end. */
    private static List<Channel> preferred(List<Channel> weighted) {
        List<Channel> order = new ArrayList<>();
        synchronized (PREFERRED) {
            List<Integer> positions = PREFERRED.computeIfAbsent(weighted.toString(), key -> {
                List<Integer> first = new ArrayList<>();
                ChannelOrder.draw(weighted, channel -> channel.weight, ChannelOrder.HOST_SEED).forEach(channel -> first.add(weighted.indexOf(channel)));
                return first;
            });
            for (Integer position : positions) {
                Channel channel = weighted.get(position);
                channel.endpoints.get(channel.endpoints.size() - 1).onFailure = () -> moveToEnd(positions, position);
                order.add(channel);
            }
        }
        return order;
    }

    private static void moveToEnd(List<Integer> positions, Integer position) {
        synchronized (PREFERRED) {
            positions.remove(position);
            positions.add(position);
        }
    }

    private static Channel channel(Object entry, String defaultCipher) throws JMSException {
        Channel channel = new Channel();
        channel.name = text(entry, "name");
        refuseUnsupported(entry, channel.name);
        channel.weight = integer(entry, member(entry, "connectionManagement", "clientWeight"), 0, 99, "clientWeight");
        String affinity = text(entry, "connectionManagement", "affinity").toLowerCase(Locale.ROOT);
        require(Set.of("", "preferred", "none").contains(affinity), entry, "affinity");
        channel.hasAffinity = !affinity.equals("none");
        Integer reconnect = RECONNECT.get(text(entry, "connectionManagement", "defaultReconnect").toLowerCase(Locale.ROOT));
        require(reconnect != null, entry, "defaultReconnect");
        String cipher = text(entry, "transmissionSecurity", "cipherSpecification");
        for (Object address : items(member(entry, "clientConnection", "connection"))) {
            int port = integer(entry, member(address, "port"), Endpoint.DEFAULT_PORT, 65535, "port");
            channel.endpoints.add(new Endpoint(text(address, "host"), port, cipher.isEmpty() ? defaultCipher : cipher, reconnect));
        }
        require(!channel.endpoints.isEmpty(), entry, "connection");
        return channel;
    }

    private static void refuseUnsupported(Object entry, String name) throws JMSException {
        if (hasContent(member(entry, "exits"))) {
            throw Failures.of(CMQC.MQRC_CLIENT_EXIT_LOAD_ERROR, "channel exits are not supported: remove them from '" + name + "'");
        }
        Object security = member(entry, "transmissionSecurity");
        require(security == null || security instanceof Map, entry, "transmissionSecurity");
        for (Object key : security == null ? Set.of() : ((Map<?, ?>) security).keySet()) {
            if (!key.equals("cipherSpecification") && hasContent(member(security, key.toString()))) {
                int reason = key.equals("certificatePeerName") ? CMQC.MQRC_SSL_PEER_NAME_ERROR : CMQC.MQRC_SSL_CONFIG_ERROR;
                throw Failures.of(reason, key + " is not supported: remove it from the channel '" + name + "'");
            }
        }
    }

    private static boolean hasContent(Object value) {
        if (value instanceof Map) {
            return ((Map<?, ?>) value).values().stream().anyMatch(ChannelTable::hasContent);
        }
        return value instanceof List ? items(value).stream().anyMatch(ChannelTable::hasContent) : !text(value).isEmpty();
    }

    private static int integer(Object entry, Object value, int fallback, int max, String name) throws JMSException {
        if (value == null) {
            return fallback;
        }
        boolean isDigits = value instanceof String && ((String) value).matches("[0-9]{1,9}");
        double number = value instanceof Double || isDigits ? Double.parseDouble(value.toString()) : -1;
        require(number >= 0 && number <= max && number == (int) number, entry, name);
        return (int) number;
    }

    private static void require(boolean holds, Object entry, String name) throws JMSException {
        if (!holds) {
            throw Failures.of(CMQC.MQRC_CHANNEL_CONFIG_ERROR, "the channel '" + text(entry, "name") + "' has no valid " + name);
        }
    }

    private static Object member(Object object, String... path) {
        Object value = object;
        for (String name : path) {
            value = value instanceof Map ? ((Map<?, ?>) value).get(name) : null;
        }
        return value;
    }

    private static String text(Object object, String... path) { return Objects.toString(member(object, path), "").trim(); }

    private static List<?> items(Object value) { return value instanceof List ? (List<?>) value : List.of(); }
}
