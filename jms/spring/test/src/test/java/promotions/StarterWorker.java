package promotions;

import io.github.oncemq.spring.Inbox;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jms.annotation.JmsListener;
import org.springframework.messaging.handler.annotation.SendTo;

/** Two workers and a relay for booking_services_test.go. */
@SpringBootApplication
class StarterWorker {
    private final JdbcTemplate jdbc;

    StarterWorker(JdbcTemplate jdbc) {
        this.jdbc = jdbc;
    }

    public static void main(String[] args) {
        SpringApplication.run(StarterWorker.class, args);
    }

    @JmsListener(destination = "orders.spring", concurrency = "2-2")
    @Inbox("spring")
    @SendTo("receipts.spring")
    String book(String order) {
        return jdbc.queryForObject("SELECT book(?)", String.class, order);
    }
}
