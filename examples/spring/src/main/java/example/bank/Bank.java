package example.bank;

import io.github.oncemq.jms.Inbox;
import io.github.oncemq.jms.OncemqConnectionFactory;
import io.github.oncemq.jms.Outbox;
import io.github.oncemq.jms.OutboxRelay;
import java.sql.SQLException;
import javax.sql.DataSource;
import org.messaginghub.pooled.jms.JmsPoolConnectionFactory;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Primary;
import org.springframework.scheduling.annotation.EnableScheduling;

/** Turns each order into exactly one payment message, one booking and one receipt. */
@SpringBootApplication
@EnableScheduling
public class Bank {
    public static void main(String[] args) {
        SpringApplication.run(Bank.class, args);
    }

    @Bean
    OncemqConnectionFactory broker(
            @Value("${broker.uri}") String uri,
            @Value("${broker.user:#{null}}") String user,
            @Value("${broker.password:#{null}}") String password) {
        return new OncemqConnectionFactory(user, password, uri);
    }

    /** Spring Boot uses the primary factory for listeners and for JmsTemplate. */
    @Bean(destroyMethod = "stop")
    @Primary
    JmsPoolConnectionFactory pool(OncemqConnectionFactory broker) {
        JmsPoolConnectionFactory pool = new JmsPoolConnectionFactory();
        pool.setConnectionFactory(broker);
        return pool;
    }

    @Bean
    Inbox inbox(DataSource database) throws SQLException {
        Inbox inbox = new Inbox("ledger");
        inbox.createTable(database);
        return inbox;
    }

    @Bean
    Outbox outbox(DataSource database) throws SQLException {
        Outbox outbox = new Outbox();
        outbox.createTable(database);
        return outbox;
    }

    /** Spring closes the relay when it shuts down. */
    @Bean
    OutboxRelay relay(Outbox outbox, DataSource database, OncemqConnectionFactory broker) {
        return outbox.startRelay(database, broker);
    }
}
