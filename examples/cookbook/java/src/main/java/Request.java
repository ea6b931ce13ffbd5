// Asks the service on the queue `quotes` for the price of the argument.

import jakarta.jms.JMSContext;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.TemporaryQueue;

void main(String[] arguments) throws JMSException, TimeoutException {
    try (JMSContext context = Broker.connect(1)) {
        TemporaryQueue replies = context.createTemporaryQueue();
        context.createProducer()
                .setJMSReplyTo(replies)
                .setJMSCorrelationID(UUID.randomUUID().toString())
                .setTimeToLive(10_000)
                .send(context.createQueue("quotes"), arguments[0]);
        Message reply = context.createConsumer(replies).receive(10_000);
        if (reply == null) {
            throw new TimeoutException("no reply within 10 s");
        }
        reply.acknowledge();
        IO.println(Broker.text(reply));
    }
}
