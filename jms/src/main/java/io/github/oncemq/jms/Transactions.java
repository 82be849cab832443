package io.github.oncemq.jms;

import jakarta.jms.JMSException;
import jakarta.jms.TransactionRolledBackException;
import org.apache.qpid.jms.JmsConnection;
import org.apache.qpid.jms.JmsTransactionContext;
import org.apache.qpid.jms.JmsTransactionListener;
import org.apache.qpid.jms.exceptions.JmsConnectionFailedException;
import org.apache.qpid.jms.exceptions.JmsExceptionSupport;
import org.apache.qpid.jms.message.JmsInboundMessageDispatch;
import org.apache.qpid.jms.message.JmsOutboundMessageDispatch;
import org.apache.qpid.jms.meta.JmsResourceId;
import org.apache.qpid.jms.meta.JmsSessionId;
import org.apache.qpid.jms.meta.JmsTransactionId;
import org.apache.qpid.jms.provider.Provider;
import org.apache.qpid.jms.provider.ProviderConstants.ACK_TYPE;
import org.apache.qpid.jms.provider.ProviderException;
import org.apache.qpid.jms.provider.ProviderFuture;
import org.apache.qpid.jms.provider.ProviderSynchronization;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * The transactions of one session, in place of Qpid's own. Each is named before its commit, so that the broker can be
 * asked for its outcome. The name includes the number of operations that the application has made, and the broker
 * commits no transaction that has another number. Safe for use by several threads.
 */
final class Transactions implements JmsTransactionContext {
    private static final Logger LOG = LoggerFactory.getLogger(Transactions.class);

    /** The condition of a commit that was refused for its contents, and not for its token. */
    private static final String ROLLED_BACK = "oncemq:transaction:rolled-back";

    private final LayerProvider provider;
    private final Outcomes outcomes;
    private final JmsSessionId session;
    private final Coordinator coordinator;
    private volatile JmsTransactionListener listener;

    private boolean used; // the open transaction has an operation, if only a failed one
    private int operations;
    private volatile Exception doom; // why the open transaction cannot commit
    private Token token;
    private String unknown; // the ID of the last transaction, while its outcome is unknown

    Transactions(LayerProvider provider, Outcomes outcomes, JmsSessionId session) {
        this.provider = provider;
        this.outcomes = outcomes;
        this.session = session;
        coordinator = new Coordinator(provider, session);
    }

    @Override
    public synchronized void begin() throws JMSException {
        try {
            coordinator.declare();
        } catch (ProviderException e) {
            if (!coordinator.isLost()) { // otherwise the first operation declares it
                throw JmsExceptionSupport.create(e);
            }
        }
    }

    @Override
    public void send(JmsConnection connection, JmsOutboundMessageDispatch envelope, ProviderSynchronization outcome)
            throws JMSException {
        outcomes.factory.awaitGate(envelope);
        add(connection, envelope, outcome);
    }

    private synchronized void add(JmsConnection connection, JmsOutboundMessageDispatch envelope,
            ProviderSynchronization outcome) throws JMSException {
        checkConnection();
        join();
        if (doom == null) {
            try {
                coordinator.send(envelope, outcome);
                operations++;
                return;
            } catch (ProviderException e) {
                if (!coordinator.isLost()) {
                    throw JmsExceptionSupport.create(e);
                }
                doom(e);
            }
        }
        // As in Qpid JMS, the send is dropped, and the commit reports that.
        if (outcome != null) {
            outcome.onPendingSuccess();
        }
        if (envelope.isCompletionRequired()) {
            connection.onCompletedMessageSend(envelope);
        } else {
            envelope.getMessage().onSendComplete();
        }
    }

    @Override
    public void acknowledge(JmsConnection connection, JmsInboundMessageDispatch envelope, ACK_TYPE type)
            throws JMSException {
        checkConnection();
        if (type == ACK_TYPE.ACCEPTED && Prefetch.acknowledges(envelope.getConsumerInfo())) {
            accept(envelope);
            return;
        }
        try {
            ProviderFuture result = provider.newProviderFuture();
            provider.acknowledge(envelope, type, result);
            result.sync();
        } catch (ProviderException e) {
            throw JmsExceptionSupport.create(e);
        }
    }

    /** A doomed transaction takes the message too, so that its rollback returns it. */
    private synchronized void accept(JmsInboundMessageDispatch envelope) {
        Prefetch consumer = provider.consumer(envelope.getConsumerId());
        if (consumer != null) {
            consumer.counts.shown(envelope);
        }
        join();
        operations++;
        if (!coordinator.accept(envelope, consumer)) {
            doom(new JMSException("one of its messages came on a connection that was lost"));
        }
    }

    /** Prepares for an operation. A transaction that was still empty at a failover is not affected by it. */
    private void join() {
        noteLoss();
        used = true;
        try {
            coordinator.declare();
        } catch (ProviderException e) {
            doom(e);
        }
    }

    private void noteLoss() {
        if (used && coordinator.isLost()) {
            doom(coordinator.loss());
        }
    }

    private void doom(Exception cause) {
        if (doom == null) {
            doom = cause;
        }
    }

    private void checkConnection() throws JMSException {
        if (provider.failure() != null) {
            throw new JmsConnectionFailedException(provider.failure());
        }
    }

    @Override
    public synchronized void commit() throws JMSException {
        boolean committed = false;
        try {
            if (used) {
                unknown = null;
                commitWork();
            } else if (unknown != null) { // a repeated commit must never be an empty success
                resolve(null);
            } else {
                checkConnection();
            }
            committed = true;
        } finally {
            end(committed);
        }
    }

    private void commitWork() throws JMSException {
        String id = name();
        if (doom != null) {
            coordinator.rollback();
            if (id == null || !provider.isReconnecting()) {
                throw rolledBack(doom);
            }
            unknown = id; // asking waits for the cluster, so that the application's retry can succeed
            resolve(doom);
            return;
        }
        try {
            coordinator.commit();
        } catch (Coordinator.Refused e) {
            if (!e.getMessage().contains(ROLLED_BACK)) {
                token = null;
            }
            throw rolledBack(e);
        } catch (ProviderException e) {
            unknown = id;
            resolve(e);
        }
    }

    /** Names the transaction, or dooms it. Returns its ID, or null if there is no token. */
    private String name() {
        String id = null;
        try {
            if (token == null || token.stale()) {
                token = outcomes.takeToken();
            }
            id = token.next();
            noteLoss();
            if (Thread.currentThread().isInterrupted()) {
                doom(new JMSException("the thread was interrupted"));
            }
            if (doom == null) {
                coordinator.name(id + "/" + operations);
            }
        } catch (JMSException | ProviderException e) {
            doom(e);
        }
        return id;
    }

    /** Returns if the last transaction is committed. */
    private void resolve(Exception cause) throws JMSException {
        if (!askOutcome()) {
            throw rolledBack(cause);
        }
    }

    private boolean askOutcome() throws TransactionOutcomeUnknownException {
        Token held = token;
        token = null; // if there is no answer: 1,000 transactions later the broker would forget this one
        boolean committed = outcomes.committed(unknown);
        token = held;
        unknown = null;
        return committed;
    }

    private static JMSException rolledBack(Exception cause) {
        JMSException e = new TransactionRolledBackException(
                cause == null ? "rolled back" : "rolled back: " + cause.getMessage());
        e.setLinkedException(cause);
        e.initCause(cause);
        return e;
    }

    /** Directly after a commit with an unknown outcome, it returns only if that transaction is rolled back. */
    @Override
    public synchronized void rollback() throws JMSException {
        String id = used ? null : unknown;
        try {
            coordinator.rollback();
            if (id != null && askOutcome()) {
                throw new TransactionCommittedException(id);
            }
            unknown = null;
        } catch (JMSException e) {
            // The session has paused its consumers, and resumes them only if this method returns.
            if (provider.info.getConnection().isStarted()) {
                provider.consumersOf(session).forEach(each -> each.consumer.start());
            }
            throw e;
        } finally {
            end(false);
        }
    }

    private void end(boolean committed) {
        coordinator.end(committed);
        used = false;
        operations = 0;
        doom = null;
        JmsTransactionListener told = listener;
        if (told == null) {
            return;
        }
        try {
            if (committed) {
                told.onTransactionCommitted();
            } else if (unknown == null) {
                told.onTransactionRolledBack();
            }
            told.onTransactionStarted();
        } catch (RuntimeException e) {
            LOG.warn("A transaction listener failed", e);
        }
    }

    @Override
    public synchronized void shutdown() {
        doom(new JMSException("the session was closed"));
        coordinator.close();
        if (token != null) {
            outcomes.spare(token);
            token = null;
        }
    }

    @Override
    public boolean isInDoubt() {
        return doom != null;
    }

    @Override
    public JmsTransactionId getTransactionId() {
        return coordinator.transactionId();
    }

    @Override
    public JmsTransactionListener getListener() {
        return listener;
    }

    @Override
    public void setListener(JmsTransactionListener listener) {
        this.listener = listener;
    }

    @Override
    public boolean isInTransaction() {
        return true;
    }

    /** Always false, so that the session leaves the consumers' queues to {@link Prefetch#rewind}. */
    @Override
    public boolean isActiveInThisContext(JmsResourceId resource) {
        return false;
    }

    /** Does nothing: the next operation finds that its connection is lost. */
    @Override
    public void onConnectionInterrupted() {}

    /** Does nothing: the next operation declares a transaction on the new connection. */
    @Override
    public void onConnectionRecovery(Provider recovered) {}
}
