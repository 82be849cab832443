package io.github.oncemq.jms;

import jakarta.jms.JMSContext;
import jakarta.jms.JMSException;
import jakarta.jms.JMSProducer;
import jakarta.jms.JMSRuntimeException;
import jakarta.jms.MessageProducer;
import jakarta.jms.Session;
import jakarta.jms.TransactionRolledBackException;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicReference;

/**
 * The transactions of one session or context. Each is named before its commit, so that its outcome can be asked for, and with the number of operations that the
 * application has seen: Qpid JMS drops an acknowledgement silently while it has no connection, and the broker commits no transaction that has another number (C4).
 */
final class Transactions {
    private static final String NAMES = "$oncemq.tx";

    private interface Step {
        void take() throws JMSException;
    }

    private interface Namer {
        void send(String name) throws JMSException;
    }

    private final Outcomes outcomes;
    private final Namer namer;
    private final Step commit;
    private final Step rollback;
    private final AtomicInteger operations = new AtomicInteger();
    private final AtomicReference<Token> idle = new AtomicReference<>(); // empty during a commit, since any thread may close
    private volatile String unknown; // the id of the last transaction, while the application doesn't know its outcome

    Transactions(Outcomes outcomes, Session session) throws JMSException {
        this.outcomes = outcomes;
        MessageProducer names = session.createProducer(session.createQueue(NAMES));
        namer = name -> names.send(session.createTextMessage(name));
        commit = session::commit;
        rollback = session::rollback;
    }

    Transactions(Outcomes outcomes, JMSContext context) {
        this.outcomes = outcomes;
        namer = name -> {
            JMSProducer names = context.createProducer(); // not before: setClientID has to come first
            names.send(context.createQueue(NAMES), name);
        };
        commit = context::commit;
        rollback = context::rollback;
    }

    /** Counts a message that was sent, or is given to the application. */
    void count() {
        operations.incrementAndGet();
    }

    void commit() throws JMSException {
        int count = operations.getAndSet(0);
        if (count > 0) {
            unknown = null;
            commit(count);
        } else if (unknown != null) { // never an empty success (C10)
            resolve(null);
        } else {
            commit.take();
        }
    }

    private void commit(int count) throws JMSException {
        Token token;
        String id;
        try {
            token = idle.getAndSet(null);
            if (token == null || token.stale()) {
                token = outcomes.takeToken();
            }
            id = token.next();
            namer.send(id + "/" + count);
        } catch (JMSException | JMSRuntimeException e) {
            rollback.take();
            throw rolledBack(e);
        }
        try {
            commit.take();
        } catch (JMSException | JMSRuntimeException e) {
            unknown = id;
            resolve(e);
        } finally {
            // One with an unknown outcome is used no more: 1,000 numbers later the broker would forget that (C2).
            idle.set(unknown == null ? token : null);
        }
    }

    /** Returns where the last transaction is committed. */
    private void resolve(Exception cause) throws JMSException {
        boolean committed = outcomes.committed(unknown);
        unknown = null;
        try {
            rollback.take(); // Qpid JMS may have doomed the next transaction too, which is still empty (S3)
        } catch (JMSException | JMSRuntimeException e) {
            // The outcome is what the caller has to hear; of a session that is gone its next call tells.
        }
        if (!committed) {
            throw rolledBack(cause);
        }
    }

    private static JMSException rolledBack(Exception cause) {
        return (JMSException) new TransactionRolledBackException("rolled back" + (cause == null ? "" : ": " + cause.getMessage())).initCause(cause);
    }

    /** Right behind a commit of unknown outcome it returns only where that one is rolled back (C10). */
    void rollback() throws JMSException {
        String id = unknown;
        boolean committed = operations.getAndSet(0) == 0 && id != null && outcomes.committed(id);
        unknown = null;
        rollback.take();
        if (committed) {
            throw new jakarta.jms.IllegalStateException("transaction " + id + " can't be rolled back: it was committed");
        }
    }

    void close() {
        operations.set(0);
        Token token = idle.getAndSet(null);
        if (token != null) {
            outcomes.giveBack(token);
        }
    }
}
