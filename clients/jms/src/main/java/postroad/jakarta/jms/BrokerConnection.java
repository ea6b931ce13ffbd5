package postroad.jakarta.jms;

import com.ibm.mq.MQException;
import com.ibm.mq.constants.CMQC;
import com.ibm.msg.client.jakarta.wmq.WMQConstants;
import jakarta.jms.JMSException;
import java.net.URI;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Set;
import java.util.UUID;
import java.util.WeakHashMap;
import java.util.concurrent.TimeUnit;
import org.apache.qpid.jms.JmsConnection;
import org.apache.qpid.jms.exceptions.JmsExceptionSupport;
import org.apache.qpid.jms.message.JmsInboundMessageDispatch;
import org.apache.qpid.jms.message.JmsOutboundMessageDispatch;
import org.apache.qpid.jms.meta.JmsConnectionId;
import org.apache.qpid.jms.meta.JmsConnectionInfo;
import org.apache.qpid.jms.provider.Provider;
import org.apache.qpid.jms.provider.ProviderException;
import org.apache.qpid.jms.provider.ProviderFutureFactory;
import org.apache.qpid.jms.provider.exceptions.ProviderIOException;
import org.apache.qpid.jms.provider.failover.FailoverProvider;

/** An open connection of Qpid JMS, with IBM MQ's rules for reconnection and for sends. */
public final class BrokerConnection extends JmsConnection {
    private static final long MAX_RECONNECT_DELAY_MS = 1000;
    /** Qpid JMS asks the connection whether a send waits for the broker, and here the destination decides. */
    private static final ThreadLocal<Boolean> SENDS_ASYNC = ThreadLocal.withInitial(() -> false);

    final Connector connector;
    /** The sends outside a transaction that may have reached a broker. The keys are weak, so an entry ends with its send. */
    final Set<JmsOutboundMessageDispatch> transmitted = Collections.synchronizedSet(Collections.newSetFromMap(new WeakHashMap<>()));
    private final Provider provider;
    private final Object startSignal = new Object();
    private volatile boolean wasStopped;
    private volatile String requiredBroker;
    private volatile String broker = "";
    /** The value of `System.nanoTime` when the connection was lost. Null while it is up. */
    private volatile Long lostAt;

    private BrokerConnection(Connector connector, JmsConnectionInfo info, Provider provider) throws JMSException {
        super(info, provider);
        this.connector = connector;
        this.provider = provider;
        requiredBroker = connector.manager;
    }

    /** Opens the connection at once, so that the application learns of a refusal in `createConnection`. */
    static BrokerConnection open(Connector connector, Endpoint endpoint, String clientId) throws JMSException {
        int reconnect = connector.reconnect(endpoint);
        boolean reconnects = reconnect == WMQConstants.WMQ_CLIENT_RECONNECT || reconnect == WMQConstants.WMQ_CLIENT_RECONNECT_Q_MGR;
        URI uri = BrokerProvider.uri(connector, endpoint);
        ProviderFutureFactory futures = ProviderFutureFactory.create(new HashMap<>());
        Provider provider = reconnects ? failover(uri, futures) : new BrokerProvider(uri, futures);
        JmsConnectionInfo info = info(connector, uri);
        BrokerConnection connection = new BrokerConnection(connector, info, provider);
        try {
            provider.connect(info);
            connection.sendOpen(clientId);
        } catch (ProviderException | JMSException | RuntimeException cause) {
            JMSException failure = JmsExceptionSupport.create(cause);
            try {
                connection.close();
            } catch (JMSException alsoFailed) {
                failure.addSuppressed(alsoFailed);
            }
            throw failure;
        }
        if (reconnect == WMQConstants.WMQ_CLIENT_RECONNECT_Q_MGR) {
            connection.requiredBroker = connection.broker;
        }
        if (reconnects) {
            connector.endpoints.forEach(other -> ((FailoverProvider) provider).add(BrokerProvider.uri(connector, other)));
        }
        return connection;
    }

    private static FailoverProvider failover(URI first, ProviderFutureFactory futures) {
        FailoverProvider failover = new FailoverProvider(List.of(first), new HashMap<>(), futures);
        failover.setStartupMaxReconnectAttempts(1);
        failover.setMaxReconnectDelay(MAX_RECONNECT_DELAY_MS);
        // An address from the broker would bypass the application's TLS settings.
        failover.setAmqpOpenServerListAction("IGNORE");
        return failover;
    }

    private static JmsConnectionInfo info(Connector connector, URI uri) {
        UUID id = UUID.randomUUID();
        JmsConnectionInfo info = new JmsConnectionInfo(new JmsConnectionId("ID:" + id));
        info.setConfiguredURI(uri);
        info.setClientId("jms-" + (connector.application.isEmpty() ? "" : connector.application + "-") + id, false);
        if (!connector.user.isEmpty() || !connector.password.isEmpty()) {
            // SASL PLAIN needs both. A token has no user, and the broker decides about a user without a password.
            info.setUsername(connector.user.isEmpty() ? "token" : connector.user);
            info.setPassword(connector.password.isEmpty() ? " " : connector.password);
        }
        info.setConnectTimeout(connector.timeoutMs);
        // As with IBM's client, an open connection does not keep the JVM alive.
        info.setUseDaemonThread(true);
        // The broker's selectors also have IBM MQ's extensions.
        info.setValidateSelector(false);
        return info;
    }

    private void sendOpen(String clientId) throws JMSException {
        if (clientId != null) {
            setClientID(clientId);
        } else {
            super.start();
            super.stop();
        }
    }

    /** The name of the broker, which is the queue manager's. */
    public String broker() { return broker; }

    /** Whether consumers read ahead where their destination does not say. */
    public boolean allowsReadAhead() { return connector.allowsReadAhead; }

    /** Whether the factory selects character wildcards for subscriptions. */
    public boolean hasCharacterWildcards() { return connector.hasCharacterWildcards; }

    /** Whether the `ExceptionListener` gets a failure that no call reports. */
    public boolean reports(JMSException failure) {
        return connector.reportsAllFailures || isFailed() || Failures.reasonOf(failure) == CMQC.MQRC_CONNECTION_BROKEN;
    }

    boolean reconnects() { return provider instanceof FailoverProvider; }

    /** Ends the reconnection when its time is over. The reconnecting thread calls this before each attempt. */
    void checkReconnectTimeout() throws ProviderException {
        Long since = lostAt;
        if (since != null && TimeUnit.NANOSECONDS.toMillis(System.nanoTime() - since) > connector.reconnectTimeoutMs) {
            ((FailoverProvider) provider).setMaxReconnectAttempts(0);
            throw refusal(CMQC.MQRC_RECONNECT_TIMED_OUT, "no broker of " + connector.endpoints + " accepted within the reconnect timeout");
        }
    }

    /** Accepts or refuses the broker that has responded at an address. */
    void checkBroker(Endpoint endpoint, String name) throws ProviderException {
        if (requiredBroker != null && !requiredBroker.equals(name)) {
            throw refusal(CMQC.MQRC_Q_MGR_NAME_ERROR, "the broker at " + endpoint + " is '" + name + "', not '" + requiredBroker + "'");
        }
        broker = name;
    }

    private static ProviderException refusal(int reason, String text) {
        return new ProviderIOException(text, new MQException(CMQC.MQCC_FAILED, reason, text));
    }

    @Override
    public void onConnectionInterrupted(URI uri) {
        if (lostAt == null) {
            lostAt = System.nanoTime();
        }
        super.onConnectionInterrupted(uri);
    }

    @Override
    public void onConnectionRestored(URI uri) {
        lostAt = null;
        super.onConnectionRestored(uri);
    }

    @Override
    public void onInboundMessage(JmsInboundMessageDispatch envelope) {
        // `recover` dispatches an envelope again.
        if (envelope.getMessage() != null && !(envelope.getMessage() instanceof Delivery)) {
            envelope.setMessage(new Delivery(envelope.getMessage(), this));
        }
        super.onInboundMessage(envelope);
    }

    /** Runs a send. With `mayBeAsync`, only a persistent message outside a transaction waits for the broker. */
    void runSend(boolean mayBeAsync, Failures.Task send) throws JMSException {
        SENDS_ASYNC.set(mayBeAsync);
        Failures.run(Failures.Action.SEND, send);
    }

    @Override public boolean isForceSyncSend() { return !SENDS_ASYNC.get(); }

    @Override
    public void start() throws JMSException {
        super.start();
        synchronized (startSignal) {
            wasStopped = false;
            startSignal.notifyAll();
        }
    }

    @Override
    public void stop() throws JMSException {
        boolean wasStarted = isStarted();
        super.stop();
        wasStopped |= wasStarted;
    }

    /** Whether the application has stopped the connection after a start. */
    public boolean wasStopped() { return wasStopped; }

    /** Waits until the connection is started, for at most `ms` milliseconds, which must be positive. */
    public void awaitStart(long ms) throws JMSException {
        synchronized (startSignal) {
            try {
                if (!isStarted()) {
                    startSignal.wait(ms);
                }
            } catch (InterruptedException interrupted) {
                Thread.currentThread().interrupt();
                throw JmsExceptionSupport.create(interrupted);
            }
        }
    }
}
