package postroad.suite;

import java.net.DatagramSocket;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.MulticastSocket;
import java.net.ServerSocket;
import java.net.Socket;
import java.net.StandardProtocolFamily;
import java.net.URI;
import java.nio.channels.AsynchronousServerSocketChannel;
import java.nio.channels.AsynchronousSocketChannel;
import java.nio.channels.DatagramChannel;
import java.nio.channels.ServerSocketChannel;
import java.nio.channels.SocketChannel;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Set;
import java.util.concurrent.Callable;
import javax.net.ssl.SSLSocketFactory;

/** Tests the fence before any of ActiveMQ's tests run. It calls only its own servers, and looks names up in its own file. */
public final class FenceCheck {
    private FenceCheck() {}

    static void main() throws Exception {
        Path hosts = Files.createTempFile("hosts", null);
        hosts.toFile().deleteOnExit();
        Files.writeString(hosts, "127.0.0.1 localhost elsewhere\n");
        System.setProperty("jdk.net.hosts.file", hosts.toString());

        InetSocketAddress anyPort = new InetSocketAddress("127.0.0.1", 0);
        try (ServerSocketChannel broker = ServerSocketChannel.open().bind(anyPort);
                ServerSocketChannel otherPort = ServerSocketChannel.open().bind(anyPort);
                ServerSocketChannel otherHost = ServerSocketChannel.open()) {
            int port = broker.socket().getLocalPort();
            otherHost.bind(new InetSocketAddress("127.0.0.2", port));
            List<Integer> calls = new ArrayList<>();
            Fence.raise(Set.of(port), calls::add);

            refusesCallsOf(otherPort);
            refusesCallsOf(otherHost);
            refuses("listens", () -> new ServerSocket(0, 1, anyPort.getAddress()));
            refuses("listens", () -> ServerSocketChannel.open().bind(anyPort));
            refuses("listens", () -> AsynchronousServerSocketChannel.open().bind(anyPort));
            refuses("uses datagrams", () -> new DatagramSocket(anyPort));
            refuses("uses datagrams", () -> new MulticastSocket(null));
            refuses("uses datagrams", DatagramChannel::open);
            refuses("uses a Unix socket", () -> SocketChannel.open(StandardProtocolFamily.UNIX));
            refuses("uses a Unix socket", () -> ServerSocketChannel.open(StandardProtocolFamily.UNIX));
            refuses("looks up", () -> InetAddress.getByName("elsewhere"));
            require(InetAddress.getLocalHost().isLoopbackAddress(), "the local host is not loopback");

            new Socket("localhost", port).close();
            SocketChannel.open(broker.getLocalAddress()).close();
            require(calls.equals(List.of(port, port)), "it reported the calls " + calls);
        }
    }

    private static void refusesCallsOf(ServerSocketChannel server) throws Exception {
        InetSocketAddress address = (InetSocketAddress) server.getLocalAddress();
        refuses("calls", () -> new Socket(address.getAddress(), address.getPort()));
        refuses("calls", () -> SSLSocketFactory.getDefault().createSocket(address.getAddress(), address.getPort()));
        refuses("calls", () -> SocketChannel.open(address));
        refuses("calls", () -> AsynchronousSocketChannel.open().connect(address).get());
        refuses("calls", () -> {
            URI.create("http://" + address.getHostString() + ":" + address.getPort()).toURL().openConnection().connect();
            return null;
        });
        server.configureBlocking(false);
        require(server.accept() == null, "a call reached " + address);
    }

    private static void refuses(String deed, Callable<?> attempt) {
        Throwable failure = null;
        try {
            attempt.call();
        } catch (Exception thrown) {
            failure = thrown;
        }
        // Asynchronous channels wrap the refusal.
        while (failure != null && !(failure instanceof SecurityException)) {
            failure = failure.getCause();
        }
        require(failure != null && failure.getMessage().startsWith(deed), "it did not refuse a test that " + deed);
    }

    private static void require(boolean holds, String otherwise) {
        if (!holds) {
            throw new AssertionError("the fence is broken: " + otherwise);
        }
    }
}
