package postroad.interop;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.Test;
import org.springframework.boot.SpringBootConfiguration;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.jms.annotation.JmsListener;
import org.springframework.jms.core.JmsTemplate;
import org.springframework.messaging.handler.annotation.SendTo;

/** A program with Spring Boot's starter for ActiveMQ, of which only the broker's address is set. */
class ActiveMqSpringBootTest extends ActiveMqBase {
    @SpringBootConfiguration(proxyBeanMethods = false)
    @EnableAutoConfiguration
    static class Shop {
        private final AtomicInteger attempts = new AtomicInteger();

        @JmsListener(destination = "ORDERS")
        @SendTo("INVOICES")
        public String bill(String order) {
            if (attempts.incrementAndGet() == 1) {
                throw new IllegalStateException("the first attempt fails");
            }
            return order + " at attempt " + attempts;
        }
    }

    @Test
    void aListenerThatFailsOnceAnswersTheTemplate() {
        String url = "spring.activemq.broker-url=" + broker.openWireAddress();
        try (var program = new SpringApplicationBuilder(Shop.class).properties(url, "spring.main.banner-mode=off").run()) {
            JmsTemplate template = program.getBean(JmsTemplate.class);
            template.setReceiveTimeout(PATIENCE_MS);
            template.convertAndSend("ORDERS", "tea");
            assertEquals("tea at attempt 2", template.receiveAndConvert("INVOICES"));
        }
    }
}
