package postroad.interop;

import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNotNull;

import jakarta.jms.Connection;
import jakarta.jms.Queue;
import jakarta.jms.Session;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.function.Function;
import org.apache.activemq.ActiveMQConnection;
import org.apache.activemq.ActiveMQConnectionFactory;
import org.apache.qpid.jms.JmsConnectionFactory;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Assertions;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;

/** The manual's URLs leave a frozen leader within 15 s. Only `ci --long` selects this class. */
class ActiveMqAndQpidFailover {
    /** The leader first. */
    private final List<Broker> members = new ArrayList<>();

    @BeforeEach
    void startCluster() throws Exception {
        while (members.size() < 3) {
            members.add(new Broker("C", "openwire", "", members.isEmpty() ? null : members.get(0)));
        }
        Broker.eventually(2, () -> members.get(0).occurrences("/api/v1/members", "\"voter\""));
    }

    @AfterEach
    void endCluster() throws Exception {
        for (Broker member : members) {
            member.end();
        }
    }

    @Test
    void qpid() throws Exception {
        try (Connection connection = new JmsConnectionFactory(printedUrl("jms.md", Broker::address)).createConnection()) {
            assertFailsOver(connection);
        }
    }

    @Test
    void activeMq() throws Exception {
        ActiveMQConnectionFactory factory = new ActiveMQConnectionFactory(printedUrl("activemq.md", Broker::openWireAddress));
        // The client picks a member at random, and the leader's own clients wait longest.
        for (int attempt = 0; attempt < 100; attempt++) {
            try (ActiveMQConnection connection = (ActiveMQConnection) factory.createConnection()) {
                connection.start();
                if (connection.getTransport().getRemoteAddress().equals(members.get(0).openWireAddress())) {
                    assertFailsOver(connection);
                    return;
                }
            }
        }
        Assertions.fail("the client never chose the leader");
    }

    private String printedUrl(String page, Function<Broker, String> address) throws Exception {
        List<String> lines = Files.readAllLines(Path.of("../../../docs/clients", page));
        String url = lines.stream().filter(line -> line.startsWith("failover:")).findFirst().orElseThrow();
        for (Broker member : members) {
            url = url.replaceFirst("\\w+://\\w\\.example(:\\d+)?", address.apply(member));
        }
        assertFalse(url.contains("example"), url);
        return url;
    }

    private void assertFailsOver(Connection connection) throws Exception {
        connection.start();
        Session session = connection.createSession(false, Session.AUTO_ACKNOWLEDGE);
        Queue queue = session.createQueue("orders");
        ActiveMqBase.send(session, queue, "before");
        members.get(0).signal("STOP");
        Assertions.assertTimeoutPreemptively(Duration.ofSeconds(15), () -> {
            ActiveMqBase.send(session, queue, "after");
            assertNotNull(session.createConsumer(queue).receive());
        });
    }
}
