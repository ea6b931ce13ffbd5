// Takes one job at a time from the queue `jobs`, and acknowledges it when it is done.

import jakarta.jms.JMSConsumer;
import jakarta.jms.JMSContext;
import jakarta.jms.JMSException;
import jakarta.jms.Message;

void convert(String file) throws InterruptedException {
    Thread.sleep(file.endsWith(".mp4") ? 3000 : 0);
}

void main() throws JMSException, InterruptedException {
    // Without prefetch, no job waits behind a slow one.
    try (JMSContext context = Broker.connect(0)) {
        JMSConsumer consumer = context.createConsumer(context.createQueue("jobs"));
        IO.println("waiting for jobs");
        while (true) {
            Message message = consumer.receive();
            String file = Broker.text(message);
            IO.println("started " + file);
            convert(file);
            message.acknowledge();
            IO.println("finished " + file);
        }
    }
}
