package postroad.interop;

import static org.junit.jupiter.api.Assertions.assertArrayEquals;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import jakarta.jms.BytesMessage;
import jakarta.jms.Connection;
import jakarta.jms.JMSSecurityException;
import jakarta.jms.MessageConsumer;
import jakarta.jms.Session;
import jakarta.jms.TextMessage;
import java.io.BufferedInputStream;
import java.io.InputStream;
import java.net.Socket;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.KeyStore;
import java.security.cert.CertificateFactory;
import java.util.List;
import java.util.concurrent.ArrayBlockingQueue;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.TimeUnit;
import javax.net.ssl.TrustManagerFactory;
import org.apache.activemq.ActiveMQConnectionFactory;
import org.apache.activemq.ActiveMQSslConnectionFactory;
import org.apache.activemq.command.ActiveMQQueue;
import org.apache.activemq.command.ActiveMQTopic;
import org.eclipse.paho.client.mqttv3.MqttClient;
import org.eclipse.paho.client.mqttv3.persist.MemoryPersistence;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** ActiveMQ's client beside other protocols, over a link, and with TLS. */
class ActiveMqProtocolsTest extends ActiveMqBase {
    @Test
    void mqttHearsAndIsHeard() throws Exception {
        ActiveMQTopic down = topic();
        Session session = session("");
        MessageConsumer consumer = session.createConsumer(new ActiveMQTopic("up/+"));
        BlockingQueue<byte[]> heard = new ArrayBlockingQueue<>(1);
        try (MqttClient device = new MqttClient(broker.mqttAddress(), "device", new MemoryPersistence())) {
            device.connect();
            device.subscribe(down.getTopicName(), 1, (topic, message) -> heard.add(message.getPayload()));
            send(session("jms.useCompression=true"), down, "süd");
            assertArrayEquals("süd".getBytes(StandardCharsets.UTF_8), heard.poll(PATIENCE_MS, TimeUnit.MILLISECONDS));
            device.publish("up/7", new byte[] {-1}, 1, false);
            device.disconnect();
        }
        BytesMessage message = (BytesMessage) receive(consumer);
        assertEquals(List.of((byte) -1, new ActiveMQTopic("up/7")), List.of(message.readByte(), message.getJMSDestination()));
    }

    @Test
    void aQuestionToASubscriberWithWildcardsAndItsAnswerCrossALink() throws Exception {
        Broker other = new Broker("B", "openwire", "");
        try (Connection far = new ActiveMQConnectionFactory(other.openWireAddress()).createConnection()) {
            other.put("links", "A", "{\"to\": \"A\", \"address\": [\"" + broker.address() + "\"]}");
            far.start();
            Session answers = far.createSession(false, Session.AUTO_ACKNOWLEDGE);
            MessageConsumer questions = answers.createConsumer(new ActiveMQTopic("ASK.*"));
            broker.awaitDemand("+/$dots/ASK.*");
            Session asks = session("");
            TextMessage question = asks.createTextMessage("question");
            question.setJMSReplyTo(asks.createTemporaryQueue());
            asks.createProducer(new ActiveMQTopic("ASK.PRICE")).send(question);
            send(answers, receive(questions).getJMSReplyTo(), "answer");
            assertEquals("answer", text(receive(asks.createConsumer(question.getJMSReplyTo()))));
        } finally {
            other.end();
        }
    }

    private static String stompFrame(InputStream in) throws Exception {
        StringBuilder frame = new StringBuilder();
        for (int next = in.read(); next > 0; next = in.read()) {
            frame.append((char) next);
        }
        return frame.toString();
    }

    @Test
    void stompHearsAndIsHeard() throws Exception {
        ActiveMQQueue down = queue();
        ActiveMQQueue up = queue();
        Session session = session("");
        var map = session.createMapMessage();
        map.setInt("n", 1);
        session.createProducer(down).send(map);
        try (Socket socket = new Socket("127.0.0.1", broker.stompPort)) {
            socket.setSoTimeout((int) PATIENCE_MS);
            socket.getOutputStream().write("CONNECT\n\n\0SEND\ndestination:/queue/%s\nregion:south\n\nhello\0SUBSCRIBE\ndestination:/queue/%s\n\n\0"
                    .formatted(up.getQueueName(), down.getQueueName()).getBytes(StandardCharsets.UTF_8));
            InputStream in = new BufferedInputStream(socket.getInputStream());
            stompFrame(in);
            assertEquals("{\"n\":1}", stompFrame(in).split("\n\n")[1]);
        }
        assertEquals("hello", text(receive(session.createConsumer(up, "region = 'south'"))));
    }

    @Test
    void overTlsAUserLogsInAndHasOnlyItsRights(@TempDir Path folder) throws Exception {
        Process init = new ProcessBuilder(Launcher.BINARY, "init", "--host", "localhost").directory(folder.toFile()).start();
        assertEquals(0, init.waitFor());
        KeyStore trusted = KeyStore.getInstance("PKCS12");
        trusted.load(null, null);
        try (InputStream ca = Files.newInputStream(folder.resolve("tls/ca.pem"))) {
            trusted.setCertificateEntry("ca", CertificateFactory.getInstance("X.509").generateCertificate(ca));
        }
        TrustManagerFactory trust = TrustManagerFactory.getInstance("PKIX");
        trust.init(trusted);
        Broker secure = new Broker("S", "openwire", """
                tls = true
                [tls]
                certificate = "%s"
                key = "%s"
                [security]
                mode = "secure"
                [[user]]
                name = "clerk"
                password = "s3cret-enough"
                groups = ["clerks"]
                [[authority]]
                who = "user:clerk"
                queue = "ORDERS"
                allow = ["send", "receive"]
                """.formatted(folder.resolve("tls/broker.pem"), folder.resolve("tls/broker.key")));
        try {
            ActiveMQSslConnectionFactory factory = new ActiveMQSslConnectionFactory(secure.openWireAddress().replace("tcp://127.0.0.1", "ssl://localhost"));
            factory.setKeyAndTrustManagers(null, trust.getTrustManagers(), null);
            assertThrows(JMSSecurityException.class, () -> factory.createConnection().start());
            assertThrows(JMSSecurityException.class, () -> factory.createConnection("clerk", "wrong").start());
            try (Connection connection = factory.createConnection("clerk", "s3cret-enough")) {
                connection.start();
                Session session = connection.createSession(false, Session.AUTO_ACKNOWLEDGE);
                for (String name : List.of("WAGES", "ORDERS,WAGES")) {
                    assertThrows(JMSSecurityException.class, () -> session.createConsumer(new ActiveMQQueue(name)));
                }
                assertThrows(JMSSecurityException.class, () -> session.createProducer(new ActiveMQQueue("WAGES")));
                assertThrows(JMSSecurityException.class, () -> session.createProducer(null).send(new ActiveMQQueue("WAGES"), session.createMessage()));
                send(session, new ActiveMQQueue("ORDERS"), "a");
                assertEquals("a", text(receive(session.createConsumer(new ActiveMQQueue("ORDERS")))));
            }
        } finally {
            secure.end();
        }
    }
}
