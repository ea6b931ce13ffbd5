package postroad.jakarta.jms;

import com.ibm.mq.constants.CMQC;
import com.ibm.msg.client.jakarta.wmq.WMQConstants;
import jakarta.jms.InvalidClientIDException;
import jakarta.jms.JMSException;
import jakarta.jms.JMSSecurityException;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.concurrent.ThreadLocalRandom;
import javax.net.ssl.SSLSocketFactory;

/** The validated settings of a connection factory at one moment, and the attempts to connect with them. */
public final class Connector {
    /** Seconds after which a silent broker counts as failed. */
    private static final String TIMEOUT_PROPERTY = "postroad.jms.timeoutSeconds";
    /** These two stand in for `DEFREADA` and `DEFPRESP`, which IBM's client reads from the definition of the queue. */
    private static final String READ_AHEAD_PROPERTY = "postroad.jms.readAheadAllowed";
    private static final String PUT_ASYNC_PROPERTY = "postroad.jms.putAsyncAllowed";

    final List<Endpoint> endpoints;
    /** The name that the broker must have, or null. */
    final String manager;
    final String application;
    final String user;
    final String password;
    final SSLSocketFactory sockets;
    final long reconnectTimeoutMs;
    final int timeoutMs;
    final boolean matchesTargetClient;
    final boolean hasCharacterWildcards;
    final boolean reportsAllFailures;
    /** Null if the system chooses. */
    final LocalAddress localAddress;
    final boolean allowsReadAhead;
    final boolean allowsPutAsync;
    private final int reconnect;
    private final String clientId;

    public Connector(PropertyStore factory, String user, String password) throws JMSException {
        Unsupported.checkProcess();
        Property.check(factory.explicit());
        String name = text(factory, WMQConstants.WMQ_QUEUE_MANAGER);
        manager = name.isEmpty() || name.startsWith("*") ? null : name;
        endpoints = endpoints(factory, name);
        sockets = sockets(factory, endpoints);
        application = text(factory, WMQConstants.WMQ_APPLICATIONNAME);
        this.user = Objects.toString(user, "").trim();
        this.password = Objects.toString(password, "");
        clientId = text(factory, WMQConstants.CLIENT_ID);
        reconnect = factory.getIntProperty(WMQConstants.WMQ_CLIENT_RECONNECT_OPTIONS);
        if (!Set.of(WMQConstants.WMQ_CLIENT_RECONNECT_AS_DEF, WMQConstants.WMQ_CLIENT_RECONNECT,
                WMQConstants.WMQ_CLIENT_RECONNECT_DISABLED, WMQConstants.WMQ_CLIENT_RECONNECT_Q_MGR).contains(reconnect)) {
            throw Failures.of(CMQC.MQRC_OPTIONS_ERROR, "invalid reconnect options " + reconnect + ": use one of WMQ_CLIENT_RECONNECT_*");
        }
        reconnectTimeoutMs = 1000L * factory.getIntProperty(WMQConstants.WMQ_CLIENT_RECONNECT_TIMEOUT);
        matchesTargetClient = factory.flag(WMQConstants.WMQ_TARGET_CLIENT_MATCHING);
        hasCharacterWildcards = factory.getIntProperty(WMQConstants.WMQ_WILDCARD_FORMAT) == WMQConstants.WMQ_WILDCARD_CHAR_ONLY;
        reportsAllFailures = factory.getIntProperty(WMQConstants.ASYNC_EXCEPTIONS) == WMQConstants.ASYNC_EXCEPTIONS_ALL;
        String local = text(factory, WMQConstants.WMQ_LOCAL_ADDRESS);
        localAddress = local.isEmpty() ? null : new LocalAddress(local);
        String seconds = System.getProperty(TIMEOUT_PROPERTY, "60");
        if (!seconds.matches("[1-9][0-9]{0,4}")) {
            throw Failures.of(CMQC.MQRC_ENVIRONMENT_ERROR, TIMEOUT_PROPERTY + " is '" + seconds + "': set it to a number from 1 to 99999");
        }
        timeoutMs = 1000 * Integer.parseInt(seconds);
        allowsReadAhead = systemFlag(READ_AHEAD_PROPERTY);
        allowsPutAsync = systemFlag(PUT_ASYNC_PROPERTY);
    }

    private static boolean systemFlag(String name) throws JMSException {
        String value = System.getProperty(name, "false");
        if (!value.equals("true") && !value.equals("false")) {
            throw Failures.of(CMQC.MQRC_ENVIRONMENT_ERROR, name + " is '" + value + "': set it to true or false");
        }
        return value.equals("true");
    }

    /** The factory's client id, or null. */
    public String clientId() { return clientId.isEmpty() ? null : clientId; }

    /** Connects to the first broker that accepts. `id` is the client id, or null. */
    public BrokerConnection connect(String id) throws JMSException {
        JMSException first = null;
        for (Endpoint endpoint : endpoints) {
            try {
                return BrokerConnection.open(this, endpoint, id);
            } catch (JMSException cause) {
                JMSException failure = Failures.translate(Failures.Action.CONNECT, cause);
                if (failure instanceof JMSSecurityException || failure instanceof InvalidClientIDException) {
                    throw failure;
                }
                endpoint.onFailure.run();
                // The response of a broker says more than an address without one.
                if (first == null || Failures.reasonOf(first) == CMQC.MQRC_HOST_NOT_AVAILABLE) {
                    if (first != null) {
                        failure.addSuppressed(first);
                    }
                    first = failure;
                } else {
                    first.addSuppressed(failure);
                }
            }
        }
        throw first;
    }

    /** The reconnect option for a connection that begins at this address. */
    int reconnect(Endpoint endpoint) {
        boolean isChannelsChoice = reconnect == WMQConstants.WMQ_CLIENT_RECONNECT_AS_DEF
                || endpoint.reconnect == WMQConstants.WMQ_CLIENT_RECONNECT_DISABLED;
        return isChannelsChoice ? endpoint.reconnect : reconnect;
    }

    private static List<Endpoint> endpoints(PropertyStore factory, String manager) throws JMSException {
        String table = text(factory, WMQConstants.WMQ_CCDTURL);
        String names = text(factory, WMQConstants.WMQ_CONNECTION_NAME_LIST);
        Map<String, Object> explicit = factory.explicit();
        boolean hasAddress = !table.isEmpty() || !names.isEmpty()
                || explicit.containsKey(WMQConstants.WMQ_HOST_NAME) || explicit.containsKey(WMQConstants.WMQ_PORT);
        int mode = factory.getIntProperty(WMQConstants.WMQ_CONNECTION_MODE);
        boolean isClient = explicit.containsKey(WMQConstants.WMQ_CONNECTION_MODE)
                ? mode == WMQConstants.WMQ_CM_CLIENT || mode == WMQConstants.WMQ_CM_BINDINGS_THEN_CLIENT
                : hasAddress;
        if (!isClient) {
            throw Failures.of(CMQC.MQRC_ENVIRONMENT_ERROR, "only client mode is supported, not bindings mode (transport type " + mode
                    + "): set WMQ_CM_CLIENT with a host and port, or ibm.mq.channel and ibm.mq.connName");
        }
        String suite = text(factory, WMQConstants.WMQ_SSL_CIPHER_SUITE);
        String cipher = suite.isEmpty() ? text(factory, WMQConstants.WMQ_SSL_CIPHER_SPEC) : suite;
        if (!table.isEmpty()) {
            return new ChannelTable(ChannelTable.read(table), manager, cipher).endpoints(ThreadLocalRandom.current());
        } else if (!names.isEmpty()) {
            return Endpoint.parseList(names, cipher);
        }
        int port = factory.getIntProperty(WMQConstants.WMQ_PORT);
        return List.of(new Endpoint(text(factory, WMQConstants.WMQ_HOST_NAME), port, cipher, WMQConstants.WMQ_CLIENT_RECONNECT_AS_DEF));
    }

    /** The application's socket factory, or null for the JVM's. */
    private static SSLSocketFactory sockets(PropertyStore factory, List<Endpoint> endpoints) throws JMSException {
        Object sockets = factory.value(WMQConstants.WMQ_SSL_SOCKET_FACTORY);
        if (sockets != null && !(sockets instanceof SSLSocketFactory)) {
            throw Failures.of(CMQC.MQRC_SSL_CONFIG_ERROR, "the socket factory is a " + sockets.getClass() + ": pass an SSLSocketFactory");
        }
        if (sockets != null && endpoints.stream().allMatch(endpoint -> endpoint.cipher.isEmpty())) {
            throw Failures.of(CMQC.MQRC_SSL_CONFIG_ERROR,
                    "there is an SSLSocketFactory, but no cipher suite enables TLS: set one, such as *TLS12ORHIGHER, or remove the factory");
        }
        return (SSLSocketFactory) sockets;
    }

    private static String text(PropertyStore factory, String name) { return Objects.toString(factory.text(name), "").trim(); }
}
