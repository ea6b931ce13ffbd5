// Reports failed payments to the broker, which retries them with back-off.

import jakarta.jms.JMSConsumer;
import jakarta.jms.JMSContext;
import jakarta.jms.JMSException;
import jakarta.jms.Message;

/** Stands for a payment service: "flaky" succeeds at the third attempt, and "hopeless" never does. */
void charge(String payment, int attempt) throws TimeoutException {
    if (payment.equals("invalid")) {
        throw new IllegalArgumentException(payment);
    }
    if (payment.equals("hopeless") || (payment.equals("flaky") && attempt < 3)) {
        throw new TimeoutException(payment);
    }
}

void main() throws JMSException {
    try (JMSContext context = Broker.connect(0)) {
        JMSConsumer consumer = context.createConsumer(context.createQueue("payments"));
        IO.println("waiting for payments");
        while (true) {
            Message message = consumer.receive();
            String payment = Broker.text(message);
            int attempt = message.getIntProperty("JMSXDeliveryCount");
            try {
                charge(payment, attempt);
                message.acknowledge();
                IO.println(payment + ": paid");
            } catch (TimeoutException _) {
                Broker.fail(message);
                IO.println(payment + ": attempt " + attempt + " failed");
            } catch (IllegalArgumentException _) {
                Broker.reject(message);
                IO.println(payment + ": rejected");
            }
        }
    }
}
