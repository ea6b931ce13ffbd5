import static org.junit.jupiter.api.Assertions.assertEquals;

import jakarta.jms.JMSContext;
import jakarta.jms.Queue;
import java.io.IOException;
import org.apache.qpid.jms.JmsConnectionFactory;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import tools.jackson.databind.ObjectMapper;

/** A test with a broker of its own. Run it with {@code mvn test}. */
class FixtureTest {
    private Process broker;
    private String amqpUrl;

    @BeforeEach
    void startBroker() throws IOException {
        broker = new ProcessBuilder("postroad", "dev", "--temp", "--free-ports", "--json")
                .redirectError(ProcessBuilder.Redirect.INHERIT)
                .start();
        // The line comes when the broker is ready.
        amqpUrl = new ObjectMapper().readTree(broker.inputReader().readLine()).get("amqp").asString();
    }

    @AfterEach
    void stopBroker() throws InterruptedException {
        broker.destroy();
        broker.waitFor();
    }

    @Test
    void aJobArrives() {
        try (JMSContext context = new JmsConnectionFactory(amqpUrl).createContext()) {
            Queue jobs = context.createQueue("jobs");
            context.createProducer().send(jobs, "a.jpg");
            assertEquals("a.jpg", context.createConsumer(jobs).receiveBody(String.class, 10_000));
        }
    }
}
