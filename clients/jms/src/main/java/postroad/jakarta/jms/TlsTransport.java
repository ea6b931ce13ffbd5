package postroad.jakarta.jms;

import com.ibm.mq.MQException;
import io.netty.buffer.ByteBuf;
import io.netty.buffer.Unpooled;
import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.io.InputStream;
import java.net.InetSocketAddress;
import java.net.Socket;
import java.net.URI;
import java.security.Principal;
import java.util.Arrays;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.RejectedExecutionException;
import java.util.concurrent.ScheduledExecutorService;
import java.util.concurrent.ScheduledThreadPoolExecutor;
import java.util.concurrent.ThreadFactory;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLException;
import javax.net.ssl.SSLParameters;
import javax.net.ssl.SSLSocket;
import javax.net.ssl.SSLSocketFactory;
import org.apache.qpid.jms.transports.Transport;
import org.apache.qpid.jms.transports.TransportListener;
import org.apache.qpid.jms.transports.TransportOptions;

/**
 * TLS over an `SSLSocketFactory`, which is what applications pass. Qpid's own transport needs an `SSLContext`.
 * Reads and writes block, so each has a thread, and the protocol's thread stays free to detect a silent broker.
 */
final class TlsTransport implements Transport {
    private final URI uri;
    private final TransportOptions options = new TransportOptions();
    private final Socket tcp = new Socket();
    /** Only the protocol's thread uses this and `isReading`. */
    private ByteArrayOutputStream unflushed = new ByteArrayOutputStream();
    private boolean isReading;
    private Endpoint endpoint;
    private SSLSocketFactory sockets;
    private SSLSocket tls;
    private TransportListener listener;
    private ThreadFactory threads;
    private int maxFrameSize;
    private volatile ScheduledThreadPoolExecutor protocol;
    private volatile ExecutorService writer;
    private volatile boolean isConnected;

    TlsTransport(URI uri) { this.uri = uri; }

    void configure(Endpoint target, SSLSocketFactory factory) {
        endpoint = target;
        sockets = factory != null ? factory : (SSLSocketFactory) SSLSocketFactory.getDefault();
    }

    @Override
    public ScheduledExecutorService connect(Runnable initialise, SSLContext unused) throws IOException {
        tcp.setTcpNoDelay(true);
        if (options.getLocalAddress() != null) {
            tcp.bind(new InetSocketAddress(options.getLocalAddress(), options.getLocalPort()));
        }
        tcp.connect(new InetSocketAddress(endpoint.host, endpoint.port), options.getConnectTimeout());
        try {
            handshake();
        } catch (MQException unsupported) {
            throw new IOException(unsupported);
        } catch (IOException failed) {
            throw new SSLException("the TLS handshake with " + endpoint + " and '" + endpoint.cipher + "' failed: " + failed, failed);
        }
        writer = Executors.newSingleThreadExecutor(threads);
        protocol = new ScheduledThreadPoolExecutor(1, threads);
        protocol.setRemoveOnCancelPolicy(true);
        protocol.setExecuteExistingDelayedTasksAfterShutdownPolicy(false);
        initialise.run();
        isConnected = true;
        return protocol;
    }

    private void handshake() throws IOException, MQException {
        tls = (SSLSocket) sockets.createSocket(tcp, endpoint.host, endpoint.port, true);
        SSLParameters parameters = tls.getSSLParameters();
        Ciphers.restrict(parameters, endpoint.cipher, tls.getSupportedCipherSuites());
        parameters.setEndpointIdentificationAlgorithm("HTTPS");
        tls.setSSLParameters(parameters);
        tls.setSoTimeout(options.getConnectTimeout());
        tls.startHandshake();
        tls.setSoTimeout(0);
    }

    private void read() {
        byte[] buffer = new byte[32 * 1024];
        try {
            InputStream input = tls.getInputStream();
            for (int length = input.read(buffer); length >= 0; length = input.read(buffer)) {
                ByteBuf data = Unpooled.wrappedBuffer(Arrays.copyOf(buffer, length));
                protocol.execute(() -> listener.onData(data));
            }
            fail(new IOException("the broker at " + endpoint + " closed the connection"));
        } catch (IOException | RejectedExecutionException failed) {
            fail(failed);
        }
    }

    /** Reports the first failure. After `close`, a failure is the expected end of the threads. */
    private synchronized void fail(Exception cause) {
        if (isConnected) {
            isConnected = false;
            listener.onTransportError(cause);
        }
    }

    @Override
    public void write(ByteBuf output) throws IOException {
        try {
            output.readBytes(unflushed, output.readableBytes());
        } finally {
            output.release();
        }
    }

    @Override
    public void flush() throws IOException {
        // The listener is not ready for events before its first write.
        if (!isReading) {
            isReading = true;
            threads.newThread(this::read).start();
        }
        if (unflushed.size() == 0) {
            return;
        }
        ByteArrayOutputStream bytes = unflushed;
        unflushed = new ByteArrayOutputStream();
        writer.execute(() -> {
            try {
                bytes.writeTo(tls.getOutputStream());
            } catch (IOException failed) {
                fail(failed);
            }
        });
    }

    @Override
    public void writeAndFlush(ByteBuf output) throws IOException {
        write(output);
        flush();
    }

    /** Closes the TCP socket, because closing the TLS socket would wait for a blocked write. */
    @Override
    public synchronized void close() throws IOException {
        isConnected = false;
        if (protocol != null) {
            protocol.shutdown();
            writer.shutdown();
        }
        tcp.close();
    }

    @Override public ByteBuf allocateSendBuffer(int size) { return Unpooled.buffer(size, size); }
    @Override public boolean isConnected() { return isConnected; }
    @Override public boolean isSecure() { return true; }
    @Override public Principal getLocalPrincipal() { return tls.getSession().getLocalPrincipal(); }
    @Override public URI getRemoteLocation() { return uri; }
    @Override public TransportOptions getTransportOptions() { return options; }
    @Override public TransportListener getTransportListener() { return listener; }
    @Override public void setTransportListener(TransportListener value) { listener = value; }
    @Override public ThreadFactory getThreadFactory() { return threads; }
    @Override public void setThreadFactory(ThreadFactory value) { threads = value; }
    @Override public int getMaxFrameSize() { return maxFrameSize; }
    @Override public void setMaxFrameSize(int value) { maxFrameSize = value; }
}
