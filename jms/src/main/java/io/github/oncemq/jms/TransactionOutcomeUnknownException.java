package io.github.oncemq.jms;

import jakarta.jms.JMSException;

/**
 * A transaction may be committed or not, and nobody could say (S6). Call commit again, or keep the id for {@link OncemqConnectionFactory#resolve(String)}. Of a
 * JMSContext it is the cause of a JMSRuntimeException.
 */
public final class TransactionOutcomeUnknownException extends JMSException {
    private static final long serialVersionUID = 1;

    private final String id;

    TransactionOutcomeUnknownException(String id, JMSException why) {
        super("the outcome of transaction " + id + " is unknown: " + why.getMessage());
        this.id = id;
        initCause(why);
    }

    /** The transaction's identity for ever (C1), at most 53 characters of ASCII. */
    public String getTransactionId() {
        return id;
    }
}
