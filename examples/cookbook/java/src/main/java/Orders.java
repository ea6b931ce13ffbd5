// With the argument `send`, sends an order as JSON. With `receive`, prints the orders of any sender.

import com.fasterxml.jackson.annotation.JsonIgnoreProperties;
import com.fasterxml.jackson.annotation.JsonProperty;
import jakarta.jms.JMSConsumer;
import jakarta.jms.JMSContext;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import tools.jackson.core.JacksonException;
import tools.jackson.databind.ObjectMapper;

@JsonIgnoreProperties(ignoreUnknown = true)
record Order(@JsonProperty(required = true) long id, @JsonProperty(required = true) String item) {}

static final ObjectMapper JSON = new ObjectMapper();

void send(JMSContext context) {
    // Send a TextMessage: only Java can read an ObjectMessage.
    String text = JSON.writeValueAsString(new Order(4711, "Käse"));
    context.createProducer().send(context.createQueue("orders"), text);
    IO.println("sent " + text);
}

/** Returns null for a text that is no order. */
Order parse(String text) {
    try {
        return JSON.readValue(text, Order.class);
    } catch (JacksonException _) {
        return null;
    }
}

void receive(JMSContext context) throws JMSException {
    JMSConsumer consumer = context.createConsumer(context.createQueue("orders"));
    IO.println("waiting for orders");
    while (true) {
        Message message = consumer.receive();
        Order order = parse(Broker.text(message));
        if (order == null) {
            Broker.reject(message);
            IO.println("rejected a message that is no order");
        } else {
            IO.println("order " + order.id() + ": " + order.item());
            message.acknowledge();
        }
    }
}

void main(String[] arguments) throws JMSException {
    try (JMSContext context = Broker.connect(10)) {
        if (arguments[0].equals("send")) {
            send(context);
        } else {
            receive(context);
        }
    }
}
