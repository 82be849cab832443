package ledger;

import io.github.oncemq.spring.Inbox;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.http.HttpStatus;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jms.annotation.JmsListener;
import org.springframework.jms.core.JmsTemplate;
import org.springframework.transaction.annotation.Transactional;
import org.springframework.web.bind.annotation.PathVariable;
import org.springframework.web.bind.annotation.PutMapping;
import org.springframework.web.bind.annotation.RestController;
import org.springframework.web.server.ResponseStatusException;

/** A service for spring_template_test.go, which sends only with JmsTemplate. */
@SpringBootApplication
@RestController
class PlainShop {
    private final JdbcTemplate jdbc;
    private final JmsTemplate jms;

    PlainShop(JdbcTemplate jdbc, JmsTemplate jms) {
        this.jdbc = jdbc;
        this.jms = jms;
    }

    public static void main(String[] args) {
        SpringApplication.run(PlainShop.class, args);
    }

    /** Every third order fails after its sends. Nobody subscribes to the topic. */
    @PutMapping("/orders/{id}")
    @Transactional
    public void place(@PathVariable int id) {
        jdbc.update("INSERT INTO orders VALUES (?)", id);
        jms.convertAndSend("announced", String.valueOf(id));
        jms.convertAndSend("orders", String.valueOf(id));
        jms.convertAndSend("topic://news", String.valueOf(id));
        if (id % 3 == 0) {
            throw new ResponseStatusException(HttpStatus.CONFLICT, "out of stock");
        }
    }

    @JmsListener(destination = "orders", concurrency = "4-4")
    @Inbox("billing")
    public void bill(String id) {
        jdbc.update("INSERT INTO bills VALUES (?)", Integer.valueOf(id));
        jms.convertAndSend("receipts", id);
    }
}
