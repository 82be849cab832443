package io.github.oncemq.spring;

import jakarta.jms.ConnectionFactory;
import jakarta.jms.Session;
import org.springframework.jms.connection.JmsResourceHolder;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/**
 * Replaces the session that a factory's templates use on this thread. The same thread must call {@link #restore}. If it
 * is registered with a transaction, the thread has no such session after the commit.
 */
record TemplateSession(ConnectionFactory factory, JmsResourceHolder ours, JmsResourceHolder replaced)
        implements TransactionSynchronization {
    static TemplateSession bind(ConnectionFactory factory, Session session) {
        var replaced = (JmsResourceHolder) TransactionSynchronizationManager.unbindResourceIfPossible(factory);
        var ours = new JmsResourceHolder(session);
        TransactionSynchronizationManager.bindResource(factory, ours);
        return new TemplateSession(factory, ours, replaced);
    }

    @Override
    public void afterCommit() {
        TransactionSynchronizationManager.unbindResource(factory);
    }

    @Override
    public int getOrder() {
        return HIGHEST_PRECEDENCE;
    }

    void restore() {
        TransactionSynchronizationManager.unbindResourceIfPossible(factory);
        if (replaced != null) {
            TransactionSynchronizationManager.bindResource(factory, replaced);
            if (ours.isRollbackOnly()) { // a JmsTransactionManager notes that in the holder
                replaced.setRollbackOnly();
            }
        }
    }
}
