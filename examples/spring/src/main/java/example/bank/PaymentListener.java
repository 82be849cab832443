package example.bank;

import io.github.oncemq.jms.DatabaseRetry;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import org.springframework.jms.annotation.JmsListener;
import org.springframework.stereotype.Component;

/** The broker's side of a payment. */
@Component
class PaymentListener {
    private final Ledger ledger;

    PaymentListener(Ledger ledger) {
        this.ledger = ledger;
    }

    /**
     * Runs inside a JMS transaction, which Spring commits when the method returns, and so after the database. An
     * exception rolls it back, and the tenth rollback moves the message to DLQ.payments.
     *
     * <p>Each annotation is a container with one thread. After a failed commit, a container with more threads would
     * close the sessions of the others while they work.
     */
    @JmsListener(destination = "payments")
    @JmsListener(destination = "payments")
    void onPayment(Message payment) throws JMSException {
        DatabaseRetry.run(() -> ledger.book(payment));
    }
}
