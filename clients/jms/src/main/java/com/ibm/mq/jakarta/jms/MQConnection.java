package com.ibm.mq.jakarta.jms;

import com.ibm.msg.client.jakarta.wmq.WMQConstants;
import jakarta.jms.Connection;
import jakarta.jms.ConnectionConsumer;
import jakarta.jms.ConnectionMetaData;
import jakarta.jms.Destination;
import jakarta.jms.ExceptionListener;
import jakarta.jms.InvalidClientIDException;
import jakarta.jms.JMSException;
import jakarta.jms.ServerSessionPool;
import jakarta.jms.Session;
import jakarta.jms.Topic;
import org.apache.qpid.jms.JmsSession;
import postroad.jakarta.jms.BrokerConnection;
import postroad.jakarta.jms.Connector;
import postroad.jakarta.jms.Failures;

/** A connection to a broker. */
public class MQConnection implements Connection {
    private final Connector connector;
    private volatile BrokerConnection qpid;
    private volatile String clientId;
    private volatile ExceptionListener listener;
    private volatile boolean isUsed;

    MQConnection(Connector connector) throws JMSException {
        this.connector = connector;
        clientId = connector.clientId();
        qpid = connect(clientId);
    }

    private BrokerConnection connect(String id) throws JMSException {
        BrokerConnection connection = connector.connect(id);
        connection.setExceptionListener(failure -> {
            ExceptionListener current = listener;
            JMSException translated = Failures.translate(Failures.Action.SEND, failure);
            if (current != null && connection.reports(translated)) {
                current.onException(translated);
            } else {
                System.getLogger(MQConnection.class.getName()).log(System.Logger.Level.WARNING, "failure that no ExceptionListener gets", translated);
            }
        });
        return connection;
    }

    /** AMQP sends the client id when it opens a connection, so this replaces the unused connection with a new one. */
    @Override
    public synchronized void setClientID(String id) throws JMSException {
        checkOpen();
        if (isUsed || clientId != null) {
            throw new jakarta.jms.IllegalStateException("the client id can only be set once, and before the connection is used");
        } else if (id == null || id.isEmpty()) {
            throw new InvalidClientIDException("the client id is empty");
        }
        BrokerConnection unused = qpid;
        qpid = connect(id);
        clientId = id;
        unused.close();
    }

    @Override
    public String getClientID() throws JMSException {
        checkOpen();
        return clientId;
    }

    @Override
    public Session createSession(boolean transacted, int mode) throws JMSException {
        isUsed = true;
        return wrap((JmsSession) Failures.call(Failures.Action.OTHER, () -> qpid.createSession(transacted, mode)));
    }

    @Override public Session createSession(int mode) throws JMSException { return createSession(mode == Session.SESSION_TRANSACTED, mode); }
    @Override public Session createSession() throws JMSException { return createSession(Session.AUTO_ACKNOWLEDGE); }

    MQSession wrap(JmsSession session) { return new MQSession(this, session); }

    @Override
    public void start() throws JMSException {
        isUsed = true;
        Failures.run(Failures.Action.OTHER, qpid::start);
    }

    @Override public void stop() throws JMSException { Failures.run(Failures.Action.OTHER, qpid::stop); }

    @Override public void close() throws JMSException { Failures.run(Failures.Action.OTHER, qpid::close); }

    @Override
    public void setExceptionListener(ExceptionListener value) throws JMSException {
        checkOpen();
        listener = value;
    }

    @Override public ExceptionListener getExceptionListener() throws JMSException { return listener; }
    @Override public ConnectionMetaData getMetaData() throws JMSException { return Failures.call(Failures.Action.OTHER, qpid::getMetaData); }

    /** Returns the broker's name for `WMQ_RESOLVED_QUEUE_MANAGER`, and null for any other name. */
    public String getStringProperty(String name) throws JMSException {
        return WMQConstants.WMQ_RESOLVED_QUEUE_MANAGER.equals(name) ? qpid.broker() : null;
    }

    /** Also throws if the connection has failed. */
    private void checkOpen() throws JMSException { Failures.run(Failures.Action.OTHER, qpid::getExceptionListener); }

    BrokerConnection qpid() { return qpid; }

    @Override
    public ConnectionConsumer createConnectionConsumer(Destination source, String selector, ServerSessionPool pool, int most) throws JMSException {
        throw Failures.noServerSessions();
    }

    @Override
    public ConnectionConsumer createDurableConnectionConsumer(Topic topic, String name, String selector, ServerSessionPool pool, int most)
            throws JMSException {
        throw Failures.noServerSessions();
    }

    @Override
    public ConnectionConsumer createSharedConnectionConsumer(Topic topic, String name, String selector, ServerSessionPool pool, int most)
            throws JMSException {
        throw Failures.noServerSessions();
    }

    @Override
    public ConnectionConsumer createSharedDurableConnectionConsumer(Topic topic, String name, String selector, ServerSessionPool pool, int most)
            throws JMSException {
        throw Failures.noServerSessions();
    }
}
