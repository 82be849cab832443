import jakarta.jms.ConnectionFactory;
import java.io.IOException;
import java.util.concurrent.ThreadLocalRandom;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.context.ApplicationContext;
import org.springframework.context.annotation.Import;
import org.springframework.jms.TransactionRolledBackException;
import org.springframework.jms.annotation.JmsListener;
import org.springframework.jms.core.JmsTemplate;
import org.springframework.messaging.handler.annotation.SendTo;

/**
 * A Spring Boot program with the starter of ActiveMQ or Artemis, and with no guard against duplicates. Its listener
 * answers each order with a receipt. With the property shop.sends, it also sends numbered orders until it gets input,
 * and then prints "sent", their number, and the number of rollbacks.
 */
@EnableAutoConfiguration
@Import(Listeners.class)
public class Shop {
    private static final int WORK_MILLIS = 40;

    /** Runs the program. The arguments are Spring's properties. */
    public static void main(String[] args) throws IOException {
        ApplicationContext context = SpringApplication.run(Shop.class, args);
        System.out.println("factory " + context.getBean(ConnectionFactory.class).getClass().getSimpleName());
        if (context.getEnvironment().containsProperty("shop.sends")) {
            sendOrders(context.getBean(JmsTemplate.class));
        }
    }

    /** Believes a rollback, so a false one doubles an order. Any other error ends the program. */
    private static void sendOrders(JmsTemplate jms) throws IOException {
        int sent = 0;
        int rollbacks = 0;
        while (System.in.available() == 0) {
            try {
                jms.convertAndSend("orders", Integer.toString(sent));
                sent++;
            } catch (TransactionRolledBackException e) {
                rollbacks++;
            } catch (RuntimeException e) {
                e.printStackTrace();
                Runtime.getRuntime().halt(1);
            }
        }
        System.out.println("sent " + sent + " " + rollbacks);
    }

    /** Returns the receipt, which Spring sends in the transaction that acknowledges the order. */
    @JmsListener(destination = "orders")
    @SendTo("receipts")
    public String onOrder(String order) throws InterruptedException {
        Thread.sleep(ThreadLocalRandom.current().nextInt(WORK_MILLIS)); // so that a failure finds threads at work
        return order;
    }
}
