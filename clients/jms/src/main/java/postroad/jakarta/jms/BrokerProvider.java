package postroad.jakarta.jms;

import com.ibm.mq.MQException;
import com.ibm.mq.constants.CMQC;
import java.net.InetSocketAddress;
import java.net.URI;
import java.util.HashMap;
import org.apache.qpid.jms.message.JmsOutboundMessageDispatch;
import org.apache.qpid.jms.meta.JmsConnectionInfo;
import org.apache.qpid.jms.meta.JmsConsumerId;
import org.apache.qpid.jms.meta.JmsConsumerInfo;
import org.apache.qpid.jms.meta.JmsProducerInfo;
import org.apache.qpid.jms.meta.JmsResource;
import org.apache.qpid.jms.provider.AsyncResult;
import org.apache.qpid.jms.provider.Provider;
import org.apache.qpid.jms.provider.ProviderException;
import org.apache.qpid.jms.provider.ProviderFactory;
import org.apache.qpid.jms.provider.ProviderFutureFactory;
import org.apache.qpid.jms.provider.WrappedAsyncResult;
import org.apache.qpid.jms.provider.amqp.AmqpAbstractResource;
import org.apache.qpid.jms.provider.amqp.AmqpProducer;
import org.apache.qpid.jms.provider.amqp.AmqpProvider;
import org.apache.qpid.jms.provider.amqp.AmqpSession;
import org.apache.qpid.jms.provider.exceptions.ProviderIOException;
import org.apache.qpid.jms.transports.TransportOptions;
import org.apache.qpid.jms.transports.netty.NettyTcpTransport;

/** One AMQP connection to one endpoint of a {@link Connector}. It chooses the transport, and checks the broker's name. */
public final class BrokerProvider extends AmqpProvider {
    /** Qpid's failover finds this class in `META-INF/services`, under the scheme of the URI. */
    public static final class Factory extends ProviderFactory {
        @Override public Provider createProvider(URI uri) { return createProvider(uri, ProviderFutureFactory.create(new HashMap<>())); }
        @Override public Provider createProvider(URI uri, ProviderFutureFactory futures) { return new BrokerProvider(uri, futures); }
        @Override public String getName() { return "Postroad"; }
    }

    /** The transport without TLS. Its URI has no host, because a URI cannot hold every host name. */
    private static final class PlainTransport extends NettyTcpTransport {
        private Endpoint endpoint;

        PlainTransport(URI uri) { super(uri, new TransportOptions(), false); }

        @Override protected String getRemoteHost() { return endpoint.host; }
        @Override protected int getRemotePort() { return endpoint.port; }
    }

    private BrokerConnection connection;
    private Endpoint endpoint;

    BrokerProvider(URI uri, ProviderFutureFactory futures) {
        super(uri, uri.getHost().equals("tls") ? new TlsTransport(uri) : new PlainTransport(uri), futures);
    }

    /** The URI for Qpid JMS. Its host names the transport, and its port is the position of the endpoint. */
    static URI uri(Connector connector, Endpoint endpoint) {
        return URI.create("postroad://" + (endpoint.cipher.isEmpty() ? "tcp:" : "tls:") + connector.endpoints.indexOf(endpoint));
    }

    @Override
    public void connect(JmsConnectionInfo info) throws ProviderException {
        connection = (BrokerConnection) info.getConnection();
        connection.checkReconnectTimeout();
        Connector connector = connection.connector;
        endpoint = connector.endpoints.get(getRemoteURI().getPort());
        setVhost(endpoint.host);
        setIdleTimeout(connector.timeoutMs);
        // Credentials must never give way to an anonymous login, and a password takes precedence over a client certificate.
        if (!connector.password.isEmpty()) {
            setSaslMechanisms(new String[] {"SCRAM-SHA-512", "SCRAM-SHA-256", "PLAIN"});
        } else if (!connector.user.isEmpty()) {
            setSaslMechanisms(new String[] {"EXTERNAL", "PLAIN"});
        }
        getTransport().getTransportOptions().setConnectTimeout(connector.timeoutMs);
        if (connector.localAddress != null) {
            bind(connector.localAddress);
        }
        if (getTransport() instanceof TlsTransport) {
            ((TlsTransport) getTransport()).configure(endpoint, connector.sockets);
        } else {
            ((PlainTransport) getTransport()).endpoint = endpoint;
        }
        super.connect(info);
    }

    private void bind(LocalAddress address) throws ProviderException {
        try {
            InetSocketAddress free = address.findFree();
            getTransport().getTransportOptions().setLocalAddress(free.getAddress().getHostAddress());
            getTransport().getTransportOptions().setLocalPort(free.getPort());
        } catch (MQException unavailable) {
            throw new ProviderIOException(unavailable.getMessage(), unavailable);
        }
    }

    @Override
    public void create(JmsResource resource, AsyncResult request) throws ProviderException {
        if (refusedAsStale(session(resource), request)) {
            return;
        } else if (!(resource instanceof JmsConnectionInfo)) {
            super.create(resource, request);
            return;
        }
        super.create(resource, new WrappedAsyncResult(request) {
            @Override
            public void onSuccess() {
                try {
                    connection.checkBroker(endpoint, getProtonConnection().getRemoteContainer());
                    request.onSuccess();
                } catch (ProviderException refused) {
                    request.onFailure(refused);
                }
            }
        });
    }

    @Override
    public void send(JmsOutboundMessageDispatch envelope, AsyncResult request) throws ProviderException {
        Object producer = envelope.getProducerId().getProviderHint();
        if (connection.transmitted.contains(envelope)) {
            // Qpid's failover repeats a send without a confirmation, although the broker may have stored the message.
            String text = "the connection was lost during the send, so the message may or may not have arrived";
            request.onFailure(new ProviderException(text, new MQException(CMQC.MQCC_FAILED, CMQC.MQRC_CALL_INTERRUPTED, text)));
        } else if (!refusedAsStale(producer, request)) {
            sendOnce(envelope, request, isTransacted(producer));
        }
    }

    /** A send in a transaction may be repeated, because the reconnection rolls back both copies. */
    private void sendOnce(JmsOutboundMessageDispatch envelope, AsyncResult request, boolean isTransacted) throws ProviderException {
        if (connection.reconnects() && !isTransacted) {
            connection.transmitted.add(envelope);
        }
        try {
            super.send(envelope, request);
        } catch (ProviderException notStarted) {
            connection.transmitted.remove(envelope);
            throw notStarted;
        }
    }

    private static boolean isTransacted(Object producer) {
        Object session = producer instanceof AmqpProducer ? ((AmqpProducer) producer).getParent() : null;
        return session instanceof AmqpSession && ((AmqpSession) session).getResourceInfo().isTransacted();
    }

    @Override
    public void pull(JmsConsumerId consumer, long timeout, AsyncResult request) throws ProviderException {
        if (!refusedAsStale(consumer.getProviderHint(), request)) {
            super.pull(consumer, timeout, request);
        }
    }

    /** Qpid's object for the session of a new producer or consumer, or null. */
    private static Object session(JmsResource resource) {
        if (resource instanceof JmsProducerInfo) {
            return ((JmsProducerInfo) resource).getParentId().getProviderHint();
        }
        return resource instanceof JmsConsumerInfo ? ((JmsConsumerInfo) resource).getParentId().getProviderHint() : null;
    }

    /**
     * Fails a request for a session or link of an earlier connection. After a reconnection, Qpid's failover repeats the
     * requests of those that were closed meanwhile, although it has not restored them, and they would wait forever.
     */
    private boolean refusedAsStale(Object target, AsyncResult request) {
        boolean isStale = target instanceof AmqpAbstractResource && ((AmqpAbstractResource<?, ?>) target).getParent().getProvider() != this;
        if (isStale) {
            String text = "the session, producer or consumer was closed while the connection was lost";
            request.onFailure(new ProviderException(text, new MQException(CMQC.MQCC_FAILED, CMQC.MQRC_HOBJ_ERROR, text)));
        }
        return isStale;
    }
}
