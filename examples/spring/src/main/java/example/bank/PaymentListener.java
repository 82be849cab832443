package example.bank;

import jakarta.jms.JMSException;
import jakarta.jms.Message;
import org.springframework.jms.annotation.JmsListener;
import org.springframework.jms.core.JmsTemplate;
import org.springframework.stereotype.Component;

/** The broker's side of a payment. */
@Component
class PaymentListener {
    private final Ledger ledger;
    private final DatabaseRetry retry;
    private final JmsTemplate jms;

    PaymentListener(Ledger ledger, DatabaseRetry retry, JmsTemplate jms) {
        this.ledger = ledger;
        this.retry = retry;
        this.jms = jms;
    }

    /**
     * Runs inside a JMS transaction, which Spring commits when the method returns, and so after the database. An
     * exception rolls it back, and the tenth rollback moves the message to DLQ.payments.
     */
    @JmsListener(destination = "payments")
    void onPayment(Message payment) throws JMSException, InterruptedException {
        String id = payment.getStringProperty("id");
        String account = payment.getStringProperty("account");
        long amount = payment.getLongProperty("amount");
        retry.run(() -> ledger.book(id, account, amount));
        // JmsTemplate joins the JMS transaction. A redelivered payment needs its receipt too, because the earlier one
        // was rolled back together with the acknowledgement.
        jms.convertAndSend("receipts", id);
    }
}
