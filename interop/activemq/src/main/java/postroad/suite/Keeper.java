package postroad.suite;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Comparator;
import java.util.stream.Stream;

/** The broker process under the tests. It has a free port, and its files lie in the working folder. */
final class Keeper {
    private static final Duration PATIENCE = Duration.ofSeconds(30);
    private static final Path DATA = Path.of("data");
    private static final Path LOG = Path.of("broker.log");

    final int port;
    private Process process;

    Keeper() {
        try (ServerSocket free = new ServerSocket(0, 1, InetAddress.getLoopbackAddress())) {
            port = free.getLocalPort();
        } catch (IOException failed) {
            throw new UncheckedIOException(failed);
        }
    }

    /** Starts the broker with its data, unless it runs. */
    synchronized void start() {
        if (process != null) {
            return;
        }
        try {
            process = new ProcessBuilder(System.getenv("POSTROAD_BIN"), "serve", "--name", "localhost",
                            "--data-dir", DATA.toString(), "--listen", "openwire://127.0.0.1:" + port)
                    .redirectErrorStream(true)
                    .redirectOutput(ProcessBuilder.Redirect.appendTo(LOG.toFile()))
                    .start();
            long deadline = System.nanoTime() + PATIENCE.toNanos();
            while (!listens()) {
                if (!process.isAlive() || System.nanoTime() > deadline) {
                    throw new IllegalStateException("the broker did not start: see " + LOG.toAbsolutePath());
                }
                Thread.sleep(5);
            }
        } catch (IOException | InterruptedException failed) {
            throw new IllegalStateException(failed);
        }
    }

    private boolean listens() {
        try (Socket socket = new Socket("127.0.0.1", port)) {
            return socket.isConnected();
        } catch (IOException refused) {
            return false;
        }
    }

    /** Ends the broker by kill -9. */
    synchronized void stop() {
        if (process != null) {
            process.destroyForcibly().onExit().join();
            process = null;
        }
    }

    /** Starts the broker anew, without data. */
    synchronized void fresh() {
        stop();
        if (Files.exists(DATA)) {
            try (Stream<Path> files = Files.walk(DATA)) {
                for (Path file : files.sorted(Comparator.reverseOrder()).toList()) {
                    Files.delete(file);
                }
            } catch (IOException failed) {
                throw new UncheckedIOException(failed);
            }
        }
        start();
    }
}
