// Sends each argument to the queue `jobs`.

import jakarta.jms.JMSContext;

void main(String[] jobs) {
    try (JMSContext context = Broker.connect(0)) {
        for (String job : jobs) {
            // Messages are persistent by default, and send() returns when they are on disk.
            context.createProducer().send(context.createQueue("jobs"), job);
            IO.println("submitted " + job);
        }
    }
}
