package io.github.oncemq.spring;

import io.github.oncemq.jms.Outbox;
import io.github.oncemq.jms.OutboxMessage;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.IdentityHashMap;
import java.util.List;
import java.util.Map;
import java.util.function.Consumer;
import javax.sql.DataSource;
import org.springframework.dao.InvalidDataAccessResourceUsageException;
import org.springframework.jdbc.BadSqlGrammarException;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.transaction.ConfigurableTransactionManager;
import org.springframework.transaction.IllegalTransactionStateException;
import org.springframework.transaction.TransactionExecution;
import org.springframework.transaction.TransactionExecutionListener;
import org.springframework.transaction.TransactionStatus;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/**
 * Collects each transaction's messages, and writes them as its last step. The locks of their groups then come after
 * those of all rows, including the ones that JPA writes late, and so cause no deadlock.
 *
 * <p>It listens to the transaction managers, because they call a listener after all synchronizations. A send from an
 * event listener that runs before the commit is therefore included, and one after it is refused.
 */
final class OutboxTransactions {
    final RelayRunner relay;

    private final DataSource database;
    private final JdbcTemplate jdbc;
    private final Outbox outbox;

    OutboxTransactions(DataSource database, Outbox outbox, RelayRunner relay) {
        this.database = database;
        this.outbox = outbox;
        this.relay = relay;
        jdbc = new JdbcTemplate(database);
    }

    /** Returns the messages of the thread's transaction, or throws IllegalTransactionStateException with advice. */
    Pending current() {
        Pending pending = find();
        if (hasEnded()) {
            throw new IllegalTransactionStateException("the outbox cannot take this message, because the transaction "
                    + "has ended. " + EventWiring.CURE);
        }
        if (pending == null) {
            throw new IllegalTransactionStateException("the outbox needs a transaction on the primary DataSource: "
                    + "send from a @Transactional or @Inbox method, or use JmsTemplate if no data changes");
        }
        if (TransactionSynchronizationManager.isCurrentTransactionReadOnly()) {
            throw new IllegalTransactionStateException(
                    "the outbox cannot write in a read-only transaction: remove readOnly from @Transactional");
        }
        return pending;
    }

    /** Reports whether the thread is in a transaction that covers the outbox's table. */
    boolean isJoined() {
        return find() != null;
    }

    /** Reports whether the thread runs the callbacks of a transaction that has ended. */
    boolean hasEnded() {
        Pending pending = find();
        return pending != null ? pending.isCommitted : TransactionSynchronizationManager.isActualTransactionActive()
                && TransactionSynchronizationManager.hasResource(database);
    }

    /** Throws IllegalTransactionStateException if a reply to that address can come only after the thread's commit. */
    void requireNoRequestFor(String replyAddress) {
        Pending pending = find();
        if (pending != null && !pending.isCommitted && pending.hasRequestFor(replyAddress)) {
            throw new IllegalTransactionStateException("a receive from " + replyAddress + " would wait for ever, "
                    + "because its request stays in the outbox until this transaction commits: use sendAndReceive, "
                    + "send the request under Propagation.NOT_SUPPORTED, or receive after the commit. To wait for "
                    + "another message, give the receive a time limit");
        }
    }

    /** Applies only to the thread's present transaction. A further one can commit once for each attempt of the work. */
    void deriveIds(Consumer<OutboxMessage> ids) {
        Pending pending = find();
        if (pending != null) {
            pending.ids = ids;
        }
    }

    private Pending find() {
        if (TransactionSynchronizationManager.isSynchronizationActive()) {
            for (TransactionSynchronization each : TransactionSynchronizationManager.getSynchronizations()) {
                if (each instanceof Pending pending && pending.owner() == this) {
                    return pending;
                }
            }
        }
        return null;
    }

    /** Must be called before the manager's first transaction. */
    void listenTo(ConfigurableTransactionManager manager) {
        manager.addListener(new TransactionExecutionListener() {
            @Override
            public void afterBegin(TransactionExecution transaction, Throwable failure) {
                if (failure == null && transaction.isNewTransaction()) {
                    begin();
                }
            }

            @Override
            public void beforeCommit(TransactionExecution transaction) {
                if (transaction.isNewTransaction()) {
                    OutboxTransactions.this.beforeCommit(transaction);
                }
            }
        });
    }

    private void begin() {
        if (TransactionSynchronizationManager.hasResource(database)
                && TransactionSynchronizationManager.isSynchronizationActive()) {
            TransactionSynchronizationManager.registerSynchronization(new Pending());
        }
    }

    /** An exception from here rolls the transaction back. */
    private void beforeCommit(TransactionExecution transaction) {
        Pending pending = find();
        if (pending == null) {
            return;
        }
        if (!pending.messages.isEmpty() && transaction instanceof TransactionStatus status) {
            status.flush();
        }
        pending.isCommitting = true;
        if (!pending.messages.isEmpty()) {
            write(pending.messages);
        }
    }

    private void write(List<OutboxMessage> messages) {
        try {
            jdbc.execute((Connection connection) -> outbox.addAll(connection, messages));
        } catch (BadSqlGrammarException e) { // whose own text says nothing
            if (e.getCause() instanceof SQLException cause && Tables.MISSING.contains("" + cause.getSQLState())) {
                throw new InvalidDataAccessResourceUsageException("the outbox's table is missing: add the script in "
                        + "classpath:oncemq/db/{vendor} to your migrations, or let the database's user create tables, "
                        + "with oncemq.jdbc.initialize-schema=always", cause);
            }
            throw e;
        }
    }

    /** The messages of one transaction. Spring suspends and resumes it with that transaction. */
    final class Pending implements TransactionSynchronization {
        /** Derives a message's ID if the transaction is an inbox's. */
        Consumer<OutboxMessage> ids = message -> { };

        private final List<OutboxMessage> messages = new ArrayList<>();
        private final Map<Object, Integer> sizeAtSavepoint = new IdentityHashMap<>();
        private boolean hasSent;
        private boolean isCommitting;
        private boolean isCommitted;

        /** An entity's callback can send during the commit's own flush, after which nothing else would write. */
        void add(OutboxMessage message) {
            hasSent = true;
            if (isCommitting) {
                write(List.of(message));
            } else {
                messages.add(message);
            }
        }

        private boolean hasRequestFor(String replyAddress) {
            return messages.stream().map(OutboxMessage::getReplyTo)
                    .anyMatch(to -> replyAddress.equals(to) || (PrefixResolver.QUEUE + replyAddress).equals(to));
        }

        private OutboxTransactions owner() {
            return OutboxTransactions.this;
        }

        @Override
        public void savepoint(Object savepoint) {
            sizeAtSavepoint.put(savepoint, messages.size());
        }

        @Override
        public void savepointRollback(Object savepoint) {
            messages.subList(sizeAtSavepoint.getOrDefault(savepoint, 0), messages.size()).clear();
        }

        /** A later synchronization may send directly, and then waits for these rows. */
        @Override
        public void afterCommit() {
            isCommitted = true;
            if (hasSent) {
                relay.noteCommit();
            }
        }

        /** A commit with an unknown outcome may have left rows too. */
        @Override
        public void afterCompletion(int status) {
            if (hasSent && !isCommitted && status != STATUS_ROLLED_BACK) {
                relay.noteCommit();
            }
        }

        /** It must learn of the commit before the application's own synchronizations, which may send. */
        @Override
        public int getOrder() {
            return HIGHEST_PRECEDENCE;
        }
    }
}
