package postroad.interop;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.net.URI;
import java.net.URLEncoder;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Comparator;
import java.util.List;
import java.util.function.IntSupplier;
import java.util.function.UnaryOperator;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Stream;

/** One broker process of its own: free ports, a temporary folder, ended by its process id. */
final class Broker {
    private static final Duration PATIENCE = Duration.ofSeconds(30);

    private final HttpClient http = HttpClient.newHttpClient();
    private final int port = Launcher.freePort();
    private final int httpPort = Launcher.freePort();
    private final int mqttPort = Launcher.freePort();
    final int stompPort = Launcher.freePort();
    private final Path folder;
    private final List<String> arguments;
    private final boolean isCluster;
    private Process process;

    /** Starts a broker that makes queues and channels by first use. */
    Broker() throws IOException, InterruptedException {
        this("A");
    }

    Broker(String name) throws IOException, InterruptedException {
        this(name, "amqp", "");
    }

    /** `protocol` is that of its first listener. One for OpenWire serves AMQP, too. `more` follows that listener in the file. */
    Broker(String name, String protocol, String more) throws IOException, InterruptedException {
        this(name, protocol, more, null);
    }

    /** With a `founder` it is a member of that one's cluster. */
    Broker(String name, String protocol, String more, Broker founder) throws IOException, InterruptedException {
        this(name, protocol, more, founder == null ? List.of() : List.of("--join", "127.0.0.1:" + founder.httpPort), null, false);
    }

    /** Starts a broker on the file of `postroad init` with these changes. Its commands are those of `admin`. */
    static Broker afterInit(UnaryOperator<String> change) throws IOException, InterruptedException {
        return new Broker("", "", "", List.of(), change, false);
    }

    /** Starts a cluster of three, in which a follower has the listeners. */
    static Broker follower(String name, String protocol, String more) throws IOException, InterruptedException {
        return new Broker(name, protocol, more, List.of(), null, true);
    }

    private Broker(String name, String protocol, String more, List<String> arguments, UnaryOperator<String> afterInit, boolean isCluster)
            throws IOException, InterruptedException {
        this.arguments = arguments;
        this.isCluster = isCluster;
        folder = Files.createTempDirectory(Path.of(System.getenv().getOrDefault("TMPDIR", "/tmp")), "postroad-java-");
        Path file = folder.resolve("broker.toml");
        if (afterInit != null) {
            command("init", file.toString(), "--host", "localhost");
            String changed = afterInit.apply(Files.readString(file));
            Files.writeString(file, changed.replace(":5672", ":" + port).replace(":8161", ":" + httpPort)
                    .replace(":61613", ":" + stompPort));
            start();
            return;
        }
        Files.writeString(file, """
                [broker]
                name = "%s"
                dlq_expose_properties = true
                [auto_create]
                enabled = true
                [[listener]]
                protocol = "%s"
                address = "127.0.0.1:%d"
                %s
                [[listener]]
                protocol = "stomp"
                address = "127.0.0.1:%d"
                [[listener]]
                protocol = "http"
                address = "127.0.0.1:%d"
                [[listener]]
                protocol = "mqtt"
                address = "127.0.0.1:%d"
                """.formatted(name, protocol, port, more, stompPort, httpPort, mqttPort));
        start();
    }

    private void start() throws IOException, InterruptedException {
        process = Launcher.start(folder, httpPort, arguments, isCluster);
    }

    /** Ends the broker as a power cut would, and starts it again on the same data. */
    void crash() throws IOException, InterruptedException {
        process.destroyForcibly().waitFor();
        start();
    }

    /** Sends a signal such as `STOP` to the broker. */
    void signal(String name) throws IOException, InterruptedException {
        if (new ProcessBuilder("sh", "-c", "kill -" + name + " " + process.pid()).start().waitFor() != 0) {
            throw new IOException("failed to send " + name);
        }
    }

    /** Changes the configuration file for the next start. */
    void configure(UnaryOperator<String> change) throws IOException {
        Path file = folder.resolve("broker.toml");
        Files.writeString(file, change.apply(Files.readString(file)));
    }

    /** Runs a command of the command line for this broker. The text that it prints, after `failed: ` if it fails. */
    String command(String... words) {
        try {
            ProcessBuilder command = new ProcessBuilder(Stream.concat(Stream.of(Launcher.BINARY), Stream.of(words)).toList());
            command.environment().put("POSTROAD_URL", "http://127.0.0.1:" + httpPort);
            Path secret = folder.resolve("secrets/admin");
            if (Files.exists(secret)) {
                command.environment().put("POSTROAD_USER", "admin");
                command.environment().put("POSTROAD_PASSWORD", Files.readString(secret).strip());
            }
            Process running = command.redirectErrorStream(true).start();
            String printed = new String(running.getInputStream().readAllBytes(), StandardCharsets.UTF_8);
            return running.waitFor() == 0 ? printed : "failed: " + printed;
        } catch (IOException | InterruptedException failed) {
            throw new AssertionError(failed);
        }
    }

    /** How often a pattern occurs in an answer of the REST interface. */
    int occurrences(String path, String pattern) {
        try {
            return (int) Pattern.compile(pattern).matcher(call("GET", path, null).body()).results().count();
        } catch (InterruptedException interrupted) {
            throw new AssertionError(interrupted);
        }
    }

    /** The client's connection address, without options. */
    String address() {
        return "amqp://127.0.0.1:" + port;
    }

    /** The address for ActiveMQ's client. */
    String openWireAddress() {
        return "tcp://127.0.0.1:" + port;
    }

    /** The address for Paho. */
    String mqttAddress() {
        return "tcp://127.0.0.1:" + mqttPort;
    }

    /** Waits until the broker knows that another one has subscribers of a topic. */
    void awaitDemand(String topic) throws InterruptedException {
        eventually(1, () -> {
            try {
                return must(call("GET", "/api/v1/network/demand", null)).contains('"' + topic + '"') ? 1 : 0;
            } catch (InterruptedException interrupted) {
                throw new AssertionError(interrupted);
            }
        });
    }

    /** Defines or changes something by REST; `kind` and `name` are a path below the API. */
    void put(String kind, String name, String json) throws InterruptedException {
        must(call("PUT", path(kind, name), json));
    }

    /** Makes a join. */
    void join(String json) throws InterruptedException {
        must(call("POST", "/api/v1/joins", json));
    }

    /** How many messages a queue or events a channel holds. */
    int depth(String kind, String name) {
        return count(kind, name, "depth");
    }

    /** A number that the REST interface shows of a queue or channel. */
    int count(String kind, String name, String field) {
        try {
            String body = must(call("GET", path(kind, name), null));
            Matcher found = Pattern.compile("\"" + field + "\"\\s*:\\s*(\\d+)").matcher(body);
            if (!found.find()) {
                throw new AssertionError("no " + field + " in " + body);
            }
            return Integer.parseInt(found.group(1));
        } catch (InterruptedException interrupted) {
            throw new AssertionError(interrupted);
        }
    }

    /** Waits until a number is as expected. */
    static void eventually(int expected, IntSupplier look) throws InterruptedException {
        long deadline = System.nanoTime() + PATIENCE.toNanos();
        int seen;
        while ((seen = look.getAsInt()) != expected) {
            if (System.nanoTime() > deadline) {
                throw new AssertionError("expected " + expected + ", last saw " + seen);
            }
            Thread.sleep(10);
        }
    }

    /** Ends the broker and removes its folder. Says what the broker wrote if it had ended by itself. */
    void end() throws IOException, InterruptedException {
        if (!Files.exists(folder)) {
            return;
        }
        if (!process.isAlive()) {
            System.err.println("the broker had ended with " + process.exitValue() + " and wrote:\n"
                    + Files.readString(folder.resolve("broker.log")));
        }
        process.destroyForcibly().waitFor();
        try (Stream<Path> files = Files.walk(folder)) {
            for (Path file : files.sorted(Comparator.reverseOrder()).toList()) {
                Files.delete(file);
            }
        }
    }

    private HttpResponse<String> call(String method, String path, String json) throws InterruptedException {
        HttpRequest.BodyPublisher body = json == null
                ? HttpRequest.BodyPublishers.noBody()
                : HttpRequest.BodyPublishers.ofString(json);
        HttpRequest request = HttpRequest.newBuilder(URI.create("http://127.0.0.1:" + httpPort + path))
                .header("Content-Type", "application/json")
                .timeout(PATIENCE)
                .method(method, body)
                .build();
        try {
            return http.send(request, HttpResponse.BodyHandlers.ofString());
        } catch (IOException refused) {
            throw new UncheckedIOException(refused);
        }
    }

    private static String must(HttpResponse<String> answer) {
        if (answer.statusCode() >= 300) {
            throw new AssertionError(answer.request().uri() + ": " + answer.statusCode() + " " + answer.body());
        }
        return answer.body();
    }

    private static String path(String kind, String name) {
        return "/api/v1/" + kind + "/" + URLEncoder.encode(name, StandardCharsets.UTF_8).replace("+", "%20");
    }

    /** The number of lines in the log that match a regular expression. */
    int logged(String pattern) {
        try (var lines = Files.lines(folder.resolve("broker.log"))) {
            return (int) lines.filter(line -> line.matches(pattern)).count();
        } catch (IOException error) {
            throw new IllegalStateException(error);
        }
    }
}
