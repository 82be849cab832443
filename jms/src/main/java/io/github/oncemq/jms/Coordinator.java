package io.github.oncemq.jms;

import jakarta.jms.JMSException;
import java.util.ArrayList;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Set;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.atomic.AtomicReference;
import java.util.stream.Collectors;
import org.apache.qpid.jms.message.JmsInboundMessageDispatch;
import org.apache.qpid.jms.message.JmsMessage;
import org.apache.qpid.jms.message.JmsOutboundMessageDispatch;
import org.apache.qpid.jms.meta.JmsSessionId;
import org.apache.qpid.jms.meta.JmsTransactionId;
import org.apache.qpid.jms.meta.JmsTransactionInfo;
import org.apache.qpid.jms.provider.ProviderConstants.ACK_TYPE;
import org.apache.qpid.jms.provider.ProviderException;
import org.apache.qpid.jms.provider.ProviderSynchronization;
import org.apache.qpid.jms.provider.amqp.AmqpConnection;
import org.apache.qpid.jms.provider.amqp.AmqpSession;
import org.apache.qpid.jms.provider.exceptions.ProviderFailedException;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * The AMQP side of one session's transactions. An AMQP transaction lives on one connection, so all its requests go to
 * that {@link Wire}. {@link Transactions} owns this object and serializes the calls.
 */
final class Coordinator {
    private static final Logger LOG = LoggerFactory.getLogger(Coordinator.class);
    private static final AtomicLong IDS = new AtomicLong();

    /** The broker has answered a commit with a refusal, so the transaction is rolled back. */
    static final class Refused extends Exception {
        private static final long serialVersionUID = 1;

        Refused(ProviderException cause) {
            super(String.valueOf(cause.getMessage()), cause);
        }
    }

    private final LayerProvider provider;
    private final JmsSessionId session;
    private final Set<Prefetch> consumers = new LinkedHashSet<>(); // those in the open transaction
    private final List<byte[]> received = new ArrayList<>(); // its messages' tags, compared by identity
    private Wire wire;
    private volatile JmsTransactionInfo open; // null if none is declared
    private DirectSender names;

    Coordinator(LayerProvider provider, JmsSessionId session) {
        this.provider = provider;
        this.session = session;
    }

    boolean isLost() {
        return wire == null || wire.isLost();
    }

    ProviderException loss() {
        return wire == null ? new ProviderFailedException("there is no connection to the broker") : wire.loss();
    }

    JmsTransactionId transactionId() {
        JmsTransactionInfo info = open;
        return info == null ? null : info.getId();
    }

    /** Makes sure that a transaction is open on the current connection. It does not wait for a failover. */
    void declare() throws ProviderException {
        if (isLost()) {
            open = null;
            end(false);
            Wire current = provider.wire();
            if (current == null) {
                throw loss();
            }
            wire = current;
        }
        if (open != null) {
            return;
        }
        // The declare that went with a failed discharge may have succeeded, and Qpid allows no second one.
        AtomicReference<JmsTransactionId> late = new AtomicReference<>();
        wire.run(() -> {
            AmqpSession amqp = ((AmqpConnection) provider.info.getId().getProviderHint()).getSession(session);
            late.set(amqp == null ? null : amqp.getTransactionContext().getTransactionId()); // null once it has ended
        });
        JmsTransactionInfo info = late.get() == null ? newTransaction() : new JmsTransactionInfo(session, late.get());
        if (late.get() == null) {
            wire.call(result -> wire.provider.create(info, result));
        }
        open = info;
    }

    private JmsTransactionInfo newTransaction() {
        return new JmsTransactionInfo(session, new JmsTransactionId(provider.info.getId(), IDS.incrementAndGet()));
    }

    void send(JmsOutboundMessageDispatch envelope, ProviderSynchronization outcome) throws ProviderException {
        wire.call(result -> wire.provider.send(envelope, result), outcome);
    }

    /**
     * Adds a message to the transaction. It returns false if the message came on an earlier connection. The consumer
     * is null if it was closed meanwhile.
     */
    boolean accept(JmsInboundMessageDispatch envelope, Prefetch consumer) {
        if (isLost() || !wire.carried(envelope)) {
            return false;
        }
        if (consumer != null) {
            consumers.add(consumer);
        }
        if (open != null) { // otherwise it stays unsettled, and the rollback releases it
            received.add(Arrival.tagOf(envelope));
            wire.post(result -> wire.provider.acknowledge(envelope, ACK_TYPE.ACCEPTED, result));
        }
        return true;
    }

    /** Sends the transaction's name, and returns once it is written, so that the commit cannot overtake it. */
    void name(String name) throws ProviderException, JMSException {
        // A request for the next message right after that write leaves with the commit, and shares its log entry.
        List<Prefetch> asking = consumers.stream().filter(Prefetch::asksForEach).collect(Collectors.toList());
        tell(wire.provider.getMessageFactory().createTextMessage(name), new ProviderSynchronization() {
            @Override
            public void onPendingSuccess() {
                asking.forEach(Prefetch::askForOne);
            }

            @Override
            public void onPendingFailure(ProviderException cause) {}
        });
    }

    private void tell(JmsMessage message, ProviderSynchronization written) throws ProviderException, JMSException {
        if (names == null || !names.isOpenOn(wire)) {
            DirectSender sender = new DirectSender(wire, session, "$oncemq.tx", true);
            wire.call(sender::open);
            names = sender;
        }
        wire.call(names.send(message), written);
    }

    /** Commits the transaction. After a ProviderException, its outcome is unknown. */
    void commit() throws Refused, ProviderException {
        JmsTransactionId id = open.getId();
        try {
            discharge(true);
        } catch (ProviderException e) {
            Prefetch.rewind(wire, consumers, () -> { });
            // Qpid's exception does not tell a refused commit from a failure to declare the next transaction, but only
            // a refusal clears the broker's ID.
            if (id.getProviderHint() == null) {
                throw new Refused(e);
            }
            throw e;
        }
    }

    /** Rolls the transaction back. It cannot fail: a transaction that gets no commit is rolled back in any case. */
    void rollback() {
        if (wire != null) {
            Prefetch.rewind(wire, consumers, () -> {
                announceRollback();
                discharge(false);
            });
        }
    }

    /** Passes on a failure that was reported for one of this transaction's messages. Qpid's discharge cannot. */
    private void announceRollback() {
        Failure failure = consumers.stream()
                .flatMap(consumer -> consumer.retries.reported.stream())
                .filter(each -> received.contains(Arrival.tagOf(each.arrival.envelope)))
                .findFirst()
                .orElse(null);
        if (failure == null || open == null || isLost() || !failure.arrival.hasFlags()) {
            return;
        }
        try {
            JmsMessage message = wire.provider.getMessageFactory().createTextMessage("rollback");
            failure.announce(message.getFacade(), received.size());
            tell(message, null);
        } catch (ProviderException | JMSException e) {
            LOG.warn("The rollback counts a failure, because its reason could not be sent: {}", e.toString());
        }
    }

    /** Ends the open transaction, and declares the next one in the same round trip. */
    private void discharge(boolean commit) throws ProviderException {
        JmsTransactionInfo ending = open;
        if (ending == null) {
            return;
        }
        JmsTransactionInfo next = newTransaction();
        open = null;
        if (commit) {
            wire.call(result -> wire.provider.commit(ending, next, result));
        } else {
            wire.call(result -> wire.provider.rollback(ending, next, result));
        }
        open = next;
    }

    /** Forgets the consumers of a transaction that has ended. */
    void end(boolean committed) {
        consumers.forEach(consumer -> consumer.endBatch(committed));
        received.clear();
        consumers.clear();
    }

    /** Rolls back without declaring another transaction. */
    void close() {
        announceRollback();
        JmsTransactionInfo ending = open;
        open = null;
        if (ending == null || isLost()) {
            return;
        }
        try {
            wire.call(result -> wire.provider.rollback(ending, null, result), provider.info.getCloseTimeout());
        } catch (ProviderException e) {
            LOG.debug("The rollback of a closing session failed; the broker rolls back when the session ends", e);
        }
    }
}
