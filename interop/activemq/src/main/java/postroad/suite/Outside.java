package postroad.suite;

import java.io.FileOutputStream;
import java.io.PrintStream;
import java.net.URI;
import java.nio.charset.StandardCharsets;
import java.util.List;
import java.util.Set;
import java.util.concurrent.atomic.AtomicInteger;
import org.apache.activemq.transport.Transport;
import org.apache.activemq.transport.TransportFactory;
import org.apache.activemq.transport.TransportServer;
import org.apache.activemq.transport.tcp.TcpTransportFactory;
import org.junit.runner.Description;
import org.junit.runner.JUnitCore;
import org.junit.runner.Request;
import org.junit.runner.manipulation.Filter;
import org.junit.runner.notification.Failure;
import org.junit.runner.notification.RunListener;

/**
 * Runs one class of ActiveMQ's tests against a Postroad process, which starts anew for each test. Arguments: the class, and
 * "-METHOD" for each test that is left out. It writes results.tsv: class, test, verdict, milliseconds, and why it failed.
 */
public final class Outside {
    private static final Keeper KEEPER = new Keeper();
    public static final URI URL = URI.create("tcp://127.0.0.1:" + KEEPER.port);
    public static final URI STOMP_URL = URI.create("stomp://127.0.0.1:" + KEEPER.stompPort);
    static final URI JOLOKIA = URI.create("http://127.0.0.1:" + KEEPER.httpPort + "/api/jolokia");
    private static final long LIMIT_MS = 180_000;
    private static final AtomicInteger CONNECTIONS = new AtomicInteger();
    private static volatile boolean wasStopped;
    private static volatile long since = System.currentTimeMillis();
    private static volatile String running = "-";

    private Outside() {}

    /** A test starts its broker. */
    public static void start(boolean empty) {
        if (empty && wasStopped) {
            KEEPER.fresh();
        }
        KEEPER.start();
        wasStopped = false;
    }

    /** A test stops its broker. */
    public static void stop() {
        KEEPER.stop();
        wasStopped = true;
    }

    /** Whatever address a test writes, it reaches the broker outside. */
    private static final class Redirect extends TcpTransportFactory {
        @Override
        public Transport doConnect(URI ignored) throws Exception {
            CONNECTIONS.incrementAndGet();
            return super.doConnect(URL);
        }

        @Override
        public Transport doCompositeConnect(URI ignored) throws Exception {
            CONNECTIONS.incrementAndGet();
            return super.doCompositeConnect(URL);
        }

        @Override
        public TransportServer doBind(URI ignored) {
            throw new NoSuchMethodError("doBind");
        }
    }

    /** Writes a line for each test. */
    private static final class Results extends RunListener {
        private final PrintStream out;
        private final List<String> words;
        private String why;

        Results(PrintStream out, List<String> words) {
            this.out = out;
            this.words = words;
        }

        void write(String failure) {
            long took = System.currentTimeMillis() - since;
            String verdict = failure == null ? "PASS" : "FAIL";
            String said = failure == null ? "" : failure.replaceAll("\\s+", " ");
            out.println(String.join("\t", words.get(0), running, verdict, Long.toString(took), said));
        }

        @Override
        public void testStarted(Description test) {
            running = test.getMethodName();
            since = System.currentTimeMillis();
            why = null;
            KEEPER.fresh();
            wasStopped = false;
            CONNECTIONS.set(0);
        }

        @Override
        public void testAssumptionFailure(Failure failure) {
            testFailure(failure);
        }

        @Override
        public void testFailure(Failure failure) {
            System.err.println(failure.getTestHeader() + "\n" + failure.getTrace());
            why = why == null ? failure.getException().toString() : why;
        }

        @Override
        public void testFinished(Description test) {
            // JUnit can't filter suites inside suites.
            if (!words.contains("-" + test.getMethodName())) {
                write(why == null && CONNECTIONS.get() == 0 ? "it made no connection" : why);
            }
        }
    }

    private static void end(int code) {
        KEEPER.stop();
        Runtime.getRuntime().halt(code);
    }

    /** Whether the broker has the preset for ActiveMQ, and so a Jolokia interface. */
    public static boolean servesStomp() {
        return KEEPER.servesStomp;
    }

    public static void main(String[] arguments) throws Exception {
        List<String> words = List.of(arguments);
        KEEPER.servesStomp = words.get(0).startsWith("transport.stomp.");
        Fence.raise(Set.of(KEEPER.port, KEEPER.stompPort, KEEPER.httpPort), port -> {
            if (port == KEEPER.stompPort) {
                CONNECTIONS.incrementAndGet();
            }
        });
        for (String scheme : List.of("vm", "tcp", "nio")) {
            TransportFactory.registerTransportFactory(scheme, new Redirect());
        }
        Results results = new Results(new PrintStream(new FileOutputStream("results.tsv"), true, StandardCharsets.UTF_8), words);
        Thread watch = new Thread(() -> {
            try {
                while (System.currentTimeMillis() - since < LIMIT_MS) {
                    Thread.sleep(500);
                }
                results.write("it did not end, and the rest of its class was not run");
            } catch (InterruptedException interrupted) {
                results.write("its watch was interrupted");
            }
            end(3);
        });
        watch.setDaemon(true);
        watch.start();
        JUnitCore junit = new JUnitCore();
        junit.addListener(results);
        try {
            junit.run(Request.aClass(Class.forName("org.apache.activemq." + words.get(0))).filterWith(new Filter() {
                @Override
                public boolean shouldRun(Description test) {
                    return !words.contains("-" + test.getDisplayName().split("[ (\\[]")[0]);
                }

                @Override
                public String describe() {
                    return String.join(" ", words);
                }
            }));
        } catch (ReflectiveOperationException | LinkageError | RuntimeException failed) {
            results.write(failed.toString());
        }
        end(0);
    }
}
