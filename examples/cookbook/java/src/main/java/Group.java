// Joins the consumer group that the argument names. Each group gets every event, and its members share them.

import jakarta.jms.JMSConsumer;
import jakarta.jms.JMSContext;
import jakarta.jms.JMSException;
import jakarta.jms.Message;

void main(String[] arguments) throws JMSException {
    String group = arguments[0];
    // Set no client id: only connections with the same one would share the subscription.
    try (JMSContext context = Broker.connect(10)) {
        JMSConsumer consumer = context.createSharedDurableConsumer(context.createTopic("shop/#"), group);
        IO.println("joined " + group);
        while (true) {
            Message message = consumer.receive();
            IO.println(group + " got " + Broker.text(message));
            message.acknowledge();
        }
    }
}
