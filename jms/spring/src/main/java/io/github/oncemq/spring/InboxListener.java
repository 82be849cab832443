package io.github.oncemq.spring;

import io.github.oncemq.jms.DatabaseRetry;
import io.github.oncemq.jms.OncemqConnectionFactory;
import io.github.oncemq.jms.Reject;
import io.github.oncemq.jms.RetryLater;
import jakarta.jms.BytesMessage;
import jakarta.jms.ConnectionFactory;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.Session;
import jakarta.jms.StreamMessage;
import java.net.SocketTimeoutException;
import java.sql.SQLException;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.locks.LockSupport;
import java.util.function.Predicate;
import java.util.stream.Stream;
import org.springframework.dao.OptimisticLockingFailureException;
import org.springframework.jms.listener.AbstractMessageListenerContainer;
import org.springframework.jms.listener.SessionAwareMessageListener;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/** Stands between a container and Spring's listener for an {@link Inbox} method, and has its transaction retried. */
final class InboxListener implements SessionAwareMessageListener<Message> {
    private static final int CONFLICT_TRIES = 5;
    private static final long FIRST_PAUSE_NANOS = TimeUnit.MILLISECONDS.toNanos(50);
    /** Spring does not translate it if the method flushes an EntityManager itself. JPA may be missing. */
    private static final String JPA_CONFLICT = "jakarta.persistence.OptimisticLockException";
    private static final int MAX_CAUSES = 32; // a chain of causes can be a circle

    private final AbstractMessageListenerContainer container;
    private final SessionAwareMessageListener<Message> listener;
    private final InboxTransaction transaction;
    private final OutboxTemplate outbox;
    private final TemplateSends sends;

    @SuppressWarnings("unchecked") // an annotated method's listener takes every kind of message
    InboxListener(AbstractMessageListenerContainer container, InboxTransaction transaction, OutboxTemplate outbox,
            TemplateSends sends) {
        this.container = container;
        listener = (SessionAwareMessageListener<Message>) container.getMessageListener();
        this.transaction = transaction;
        this.outbox = outbox;
        this.sends = sends;
    }

    @Override
    public void onMessage(Message message, Session session) throws JMSException {
        for (int tries = 1; true; tries++) {
            try {
                outlastDatabaseTrouble(message, session);
                return;
            } catch (RuntimeException e) {
                if (tries == CONFLICT_TRIES || !isConflict(e)) {
                    throw e;
                }
            }
            LockSupport.parkNanos(ThreadLocalRandom.current().nextLong(FIRST_PAUSE_NANOS << (tries - 1)));
        }
    }

    private static boolean isConflict(Throwable error) {
        Throwable decisive = firstCause(error, cause -> isChoice(cause)
                || cause instanceof OptimisticLockingFailureException
                || cause.getClass().getName().equals(JPA_CONFLICT));
        return decisive != null && !isChoice(decisive);
    }

    private static boolean isChoice(Throwable error) {
        return error instanceof RetryLater || error instanceof Reject;
    }

    /** Returns the outermost RetryLater or Reject among an error and its causes, or null. */
    static Throwable choiceIn(Throwable error) {
        return firstCause(error, InboxListener::isChoice);
    }

    /** Returns the outermost match among an error and its causes, or null. */
    private static Throwable firstCause(Throwable error, Predicate<Throwable> matches) {
        return Stream.iterate(error, cause -> cause != null, Throwable::getCause).limit(MAX_CAUSES)
                .filter(matches).findFirst().orElse(null);
    }

    private void outlastDatabaseTrouble(Message message, Session session) throws JMSException {
        if (Beans.rootOf(container.getConnectionFactory()) instanceof OncemqConnectionFactory) {
            try {
                attempt(message, session);
                return;
            } catch (JMSException | RuntimeException e) {
                if (DatabaseRetry.isTransient(e) && choiceIn(e) == null) {
                    throw new RetryLater(reasonOf(e), e);
                }
                throw e;
            }
        }
        // Another factory cannot return a message without counting a failure, so the thread holds it.
        AtomicInteger attempts = new AtomicInteger();
        DatabaseRetry.run(() -> {
            if (attempts.incrementAndGet() > 1 && !container.isRunning()) {
                throw new IllegalStateException("the listener has stopped while it was waiting for the database");
            }
            attempt(message, session);
        });
    }

    private static String reasonOf(Exception trouble) {
        String reason = String.valueOf(firstCause(trouble, SQLException.class::isInstance));
        return firstCause(trouble, SocketTimeoutException.class::isInstance) == null ? reason
                : "the database has not answered in time; if a statement needs longer, raise socketTimeout, or without "
                        + "that the timeout of @Transactional: " + reason;
    }

    /**
     * Templates use the session that is bound to the thread, so this binds one that sends through the outbox. After the
     * commit they use their own: the listener's may yet be rolled back, and the inbox would then skip the repeat.
     */
    private void attempt(Message message, Session session) throws JMSException {
        ConnectionFactory factory = container.getConnectionFactory();
        var diverted = new DivertedSession(
                sends, factory, null, Session.SESSION_TRANSACTED, () -> withoutProducers(session));
        var bound = TemplateSession.bind(factory, diverted.jms);
        try {
            transaction.run(message, () -> {
                TransactionSynchronizationManager.registerSynchronization(bound);
                rewind(message);
                listener.onMessage(message, outbox.session);
            });
        } finally {
            bound.restore();
        }
    }

    /** A callback after a rollback may send, because Spring would only log the exception. */
    private Session withoutProducers(Session session) {
        return Proxies.of(Session.class, session, call -> {
            if (call.name().equals("createProducer") && !outbox.transactions.hasEnded()) {
                throw new IllegalStateException("a crash could lose a message that a template sends from an @Inbox "
                        + "method past the outbox: send it in the method's transaction, or as the return value");
            }
            return call.proceed();
        });
    }

    /** An earlier attempt may have read the body. */
    private static void rewind(Message message) throws JMSException {
        if (message instanceof BytesMessage bytes) {
            bytes.reset();
        } else if (message instanceof StreamMessage stream) {
            stream.reset();
        }
    }
}
