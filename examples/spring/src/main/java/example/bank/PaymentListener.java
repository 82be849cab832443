package example.bank;

import io.github.oncemq.spring.Inbox;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jms.annotation.JmsListener;
import org.springframework.messaging.handler.annotation.SendTo;
import org.springframework.stereotype.Component;

/** Books payments, in four threads. */
@Component
class PaymentListener {
    private final JdbcTemplate jdbc;

    PaymentListener(JdbcTemplate jdbc) {
        this.jdbc = jdbc;
    }

    /**
     * Returns the receipt, which is committed together with the booking. An exception rolls both back, and an hour
     * of them moves the message to DLQ.payments.
     */
    @JmsListener(destination = "payments", concurrency = "4-4")
    @Inbox("ledger")
    @SendTo("receipts")
    String onPayment(Message payment) throws JMSException {
        String id = payment.getStringProperty("id");
        String account = payment.getStringProperty("account");
        long amount = payment.getLongProperty("amount");
        jdbc.update("INSERT INTO payments VALUES (?, ?, ?, true)", id, account, amount);
        jdbc.update("UPDATE accounts SET balance = balance + ? WHERE name = ?", amount, account);
        return id;
    }
}
