package postroad.jakarta.jms;

import com.ibm.mq.constants.CMQC;
import com.ibm.msg.client.jakarta.wmq.WMQConstants;
import jakarta.jms.JMSException;
import java.util.ArrayList;
import java.util.List;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** The address of a broker, with the settings of its channel. */
final class Endpoint {
    static final int DEFAULT_PORT = 1414;
    private static final Pattern NAME = Pattern.compile("([^\\s()]+)\\s*(?:\\(\\s*([0-9]{1,5})\\s*\\))?");

    final String host;
    final int port;
    /** The cipher suite or cipher specification. Empty without TLS. */
    final String cipher;
    /** One of `WMQ_CLIENT_RECONNECT_*`. */
    final int reconnect;
    /** Runs when a new connection fails at this address. */
    Runnable onFailure = () -> {};

    Endpoint(String host, int port, String cipher, int reconnect) throws JMSException {
        if (!host.matches("[\\w.:%\\[\\]-]+") || port < 1 || port > 65535) {
            throw Failures.of(CMQC.MQRC_CHANNEL_CONFIG_ERROR, "invalid address '" + host + "(" + port + ")': expected HOST(PORT)");
        }
        this.host = host;
        this.port = port;
        this.cipher = cipher;
        this.reconnect = reconnect;
    }

    /** Parses a connection name list: `HOST(PORT),HOST(PORT)`. */
    static List<Endpoint> parseList(String names, String cipher) throws JMSException {
        List<Endpoint> endpoints = new ArrayList<>();
        for (String name : names.split(",", -1)) {
            Matcher parts = NAME.matcher(name.trim());
            if (!parts.matches()) {
                throw Failures.of(CMQC.MQRC_CHANNEL_CONFIG_ERROR, "invalid connection name '" + name + "': expected HOST(PORT)");
            }
            int port = parts.group(2) == null ? DEFAULT_PORT : Integer.parseInt(parts.group(2));
            endpoints.add(new Endpoint(parts.group(1), port, cipher, WMQConstants.WMQ_CLIENT_RECONNECT_AS_DEF));
        }
        return endpoints;
    }

    @Override public String toString() { return host + "(" + port + ")"; }
}
