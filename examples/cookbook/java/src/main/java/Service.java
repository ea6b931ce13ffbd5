// Replies to the requests in the queue `quotes`.

import jakarta.jms.JMSConsumer;
import jakarta.jms.JMSContext;
import jakarta.jms.JMSException;
import jakarta.jms.JMSRuntimeException;
import jakarta.jms.Message;

void main() throws JMSException {
    try (JMSContext context = Broker.connect(0)) {
        JMSConsumer requests = context.createConsumer(context.createQueue("quotes"));
        IO.println("waiting for requests");
        while (true) {
            Message request = requests.receive();
            String id = Objects.toString(request.getJMSCorrelationID(), request.getJMSMessageID());
            try {
                context.createProducer().setJMSCorrelationID(id).send(request.getJMSReplyTo(), Broker.text(request) + " costs 42");
            } catch (JMSRuntimeException _) {
                System.err.println("dropped a reply: its client has left");
            }
            request.acknowledge();
        }
    }
}
