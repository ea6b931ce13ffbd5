import org.apache.qpid.jms.JmsConnectionFactory;

/** The program at the head office of `postroad demo factory`: it prints each message of the queue EVENTS. */
public class Office {
    public static void main(String[] arguments) {
        try (var context = new JmsConnectionFactory(arguments[0]).createContext()) {
            var events = context.createConsumer(context.createQueue("EVENTS"));
            System.out.println("ready");
            for (String event; (event = events.receiveBody(String.class)) != null;) {
                System.out.println("event " + event);
            }
        }
    }
}
