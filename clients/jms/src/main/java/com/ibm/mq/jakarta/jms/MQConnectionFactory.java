package com.ibm.mq.jakarta.jms;

import com.ibm.msg.client.jakarta.jms.JmsConnectionFactory;
import com.ibm.msg.client.jakarta.wmq.WMQConstants;
import jakarta.jms.Connection;
import jakarta.jms.JMSContext;
import jakarta.jms.JMSException;
import java.net.MalformedURLException;
import java.net.URI;
import java.net.URL;
import java.util.Collection;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.atomic.AtomicInteger;
import postroad.jakarta.jms.Connector;
import postroad.jakarta.jms.Failures;
import postroad.jakarta.jms.PropertyStore;

/** Connects to Postroad with the settings of IBM MQ's connection factory. They are validated when a connection is created. */
public class MQConnectionFactory extends PropertyStore implements JmsConnectionFactory {
    private static final long serialVersionUID = 1;
    private static final Map<String, Object> DEFAULTS = Map.of(
            WMQConstants.ASYNC_EXCEPTIONS, WMQConstants.ASYNC_EXCEPTIONS_ALL,
            WMQConstants.WMQ_HOST_NAME, "localhost",
            WMQConstants.WMQ_PORT, 1414,
            WMQConstants.WMQ_CHANNEL, "SYSTEM.DEF.SVRCONN",
            WMQConstants.WMQ_QUEUE_MANAGER, "",
            WMQConstants.WMQ_CLIENT_RECONNECT_TIMEOUT, WMQConstants.WMQ_CLIENT_RECONNECT_TIMEOUT_DEFAULT,
            WMQConstants.WMQ_TARGET_CLIENT_MATCHING, true);

    public MQConnectionFactory() { super(Map.of()); }

    @Override
    public Connection createConnection() throws JMSException {
        return createConnection(text(WMQConstants.USERID), text(WMQConstants.PASSWORD));
    }

    /** Without a user and a password, it uses those of the factory. */
    @Override
    public Connection createConnection(String user, String password) throws JMSException {
        if (user == null && password == null) {
            return open(new Connector(this, text(WMQConstants.USERID), text(WMQConstants.PASSWORD)));
        }
        return open(new Connector(this, user, password));
    }

    MQConnection open(Connector connector) throws JMSException { return new MQConnection(connector); }

    @Override public JMSContext createContext() { return createContext(null, null); }
    @Override public JMSContext createContext(int mode) { return createContext(null, null, mode); }
    @Override public JMSContext createContext(String user, String password) { return createContext(user, password, JMSContext.AUTO_ACKNOWLEDGE); }

    @Override
    public JMSContext createContext(String user, String password, int mode) {
        MQContext.checkMode(mode);
        return new MQContext(Failures.callUnchecked(() -> createConnection(user, password)), new AtomicInteger(), mode);
    }

    @Override protected Map<String, Object> defaults() { return DEFAULTS; }

    /** Has no credentials, so it is safe to log. */
    @Override
    public String toString() {
        String address = Objects.toString(text(WMQConstants.WMQ_CCDTURL), getConnectionNameList());
        return getClass().getSimpleName() + "[" + getQueueManager() + " at " + address + "]";
    }

    /** The list takes precedence over the host name and port. */
    public void setConnectionNameList(String names) throws JMSException { put(WMQConstants.WMQ_CONNECTION_NAME_LIST, names); }

    public String getConnectionNameList() {
        return Objects.toString(text(WMQConstants.WMQ_CONNECTION_NAME_LIST), getHostName() + "(" + text(WMQConstants.WMQ_PORT) + ")");
    }

    public void setCCDTURL(URL url) { put(WMQConstants.WMQ_CCDTURL, Objects.toString(url, null)); }
    public URL getCCDTURL() { return url(WMQConstants.WMQ_CCDTURL); }
    public URL getTokenEndpoint() { return url(WMQConstants.TOKEN_ENDPOINT); }
    public void setSSLCertStores(Collection<?> stores) { put(WMQConstants.WMQ_SSL_CERT_STORES_COL, stores); }

    private URL url(String name) {
        String text = Objects.toString(text(name), "");
        try {
            return text.isEmpty() ? null : URI.create(text.replace(" ", "%20")).toURL();
        } catch (MalformedURLException invalid) {
            throw new IllegalArgumentException("the property " + name + " is not a URL: " + text, invalid);
        }
    }

    public void setAppName(String value) throws JMSException { put(WMQConstants.WMQ_APPLICATIONNAME, value); }
    public String getAppName() { return text(WMQConstants.WMQ_APPLICATIONNAME); }
    public void setAsyncExceptions(int value) throws JMSException { put(WMQConstants.ASYNC_EXCEPTIONS, value); }
    public int getAsyncExceptions() throws JMSException { return number(WMQConstants.ASYNC_EXCEPTIONS); }
    public void setCCSID(int value) throws JMSException { put(WMQConstants.WMQ_QMGR_CCSID, value); }
    public int getCCSID() { return number(WMQConstants.WMQ_QMGR_CCSID); }
    public void setChannel(String value) throws JMSException { put(WMQConstants.WMQ_CHANNEL, value); }
    public String getChannel() { return text(WMQConstants.WMQ_CHANNEL); }
    public void setClientID(String value) { put(WMQConstants.CLIENT_ID, value); }
    public String getClientID() { return text(WMQConstants.CLIENT_ID); }
    public void setClientId(String value) { put(WMQConstants.CLIENT_ID, value); }
    public String getClientId() { return text(WMQConstants.CLIENT_ID); }
    public void setClientReconnectOptions(int value) throws JMSException { put(WMQConstants.WMQ_CLIENT_RECONNECT_OPTIONS, value); }
    public int getClientReconnectOptions() throws JMSException { return number(WMQConstants.WMQ_CLIENT_RECONNECT_OPTIONS); }
    public void setClientReconnectTimeout(int value) throws JMSException { put(WMQConstants.WMQ_CLIENT_RECONNECT_TIMEOUT, value); }
    public int getClientReconnectTimeout() throws JMSException { return number(WMQConstants.WMQ_CLIENT_RECONNECT_TIMEOUT); }
    public void setDescription(String value) { put(WMQConstants.WMQ_CF_DESCRIPTION, value); }
    public String getDescription() { return text(WMQConstants.WMQ_CF_DESCRIPTION); }
    public void setFailIfQuiesce(int value) throws JMSException { put(WMQConstants.WMQ_FAIL_IF_QUIESCE, value); }
    public int getFailIfQuiesce() { return number(WMQConstants.WMQ_FAIL_IF_QUIESCE); }
    public void setHostName(String value) { put(WMQConstants.WMQ_HOST_NAME, value); }
    public String getHostName() { return text(WMQConstants.WMQ_HOST_NAME); }
    public void setLocalAddress(String value) throws JMSException { put(WMQConstants.WMQ_LOCAL_ADDRESS, value); }
    public String getLocalAddress() { return text(WMQConstants.WMQ_LOCAL_ADDRESS); }
    public void setMsgBatchSize(int value) throws JMSException { put(WMQConstants.WMQ_MSG_BATCH_SIZE, value); }
    public int getMsgBatchSize() { return number(WMQConstants.WMQ_MSG_BATCH_SIZE); }
    public void setPollingInterval(int value) throws JMSException { put(WMQConstants.WMQ_POLLING_INTERVAL, value); }
    public int getPollingInterval() { return number(WMQConstants.WMQ_POLLING_INTERVAL); }
    public void setPort(int value) throws JMSException { put(WMQConstants.WMQ_PORT, value); }
    public int getPort() { return number(WMQConstants.WMQ_PORT); }
    public void setProviderVersion(String value) throws JMSException { put(WMQConstants.WMQ_PROVIDER_VERSION, value); }
    public String getProviderVersion() { return text(WMQConstants.WMQ_PROVIDER_VERSION); }
    public void setQueueManager(String value) throws JMSException { put(WMQConstants.WMQ_QUEUE_MANAGER, value); }
    public String getQueueManager() { return text(WMQConstants.WMQ_QUEUE_MANAGER); }
    public void setReceiveExit(String value) { put(WMQConstants.WMQ_RECEIVE_EXIT, value); }
    public String getReceiveExit() { return text(WMQConstants.WMQ_RECEIVE_EXIT); }
    public void setSecurityExit(String value) { put(WMQConstants.WMQ_SECURITY_EXIT, value); }
    public String getSecurityExit() { return text(WMQConstants.WMQ_SECURITY_EXIT); }
    public void setSecurityExitInit(String value) { put(WMQConstants.WMQ_SECURITY_EXIT_INIT, value); }
    public String getSecurityExitInit() { return text(WMQConstants.WMQ_SECURITY_EXIT_INIT); }
    public void setSendExit(String value) { put(WMQConstants.WMQ_SEND_EXIT, value); }
    public String getSendExit() { return text(WMQConstants.WMQ_SEND_EXIT); }
    public void setShareConvAllowed(int value) throws JMSException { put(WMQConstants.WMQ_SHARE_CONV_ALLOWED, value); }
    public int getShareConvAllowed() { return number(WMQConstants.WMQ_SHARE_CONV_ALLOWED); }
    public void setSSLCertStores(String value) throws JMSException { put(WMQConstants.WMQ_SSL_CERT_STORES_STR, value); }
    public void setSSLCipherSuite(String value) { put(WMQConstants.WMQ_SSL_CIPHER_SUITE, value); }
    public String getSSLCipherSuite() { return text(WMQConstants.WMQ_SSL_CIPHER_SUITE); }
    public void setSSLFipsRequired(boolean value) { put(WMQConstants.WMQ_SSL_FIPS_REQUIRED, value); }
    public boolean getSSLFipsRequired() { return flag(WMQConstants.WMQ_SSL_FIPS_REQUIRED); }
    public void setSSLPeerName(String value) throws JMSException { put(WMQConstants.WMQ_SSL_PEER_NAME, value); }
    public String getSSLPeerName() { return text(WMQConstants.WMQ_SSL_PEER_NAME); }
    public void setSSLResetCount(int value) throws JMSException { put(WMQConstants.WMQ_SSL_KEY_RESETCOUNT, value); }
    public int getSSLResetCount() { return number(WMQConstants.WMQ_SSL_KEY_RESETCOUNT); }
    public void setSSLSocketFactory(Object value) { put(WMQConstants.WMQ_SSL_SOCKET_FACTORY, value); }
    public Object getSSLSocketFactory() { return value(WMQConstants.WMQ_SSL_SOCKET_FACTORY); }
    public void setSyncpointAllGets(boolean value) { put(WMQConstants.WMQ_SYNCPOINT_ALL_GETS, value); }
    public boolean getSyncpointAllGets() { return flag(WMQConstants.WMQ_SYNCPOINT_ALL_GETS); }
    public void setTargetClientMatching(boolean value) { put(WMQConstants.WMQ_TARGET_CLIENT_MATCHING, value); }
    public boolean getTargetClientMatching() { return flag(WMQConstants.WMQ_TARGET_CLIENT_MATCHING); }
    public void setTemporaryModel(String value) throws JMSException { put(WMQConstants.WMQ_TEMPORARY_MODEL, value); }
    public String getTemporaryModel() { return text(WMQConstants.WMQ_TEMPORARY_MODEL); }
    public void setTempQPrefix(String value) throws JMSException { put(WMQConstants.WMQ_TEMP_Q_PREFIX, value); }
    public String getTempQPrefix() { return text(WMQConstants.WMQ_TEMP_Q_PREFIX); }
    public void setTransportType(int value) throws JMSException { put(WMQConstants.WMQ_CONNECTION_MODE, value); }
    public int getTransportType() { return number(WMQConstants.WMQ_CONNECTION_MODE); }
    public void setUseConnectionPooling(boolean value) { put(WMQConstants.WMQ_USE_CONNECTION_POOLING, value); }
    public boolean getUseConnectionPooling() { return flag(WMQConstants.WMQ_USE_CONNECTION_POOLING); }
    public void setCCDTHttpsCertValidationPolicy(int value) throws JMSException { put(WMQConstants.WMQ_CCDT_HTTPS_CERT_VALIDATION_POLICY, value); }
    public void setTokenHttpsCertValidationPolicy(int value) throws JMSException { put(WMQConstants.TOKEN_HTTPS_CERT_VALIDATION_POLICY, value); }
}
