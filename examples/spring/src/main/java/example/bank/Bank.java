package example.bank;

import io.github.oncemq.jms.OncemqConnectionFactory;
import jakarta.jms.ConnectionFactory;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.context.annotation.Bean;

/** Books each payment from a queue exactly once, and sends exactly one receipt for each message. */
@SpringBootApplication
public class Bank {
    public static void main(String[] args) {
        SpringApplication.run(Bank.class, args);
    }

    /** This is the only code that is specific to OncemQ. Spring Boot uses it for listeners and for JmsTemplate. */
    @Bean
    ConnectionFactory connectionFactory(
            @Value("${broker.uri}") String uri,
            @Value("${broker.user:#{null}}") String user,
            @Value("${broker.password:#{null}}") String password) {
        return new OncemqConnectionFactory(user, password, uri);
    }
}
