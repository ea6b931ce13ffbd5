package postroad.jakarta.jms;

import com.ibm.mq.MQException;
import com.ibm.mq.constants.CMQC;
import jakarta.jms.JMSException;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.net.Socket;
import java.util.concurrent.ThreadLocalRandom;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** The interface and the ports from which connections are opened: `HOST`, `HOST(PORT)` or `HOST(LOW,HIGH)`, with an optional host. */
final class LocalAddress {
    private static final Pattern FORM = Pattern.compile("([\\w.:%-]*)\\s*(?:\\(\\s*([0-9]{1,5})\\s*(?:,\\s*([0-9]{1,5})\\s*)?\\))?");

    private final String text;
    private final String host;
    /** 0 lets the system choose. */
    private final int low;
    private final int high;

    LocalAddress(String text) throws JMSException {
        this.text = text;
        Matcher parts = FORM.matcher(text);
        if (!parts.matches()) {
            throw invalid();
        }
        host = parts.group(1);
        low = parts.group(2) == null ? 0 : Integer.parseInt(parts.group(2));
        high = parts.group(3) == null ? low : Integer.parseInt(parts.group(3));
        if (low > high || high > 65535) {
            throw invalid();
        }
    }

    private JMSException invalid() {
        return Failures.of(CMQC.MQRC_CHANNEL_CONFIG_ERROR, "invalid local address '" + text + "': expected HOST, HOST(PORT) or HOST(LOW,HIGH)");
    }

    /** An address that can be bound now. The search begins at a random port, so that concurrent connections rarely choose the same. */
    InetSocketAddress findFree() throws MQException {
        int count = high - low + 1;
        int start = ThreadLocalRandom.current().nextInt(count);
        IOException last = null;
        for (int i = 0; i < count; i++) {
            int port = low + (start + i) % count;
            InetSocketAddress address = host.isEmpty() ? new InetSocketAddress(port) : new InetSocketAddress(host, port);
            try (Socket probe = new Socket()) {
                probe.bind(address);
                return address;
            } catch (IOException unavailable) {
                last = unavailable;
            }
        }
        throw new MQException(CMQC.MQCC_FAILED, CMQC.MQRC_HOST_NOT_AVAILABLE,
                "cannot bind the local address '" + text + "' (" + last + "): name an interface of this host, and free ports");
    }
}
