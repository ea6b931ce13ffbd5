import jakarta.jms.Connection;
import jakarta.jms.JMSException;
import jakarta.jms.MessageConsumer;
import jakarta.jms.MessageProducer;
import jakarta.jms.Session;
import jakarta.jms.TextMessage;
import java.util.ArrayList;
import java.util.List;
import org.apache.activemq.ActiveMQConnectionFactory;

/**
 * The programs of some sites, with ActiveMQ's client and failover. Each site sends to the queue of each other site and to one topic,
 * takes from its own queue, and has a durable subscription. Arguments are NAME=PORT. A line of input starts the senders, and the
 * next one stops them. Each confirmed and each received message is a line of output.
 */
public final class Load {
    private static volatile boolean stops;

    private Load() {}

    public static void main(String[] arguments) throws Exception {
        List<String> names = List.of(arguments).stream().map(site -> site.split("=")[0]).toList();
        List<Thread> senders = new ArrayList<>();
        for (String site : arguments) {
            String name = site.split("=")[0];
            String url = "failover:(tcp://127.0.0.1:" + site.split("=")[1] + ")?maxReconnectDelay=500";
            Connection connection = new ActiveMQConnectionFactory(url).createConnection();
            connection.setClientID("program-" + name);
            Session taking = connection.createSession(false, Session.AUTO_ACKNOWLEDGE);
            print(name, taking.createConsumer(taking.createQueue("to." + name)));
            print(name, taking.createDurableSubscriber(taking.createTopic("NEWS"), "news"));
            connection.start();
            Session sending = connection.createSession(false, Session.AUTO_ACKNOWLEDGE);
            senders.add(new Thread(() -> send(sending, name, names)));
        }
        System.out.println("ready");
        System.in.read();
        senders.forEach(Thread::start);
        System.in.read();
        stops = true;
        for (Thread sender : senders) {
            sender.join();
        }
        System.out.println("stopped");
        System.in.read();
    }

    private static void print(String site, MessageConsumer consumer) throws JMSException {
        consumer.setMessageListener(message -> {
            try {
                System.out.println("got " + site + " " + ((TextMessage) message).getText());
            } catch (JMSException error) {
                System.out.println("failed " + error);
            }
        });
    }

    private static void send(Session session, String own, List<String> names) {
        try {
            MessageProducer producer = session.createProducer(null);
            for (int number = 0; !stops; number++) {
                producer.send(session.createTopic("NEWS"), session.createTextMessage("news-" + own + "-" + number));
                for (String name : names) {
                    producer.send(session.createQueue("to." + name), session.createTextMessage("order-" + own + "-" + number));
                    System.out.println("sent " + name + " news-" + own + "-" + number);
                    System.out.println("sent " + name + " order-" + own + "-" + number);
                }
                Thread.sleep(50);
            }
        } catch (JMSException | InterruptedException error) {
            System.out.println("failed " + error);
        }
    }
}
