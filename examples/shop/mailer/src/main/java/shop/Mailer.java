package shop;

import io.github.oncemq.spring.Inbox;
import jakarta.persistence.EntityManager;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.jms.annotation.JmsListener;

/** Writes a receipt for each paid order. */
@SpringBootApplication
public class Mailer {
    private final EntityManager entities;

    Mailer(EntityManager entities) {
        this.entities = entities;
    }

    /** Runs until it is stopped. */
    public static void main(String[] args) {
        SpringApplication.run(Mailer.class, args);
    }

    @JmsListener(destination = "topic://paid::mailer", concurrency = "4-4")
    @Inbox("mailer")
    void mail(Order order) {
        entities.persist(new Receipt(order));
    }
}
