import com.arjuna.ats.arjuna.common.arjPropertyManager;
import com.arjuna.ats.internal.arjuna.utils.ManualProcessId;
import jakarta.jms.ConnectionFactory;
import jakarta.jms.Queue;
import jakarta.jms.TextMessage;
import jakarta.transaction.TransactionManager;
import org.apache.activemq.ActiveMQXAConnectionFactory;
import org.apache.qpid.jms.JmsConnectionFactory;
import org.apache.qpid.jms.JmsQueue;
import org.apache.qpid.jms.policy.JmsDefaultPrefetchPolicy;
import org.messaginghub.pooled.jms.JmsPoolXAConnectionFactory;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.SpringBootConfiguration;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.context.annotation.Bean;
import org.springframework.jms.connection.CachingConnectionFactory;
import org.springframework.jms.core.JmsTemplate;
import org.springframework.transaction.jta.JtaTransactionManager;
import org.springframework.transaction.support.TransactionTemplate;

/** The example of docs/coming-from/ibm-mq.md: a Spring Boot application that asks an MQI service for a price, and books it with XA. */
@SpringBootConfiguration(proxyBeanMethods = false)
@EnableAutoConfiguration
public class Shop {
    @Bean
    ConnectionFactory connectionFactory(@Value("${shop.url}") String url) {
        var qpid = new JmsConnectionFactory(url);
        var prefetch = new JmsDefaultPrefetchPolicy();
        prefetch.setQueuePrefetch(0);
        qpid.setPrefetchPolicy(prefetch);
        var cached = new CachingConnectionFactory(qpid);
        cached.setSessionCacheSize(10);
        cached.setCacheConsumers(false);
        return cached;
    }

    @Bean
    Queue prices() {
        return new JmsQueue("queue:///PRICES?targetClient=1");
    }

    public static void main(String[] arguments) throws Exception {
        try (var context = SpringApplication.run(Shop.class, arguments)) {
            JmsTemplate template = context.getBean(JmsTemplate.class);
            template.setReceiveTimeout(60_000);
            TextMessage price = (TextMessage) template.sendAndReceive(context.getBean(Queue.class), session -> {
                TextMessage request = session.createTextMessage("pear");
                request.setStringProperty("shop", "berlin");
                return request;
            });
            book(context.getEnvironment().getProperty("shop.xa-url"), price.getText());
        }
    }

    /** Sends the text in two XA transactions, of which the first is rolled back. */
    private static void book(String url, String text) throws Exception {
        // With these settings Narayana opens no port.
        arjPropertyManager.getCoreEnvironmentBean().setProcessImplementationClassName(ManualProcessId.class.getName());
        arjPropertyManager.getCoreEnvironmentBean().setPid(1);
        arjPropertyManager.getCoordinatorEnvironmentBean().setTransactionStatusManagerEnable(false);
        TransactionManager narayana = com.arjuna.ats.jta.TransactionManager.transactionManager();

        var pool = new JmsPoolXAConnectionFactory();
        pool.setConnectionFactory(new ActiveMQXAConnectionFactory(url));
        pool.setTransactionManager(narayana);
        var transactions = new TransactionTemplate(new JtaTransactionManager(narayana));
        for (String outcome : new String[] {"rolled back", "committed"}) {
            transactions.executeWithoutResult(status -> {
                new JmsTemplate(pool).convertAndSend("BOOKINGS", text + ", " + outcome);
                if (outcome.equals("rolled back")) {
                    status.setRollbackOnly();
                }
            });
        }
        pool.stop();
    }
}
