package example.bank;

import io.github.oncemq.jms.Inbox;
import io.github.oncemq.jms.Outbox;
import io.github.oncemq.jms.OutboxMessage;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import java.sql.Connection;
import java.sql.SQLException;
import java.time.Duration;
import java.time.Instant;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.scheduling.annotation.Scheduled;
import org.springframework.stereotype.Service;
import org.springframework.transaction.annotation.Transactional;

/** The database's side of a payment. */
@Service
public class Ledger {
    private final JdbcTemplate jdbc;
    private final Inbox inbox;
    private final Outbox outbox;

    Ledger(JdbcTemplate jdbc, Inbox inbox, Outbox outbox) {
        this.jdbc = jdbc;
        this.inbox = inbox;
        this.outbox = outbox;
    }

    /** Commits a booking with its receipt. Without rollbackFor, Spring would commit after a checked exception. */
    @Transactional(rollbackFor = Exception.class)
    public void book(Message payment) throws JMSException {
        if (!jdbc.execute((Connection connection) -> inbox.record(connection, payment))) {
            return;
        }
        String id = payment.getStringProperty("id");
        String account = payment.getStringProperty("account");
        long amount = payment.getLongProperty("amount");
        jdbc.update("INSERT INTO payments VALUES (?, ?, ?, true)", id, account, amount);
        jdbc.update("UPDATE accounts SET balance = balance + ? WHERE name = ?", amount, account);
        OutboxMessage receipt = OutboxMessage.to("receipts").duplicateId("receipt-" + id).text(id);
        jdbc.execute((Connection connection) -> outbox.add(connection, receipt));
    }

    /** Forgets the IDs of messages that can no longer come again. */
    @Scheduled(cron = "@daily")
    public void cleanInbox() throws SQLException {
        inbox.clean(jdbc.getDataSource(), Instant.now().minus(Duration.ofDays(30)));
    }
}
