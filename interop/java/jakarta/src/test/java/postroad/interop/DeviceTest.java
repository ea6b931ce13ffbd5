package postroad.interop;

import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.concurrent.TimeUnit.SECONDS;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotNull;
import static org.junit.jupiter.api.Assertions.assertTrue;

import jakarta.jms.Message;
import jakarta.jms.MessageConsumer;
import jakarta.jms.Queue;
import jakarta.jms.Session;
import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import org.eclipse.paho.mqttv5.client.IMqttToken;
import org.eclipse.paho.mqttv5.client.MqttCallback;
import org.eclipse.paho.mqttv5.client.MqttClient;
import org.eclipse.paho.mqttv5.client.MqttConnectionOptions;
import org.eclipse.paho.mqttv5.client.MqttDisconnectResponse;
import org.eclipse.paho.mqttv5.common.MqttException;
import org.eclipse.paho.mqttv5.common.MqttMessage;
import org.eclipse.paho.mqttv5.common.packet.MqttProperties;
import org.eclipse.paho.mqttv5.common.packet.UserProperty;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;

/** Machines with Paho at a plant, and JMS programs at another site (docs/behaviour/mqtt.md). */
class DeviceTest extends JmsTest {
    private static final long LINK_PATIENCE_MS = 30_000;
    private static Broker plant;

    @BeforeAll
    static void startPlant() throws Exception {
        plant = new Broker("plant");
        plant.put("links", "A", "{\"to\": \"A\", \"address\": [\"" + broker.address() + "\"]}");
    }

    @AfterAll
    static void endPlant() throws Exception {
        plant.end();
    }

    /** A machine that speaks version 5, while it is on. */
    private static final class Machine implements MqttCallback, AutoCloseable {
        final BlockingQueue<MqttMessage> got = new LinkedBlockingQueue<>();
        final MqttClient client = new MqttClient(plant.mqttAddress(), "press", null);

        Machine() throws MqttException {
            MqttConnectionOptions options = new MqttConnectionOptions();
            options.setCleanStart(false);
            options.setSessionExpiryInterval(3_600L);
            client.setCallback(this);
            client.connect(options);
        }

        @Override
        public void close() throws MqttException {
            client.disconnect(1_000);
        }

        @Override
        public void messageArrived(String topic, MqttMessage message) {
            got.add(message);
        }

        @Override
        public void disconnected(MqttDisconnectResponse response) {}

        @Override
        public void mqttErrorOccurred(MqttException error) {}

        @Override
        public void deliveryComplete(IMqttToken token) {}

        @Override
        public void connectComplete(boolean again, String address) {}

        @Override
        public void authPacketArrived(int reason, MqttProperties properties) {}
    }

    @Test
    void aMachineThatIsOffAnswersWhenItIsOnAgain() throws Exception {
        try (Machine machine = new Machine()) {
            machine.client.subscribe("cmd/press", 2);
        }
        broker.awaitDemand("cmd/press");
        Session session = session();
        Queue answers = session.createTemporaryQueue();
        Message command = session.createTextMessage("stop");
        command.setJMSReplyTo(answers);
        command.setIntProperty("line", 4);
        session.createProducer(session.createTopic("cmd/press")).send(command);
        plant.crash();
        try (Machine machine = new Machine()) {
            MqttMessage got = machine.got.poll(30, SECONDS);
            assertNotNull(got);
            assertEquals("stop", new String(got.getPayload(), UTF_8));
            assertEquals(List.of(new UserProperty("line", "4")), got.getProperties().getUserProperties());
            MqttProperties properties = new MqttProperties();
            properties.setCorrelationData(got.getProperties().getCorrelationData());
            properties.setContentType("text/plain");
            MqttMessage answer = new MqttMessage("stopped".getBytes(UTF_8), 2, false, properties);
            machine.client.publish(got.getProperties().getResponseTopic(), answer);
        }
        String selector = "JMSCorrelationID = '" + command.getJMSMessageID() + "'";
        assertEquals("stopped", text(session.createConsumer(answers, selector)));
        Spec.proves("MQTT-4");
    }

    @Test
    void mosquittoPubReachesAJmsProgramAtAnotherSiteThroughKillsAndACut() throws Exception {
        ProcessBuilder demo = new ProcessBuilder(Launcher.BINARY, "demo", "factory").redirectErrorStream(true);
        demo.environment().put("CLASSPATH", System.getProperty("java.class.path"));
        Process running = demo.start();
        String said = new String(running.getInputStream().readAllBytes(), UTF_8);
        assertEquals(0, running.waitFor(), said);
        for (String part : List.of("is simulated with mosquitto_pub.", "The office runs a JMS application.", ": 0 missing, 0 duplicated, 0 out of order")) {
            assertTrue(said.contains(part), said);
        }
        Spec.proves("MQTT-6");
    }

    @Test
    void eventsOfVersion3ReachAQueueAtAnotherSiteOnceThoughBothBrokersAreKilled() throws Exception {
        broker.put("queues", "EVENTS", "{}");
        plant.put("subscriptions", "events", "{\"topic\": \"line/+/events\", \"to\": \"EVENTS@A\"}");
        int sent = 0;
        for (Broker victim : List.of(plant, broker, plant)) {
            var saw = new org.eclipse.paho.client.mqttv3.MqttClient(plant.mqttAddress(), "saw", null);
            saw.connect();
            for (int qos : new int[] {1, 2, 2, 1, 2}) {
                saw.publish("line/4/events", new byte[] {(byte) sent++}, qos, false);
            }
            saw.disconnect(1_000);
            victim.crash();
        }
        Session session = session();
        MessageConsumer consumer = session.createConsumer(session.createQueue("EVENTS"));
        for (int number = 0; number < sent; number++) {
            assertEquals(number, consumer.receive(LINK_PATIENCE_MS).getBody(byte[].class)[0]);
        }
        assertTrue(empty(consumer));
        Spec.proves("MQTT-2");
    }
}
