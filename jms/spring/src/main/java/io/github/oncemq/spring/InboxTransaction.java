package io.github.oncemq.spring;

import io.github.oncemq.jms.DatabaseRetry;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.concurrent.Semaphore;
import javax.sql.DataSource;
import org.springframework.dao.DataAccessException;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.DataSourceUtils;
import org.springframework.transaction.CannotCreateTransactionException;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.TransactionStatus;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/** The database transaction in which a listener handles a message. Safe for use by several threads. */
final class InboxTransaction {
    private final JdbcTemplate jdbc;
    private final PlatformTransactionManager manager;
    private final TransactionDefinition definition;
    private final io.github.oncemq.jms.Inbox inbox;
    private final OutboxTemplate outbox;
    private final Semaphore turns;
    private final boolean limitsSilence;

    InboxTransaction(DataSource database, PlatformTransactionManager manager, TransactionDefinition definition,
            io.github.oncemq.jms.Inbox inbox, OutboxTemplate outbox, Semaphore turns, boolean limitsSilence) {
        jdbc = new JdbcTemplate(database);
        this.manager = manager;
        this.definition = definition;
        this.inbox = inbox;
        this.outbox = outbox;
        this.turns = turns;
        this.limitsSilence = limitsSilence;
    }

    /** Waits for a turn, and commits the work together with the message's ID, unless the message is a repeat. */
    void run(Message message, DatabaseRetry.Transaction<JMSException> work) throws JMSException {
        try {
            turns.acquire();
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
            throw new IllegalStateException("the listener was interrupted while it was waiting for the database", e);
        }
        try {
            runNow(message, work);
        } finally {
            turns.release();
        }
    }

    private void runNow(Message message, DatabaseRetry.Transaction<JMSException> work) throws JMSException {
        TransactionStatus status = begin();
        CommitCheck check;
        try {
            if (!TransactionSynchronizationManager.hasResource(jdbc.getDataSource())) {
                throw new IllegalStateException("@Inbox needs the transaction manager of the primary DataSource, not "
                        + manager.getClass().getSimpleName() + ": name it in @Transactional");
            }
            if (limitsSilence) {
                SilenceLimit.register(jdbc.getDataSource());
            }
            check = CommitCheck.register(jdbc.getDataSource());
            if (record(message)) {
                outbox.transactions.deriveIds(inbox.derivedIds(message));
                runWhole(message, work);
            }
        } catch (JMSException | RuntimeException | Error e) {
            rollBack(status, e);
            throw e;
        }
        manager.commit(status);
        check.requireConfirmed();
    }

    private boolean record(Message message) {
        return jdbc.execute((Connection connection) -> inbox.record(connection, message));
    }

    /** Runs the work, and throws if that has caught an SQL error with which the database ended the transaction. */
    private void runWhole(Message message, DatabaseRetry.Transaction<JMSException> work) throws JMSException {
        if (jdbc.execute((Connection open) -> open.getMetaData().getDatabaseProductName().equals("PostgreSQL"))) {
            work.run();
            jdbc.execute("SELECT 1"); // it would answer the commit with a silent rollback
            return;
        }
        // After a deadlock, MySQL runs the later statements in a new transaction, which lacks the savepoint.
        jdbc.execute("SAVEPOINT oncemq_work");
        work.run();
        try {
            jdbc.execute("RELEASE SAVEPOINT oncemq_work");
        } catch (DataAccessException e) {
            if (record(message)) { // otherwise a statement such as TRUNCATE has committed the earlier work
                throw new IllegalStateException("the database has rolled back the transaction of an @Inbox method, "
                        + "which went on: do not catch the exception of a deadlock", e);
            }
        }
    }

    /** No message is to blame if a data source fails, even with an exception of its own. */
    private TransactionStatus begin() {
        try {
            return manager.getTransaction(definition);
        } catch (CannotCreateTransactionException e) {
            String text = String.valueOf(e.getMostSpecificCause());
            throw new CannotCreateTransactionException(e.getMessage(), new SQLException(text, "08001", e));
        }
    }

    /** The first error decides whether the message is at fault, so a failed rollback must not replace it. */
    private void rollBack(TransactionStatus status, Throwable cause) {
        try {
            if (DatabaseRetry.isReadOnly(cause)) {
                dropConnection(cause);
            }
            manager.rollback(status);
        } catch (RuntimeException e) {
            cause.addSuppressed(e);
        }
    }

    /** After a failover, it may lead to the old server. The rollback then fails, and so the pool replaces it. */
    private void dropConnection(Throwable cause) {
        try {
            DataSourceUtils.getConnection(jdbc.getDataSource()).abort(Runnable::run);
        } catch (SQLException e) {
            cause.addSuppressed(e);
        }
    }
}
