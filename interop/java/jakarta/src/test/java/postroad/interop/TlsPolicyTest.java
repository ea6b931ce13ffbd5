package postroad.interop;

import static org.junit.jupiter.api.Assertions.assertEquals;

import jakarta.jms.Connection;
import jakarta.jms.ConnectionFactory;
import jakarta.jms.JMSException;
import java.nio.file.Path;
import java.util.List;
import java.util.function.Function;
import org.apache.activemq.ActiveMQSslConnectionFactory;
import org.apache.qpid.jms.JmsConnectionFactory;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.EnabledOnOs;
import org.junit.jupiter.api.condition.OS;
import org.junit.jupiter.api.io.TempDir;

/** Qpid JMS and ActiveMQ's client at a listener with every TLS restriction. */
class TlsPolicyTest {
    private static final String KEYS = """
            "$0" init --host localhost
            "$0" certificate issue clerk
            openssl pkcs12 -export -in clerk.pem -inkey clerk.key -passout pass:changeit -out clerk.p12
            keytool -importcert -noprompt -file tls/ca.pem -keystore trust.p12 -storepass changeit
            """;
    private static final String FILE = """
            tls = true
            client_certificate = "required-with-password"
            tls_min_version = "1.3"
            tls_ciphers = ["TLS_AES_256_GCM_SHA384"]
            [tls]
            certificate = "%1$s/tls/broker.pem"
            key = "%1$s/tls/broker.key"
            client_ca = "%1$s/tls/client-ca.pem"
            [[user]]
            name = "clerk"
            groups = ["admin"]
            password = "s3cret-enough"
            certificate = true
            """;

    private record Attempt(boolean showsCertificate, String password, String version, String suite) {}

    @TempDir
    Path folder;

    @BeforeEach
    void createKeys() throws Exception {
        assertEquals(0, new ProcessBuilder("sh", "-ec", KEYS, Launcher.BINARY).directory(folder.toFile()).start().waitFor());
    }

    @Test
    void eachRestrictionRefusesAClient() throws Exception {
        tryEachRestriction(new Broker("S", "openwire", FILE.formatted(folder)));
    }

    @Test
    @EnabledOnOs(OS.LINUX)
    void eachRestrictionRefusesAClientAtAFollower() throws Exception {
        tryEachRestriction(Broker.follower("S", "openwire", FILE.formatted(folder)));
    }

    private void tryEachRestriction(Broker broker) throws Exception {
        String address = broker.openWireAddress().replace("tcp://127.0.0.1", "localhost");
        List<Attempt> attempts = List.of(
                new Attempt(true, "s3cret-enough", "TLSv1.3", "TLS_AES_256_GCM_SHA384"),
                new Attempt(false, "s3cret-enough", "TLSv1.3", "TLS_AES_256_GCM_SHA384"),
                new Attempt(true, null, "TLSv1.3", "TLS_AES_256_GCM_SHA384"),
                new Attempt(true, "s3cret-enough", "TLSv1.2", "TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384"),
                new Attempt(true, "s3cret-enough", "TLSv1.3", "TLS_AES_128_GCM_SHA256"));
        try {
            List<Function<Attempt, ConnectionFactory>> clients = List.of(it -> qpid(address, it), it -> activeMq(address, it));
            for (Function<Attempt, ConnectionFactory> client : clients) {
                List<Boolean> outcomes = attempts.stream().map(it -> connects(client.apply(it), it.password())).toList();
                assertEquals(List.of(true, false, false, false, false), outcomes);
            }
        } finally {
            broker.end();
        }
    }

    private ConnectionFactory qpid(String address, Attempt attempt) {
        String store = "&transport.%1$sStoreLocation=%2$s&transport.%1$sStorePassword=changeit";
        return new JmsConnectionFactory("amqps://%s?transport.enabledProtocols=%s&transport.enabledCipherSuites=%s"
                .formatted(address, attempt.version(), attempt.suite())
                + store.formatted("trust", folder.resolve("trust.p12"))
                + (attempt.showsCertificate() ? store.formatted("key", folder.resolve("clerk.p12")) : ""));
    }

    private ConnectionFactory activeMq(String address, Attempt attempt) {
        ActiveMQSslConnectionFactory factory = new ActiveMQSslConnectionFactory(
                "ssl://%s?socket.enabledProtocols=%s&socket.enabledCipherSuites=%s".formatted(address, attempt.version(), attempt.suite()));
        try {
            factory.setTrustStore(folder.resolve("trust.p12").toString());
            factory.setTrustStorePassword("changeit");
            if (attempt.showsCertificate()) {
                factory.setKeyStore(folder.resolve("clerk.p12").toString());
                factory.setKeyStorePassword("changeit");
            }
        } catch (Exception unreadable) {
            throw new AssertionError(unreadable);
        }
        return factory;
    }

    private static boolean connects(ConnectionFactory factory, String password) {
        try (Connection connection = factory.createConnection(password == null ? null : "clerk", password)) {
            connection.start();
            return true;
        } catch (JMSException refused) {
            return false;
        }
    }
}
