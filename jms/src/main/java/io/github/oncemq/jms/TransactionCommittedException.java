package io.github.oncemq.jms;

/**
 * Thrown by rollback() after a commit with an unknown outcome, if that transaction turns out to be committed. Its work
 * has taken effect and must not be repeated. The session is usable. A JMSContext throws an IllegalStateRuntimeException
 * with this exception as its cause.
 */
public final class TransactionCommittedException extends jakarta.jms.IllegalStateException {
    private static final long serialVersionUID = 1;

    private final String id;

    TransactionCommittedException(String id) {
        super("transaction " + id + " can't be rolled back: it was committed");
        this.id = id;
    }

    /** Returns the ID that {@link TransactionOutcomeUnknownException#getTransactionId()} gave for the transaction. */
    public String getTransactionId() {
        return id;
    }
}
