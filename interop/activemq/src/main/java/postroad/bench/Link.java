package postroad.bench;

import jakarta.jms.BytesMessage;
import jakarta.jms.Connection;
import jakarta.jms.JMSException;
import jakarta.jms.MessageProducer;
import jakarta.jms.Session;
import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Locale;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicLong;
import org.apache.activemq.ActiveMQConnectionFactory;

/** A link between Postroad and ActiveMQ beside a network connector between two ActiveMQ brokers. The sender calls. */
public final class Link {
    private static final int PRODUCERS = 16;
    private static final int BYTES = 1_024;
    /** Messages that producers may be ahead of the consumer. A backlog would measure the first broker, and not the link. */
    private static final int AHEAD = 5_000;

    private final List<Process> brokers = new ArrayList<>();
    private final List<Connection> connections = new ArrayList<>();
    private final AtomicLong sent = new AtomicLong();
    private final AtomicLong received = new AtomicLong();
    private final AtomicBoolean ends = new AtomicBoolean();

    private Link() {}

    /** Arguments: Postroad's program, and the seconds of each load. */
    public static void main(String[] arguments) throws Exception {
        int seconds = Integer.parseInt(arguments[1]);
        double theirs = new Link().measure("pair", null, true, seconds);
        double out = new Link().measure("out", arguments[0], true, seconds);
        double in = new Link().measure("in", arguments[0], false, seconds);
        System.out.printf(Locale.ROOT, """
                | persistent, %d producers | messages a second | ratio |
                | --- | --- | --- |
                | ActiveMQ to ActiveMQ | %,.0f | |
                | Postroad to ActiveMQ | %,.0f | %.2f |
                | ActiveMQ to Postroad | %,.0f | %.2f |
                """, PRODUCERS, theirs, out, out / theirs, in, in / theirs);
    }

    /** The first broker is Postroad, or ActiveMQ if there is no program. */
    private double measure(String name, String program, boolean fromFirst, int seconds) throws Exception {
        Path folder = Files.createDirectory(Path.of(name));
        int first = freePort();
        int second = freePort();
        ExecutorService threads = Executors.newFixedThreadPool(PRODUCERS);
        try {
            start(folder, "second", activeMq("second", second, fromFirst ? 0 : first));
            start(folder, "first", program == null ? activeMq("first", first, second) : postroad(program, folder, first, fromFirst ? second : 0));
            Session taking = session(fromFirst ? second : first);
            taking.createConsumer(taking.createQueue("BENCH")).setMessageListener(message -> received.incrementAndGet());
            List<Future<Void>> producers = new ArrayList<>();
            while (producers.size() < PRODUCERS) {
                Session session = session(fromFirst ? first : second);
                producers.add(threads.submit(() -> produce(session)));
            }
            for (int waited = 0; received.get() == 0; waited++) {
                if (waited == 1_200) {
                    throw new IOException("no message has crossed: see the logs in " + folder.toAbsolutePath());
                }
                Thread.sleep(100);
            }
            // Java compiles the hot paths meanwhile.
            Thread.sleep(seconds * 1_000L);
            long before = received.get();
            long began = System.nanoTime();
            Thread.sleep(seconds * 1_000L);
            double rate = (received.get() - before) * 1e9 / (System.nanoTime() - began);
            ends.set(true);
            for (Future<Void> producer : producers) {
                producer.get();
            }
            for (Connection connection : connections) {
                connection.close();
            }
            return rate;
        } finally {
            ends.set(true);
            threads.shutdown();
            for (Process broker : brokers) {
                broker.destroyForcibly().waitFor();
            }
        }
    }

    private Void produce(Session session) throws JMSException, InterruptedException {
        MessageProducer producer = session.createProducer(session.createQueue("BENCH"));
        while (!ends.get()) {
            if (sent.get() - received.get() > AHEAD) {
                Thread.sleep(1);
                continue;
            }
            BytesMessage message = session.createBytesMessage();
            message.writeBytes(new byte[BYTES]);
            producer.send(message);
            sent.incrementAndGet();
        }
        return null;
    }

    /** The first connection waits until the broker has started. */
    private Session session(int port) throws JMSException, InterruptedException {
        for (int tries = 0; ; tries++) {
            try {
                Connection connection = new ActiveMQConnectionFactory("tcp://127.0.0.1:" + port).createConnection();
                connections.add(connection);
                connection.start();
                return connection.createSession(false, Session.AUTO_ACKNOWLEDGE);
            } catch (JMSException refused) {
                if (tries == 1_200) {
                    throw refused;
                }
                Thread.sleep(100);
            }
        }
    }

    private void start(Path folder, String name, List<String> command) throws IOException {
        ProcessBuilder broker = new ProcessBuilder(command).directory(folder.toFile()).redirectErrorStream(true);
        brokers.add(broker.redirectOutput(folder.resolve(name + ".log").toFile()).start());
    }

    /** It has KahaDB, and calls the neighbour's port unless that is 0. */
    private static List<String> activeMq(String name, int port, int neighbour) {
        String connector = neighbour == 0 ? "" : ",network:static:tcp://127.0.0.1:" + neighbour;
        String broker = "broker:(tcp://127.0.0.1:" + port + connector + ")?useJmx=false&brokerName=" + name;
        return List.of("java", "-Xms64M", "-Xmx1G", "-Dactivemq.idgenerator.hostname=h", "-Dactivemq.idgenerator.localport=" + port, "-cp",
                System.getProperty("java.class.path"), Bench.ActiveMq.class.getName(), broker);
    }

    private static List<String> postroad(String program, Path folder, int port, int neighbour) throws IOException {
        String link = "[[link]]\nname = \"second\"\ndirection = \"out\"\naddress = [\"openwire://127.0.0.1:" + neighbour + "\"]\n";
        Files.writeString(folder.resolve("first.toml"), "[broker]\nname = \"first\"\n[auto_create]\nenabled = true\n" + (neighbour == 0 ? "" : link));
        return List.of(program, "serve", "--config", "first.toml", "--data-dir", "first", "--listen", "openwire://127.0.0.1:" + port);
    }

    private static int freePort() throws IOException {
        try (ServerSocket free = new ServerSocket(0, 1, InetAddress.getLoopbackAddress())) {
            return free.getLocalPort();
        }
    }
}
