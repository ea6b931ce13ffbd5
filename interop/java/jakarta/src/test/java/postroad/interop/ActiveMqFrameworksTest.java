package postroad.interop;

import static org.junit.jupiter.api.Assertions.assertEquals;

import jakarta.jms.TextMessage;
import java.util.List;
import java.util.concurrent.atomic.AtomicInteger;
import org.apache.activemq.ActiveMQConnectionFactory;
import org.apache.camel.builder.RouteBuilder;
import org.apache.camel.component.jms.JmsComponent;
import org.apache.camel.impl.DefaultCamelContext;
import org.junit.jupiter.api.Test;
import org.messaginghub.pooled.jms.JmsPoolConnectionFactory;
import org.springframework.jms.core.JmsTemplate;
import org.springframework.jms.listener.DefaultMessageListenerContainer;
import org.springframework.jms.listener.SessionAwareMessageListener;

/** ActiveMQ's client under Spring with pooled-jms, and under Camel. */
class ActiveMqFrameworksTest extends ActiveMqBase {
    @Test
    void springsTemplateAsksAListenerThatFailsOnceThroughAPool() throws Exception {
        JmsPoolConnectionFactory pool = new JmsPoolConnectionFactory();
        pool.setConnectionFactory(new ActiveMQConnectionFactory(broker.openWireAddress() + "?jms.redeliveryPolicy.initialRedeliveryDelay=0"));
        String name = queue().getQueueName();
        AtomicInteger calls = new AtomicInteger();
        DefaultMessageListenerContainer container = new DefaultMessageListenerContainer();
        container.setConnectionFactory(pool);
        container.setDestinationName(name);
        container.setSessionTransacted(true);
        container.setReceiveTimeout(50);
        container.setMessageListener((SessionAwareMessageListener<TextMessage>) (question, session) -> {
            send(session, question.getJMSReplyTo(), question.getText() + calls.incrementAndGet());
            if (calls.get() == 1) {
                throw new IllegalStateException("the first attempt fails");
            }
        });
        container.afterPropertiesSet();
        container.start();
        try {
            JmsTemplate template = new JmsTemplate(pool);
            template.setReceiveTimeout(PATIENCE_MS);
            assertEquals("a2", text(template.sendAndReceive(name, session -> session.createTextMessage("a"))));
            String other = queue().getQueueName();
            List.of("b", "c").forEach(text -> template.convertAndSend(other, text));
            assertEquals(List.of("b", "c"), List.of(template.receiveAndConvert(other), template.receiveAndConvert(other)));
        } finally {
            container.shutdown();
            pool.stop();
        }
    }

    @Test
    void camelAsksAndAnswers() throws Exception {
        String endpoint = "jms:queue:" + queue().getQueueName() + "?receiveTimeout=50";
        try (DefaultCamelContext camel = new DefaultCamelContext()) {
            camel.addComponent("jms", JmsComponent.jmsComponent(new ActiveMQConnectionFactory(broker.openWireAddress())));
            camel.addRoutes(new RouteBuilder() {
                @Override
                public void configure() {
                    from(endpoint).process(exchange -> exchange.getMessage().setBody(exchange.getIn().getBody(String.class) + "!"));
                }
            });
            camel.start();
            assertEquals("a!", camel.createProducerTemplate().requestBody(endpoint, "a"));
        }
    }
}
