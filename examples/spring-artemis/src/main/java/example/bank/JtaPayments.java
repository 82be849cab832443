package example.bank;

import jakarta.jms.JMSException;
import jakarta.jms.Message;
import org.springframework.context.annotation.Profile;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jms.annotation.JmsListener;
import org.springframework.jms.core.JmsTemplate;
import org.springframework.stereotype.Component;

/** Handles a payment in one JTA transaction. The broker and the database commit together, so nothing repeats. */
@Component
@Profile("jta")
class JtaPayments {
    private final JdbcTemplate jdbc;
    private final JmsTemplate jms;

    JtaPayments(JdbcTemplate jdbc, JmsTemplate jms) {
        this.jdbc = jdbc;
        this.jms = jms;
    }

    /** Spring has begun the transaction before it received the message, and commits when this returns. */
    @JmsListener(destination = "payments")
    void onPayment(Message payment) throws JMSException {
        String id = payment.getStringProperty("id");
        String account = payment.getStringProperty("account");
        long amount = payment.getLongProperty("amount");
        jdbc.update("INSERT INTO payments VALUES (?, ?, ?, true)", id, account, amount);
        jdbc.update("UPDATE accounts SET balance = balance + ? WHERE name = ?", amount, account);
        jms.convertAndSend("receipts", id);
    }
}
