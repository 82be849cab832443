package io.github.oncemq.jms;

import java.net.URI;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.TimeUnit;
import java.util.stream.Collectors;
import org.apache.qpid.jms.JmsMessageConsumer;
import org.apache.qpid.jms.message.JmsInboundMessageDispatch;
import org.apache.qpid.jms.meta.JmsConnectionInfo;
import org.apache.qpid.jms.meta.JmsConsumerId;
import org.apache.qpid.jms.meta.JmsConsumerInfo;
import org.apache.qpid.jms.meta.JmsResource;
import org.apache.qpid.jms.meta.JmsSessionId;
import org.apache.qpid.jms.meta.JmsSessionInfo;
import org.apache.qpid.jms.provider.AsyncResult;
import org.apache.qpid.jms.provider.Provider;
import org.apache.qpid.jms.provider.ProviderConstants.ACK_TYPE;
import org.apache.qpid.jms.provider.ProviderException;
import org.apache.qpid.jms.provider.ProviderWrapper;
import org.apache.qpid.jms.provider.amqp.AmqpConnection;
import org.apache.qpid.jms.provider.amqp.AmqpProvider;
import org.apache.qpid.jms.provider.exceptions.ProviderIOException;
import org.apache.qpid.jms.provider.failover.FailoverProvider;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * Sits between one JMS connection and Qpid's transport. It tracks the current AMQP connection and the consumers, and
 * corrects what Qpid JMS does with them around a failover and when a message goes back. Safe for use by several
 * threads.
 */
final class LayerProvider extends ProviderWrapper<Provider> {
    private static final Logger LOG = LoggerFactory.getLogger(LayerProvider.class);

    final JmsConnectionInfo info;
    final int handlers; // 0 unless the connection is a worker's
    final Retries.Attempts attempts = new Retries.Attempts();
    private final boolean localRecover;
    private final Map<JmsSessionId, Map<JmsConsumerId, Prefetch>> consumers = new ConcurrentHashMap<>();
    private volatile Wire wire; // the latest, which may be lost; null before the first
    private volatile boolean ended;
    private volatile ProviderException failure;
    private volatile Runnable beforeClose = () -> {};

    LayerProvider(Provider next, JmsConnectionInfo info, boolean localRecover, int handlers) {
        super(next);
        this.info = info;
        this.localRecover = localRecover;
        this.handlers = handlers;
    }

    /** Sets a task for the thread that closes the JMS connection. It runs once the sessions have ended. */
    void beforeClose(Runnable task) {
        beforeClose = task;
    }

    /** Returns the current AMQP connection, or null if there is none. */
    Wire wire() {
        Wire latest = wire;
        return latest == null || latest.isLost() ? null : latest;
    }

    /** Returns why the JMS connection has failed for good, or null if it has not. */
    ProviderException failure() {
        return failure;
    }

    /** Reports whether the AMQP connection is lost and Qpid is trying to replace it. */
    boolean isReconnecting() {
        return failsOver() && !ended && wire() == null;
    }

    /** Like {@link #wire()}, but waits up to timeout ms for a failover to finish. */
    synchronized Wire awaitWire(long timeout) throws InterruptedException {
        long began = System.nanoTime();
        long nanos = TimeUnit.MILLISECONDS.toNanos(timeout);
        for (long left = nanos; left > 0 && isReconnecting(); left = nanos - (System.nanoTime() - began)) {
            TimeUnit.NANOSECONDS.timedWait(this, left);
        }
        return wire();
    }

    Collection<Prefetch> consumersOf(JmsSessionId session) {
        return consumers.getOrDefault(session, Map.of()).values();
    }

    /** Returns a consumer, or null if it is closed or does not acknowledge. */
    Prefetch consumer(JmsConsumerId id) {
        Prefetch consumer = consumers.getOrDefault(id.getParentId(), Map.of()).get(id);
        return consumer != null && Prefetch.acknowledges(consumer.info) ? consumer : null;
    }

    private boolean failsOver() {
        return !(next instanceof AmqpProvider);
    }

    @Override
    public void create(JmsResource resource, AsyncResult request) throws ProviderException {
        if (resource instanceof JmsConsumerInfo) {
            JmsConsumerInfo consumer = (JmsConsumerInfo) resource;
            if (consumer.getDispatcher() instanceof JmsMessageConsumer) {
                Map<JmsConsumerId, Prefetch> others =
                        consumers.computeIfAbsent(consumer.getParentId(), session -> new ConcurrentHashMap<>());
                others.values().removeIf(other -> other.info.isClosed()); // the broker refused or closed them
                others.put(consumer.getId(), new Prefetch(consumer, this));
            }
        } else if (resource instanceof JmsConnectionInfo && failsOver()) {
            ClientIdWatch.start(info, request, this::onConnectionFailure);
        }
        next.create(resource, request);
    }

    @Override
    public void destroy(JmsResource resource, AsyncResult request) throws ProviderException {
        if (resource instanceof JmsConnectionInfo) {
            beforeClose.run();
        }
        forget(resource);
        next.destroy(resource, request);
    }

    private void forget(JmsResource resource) {
        if (resource instanceof JmsSessionInfo) {
            consumers.remove(resource.getId());
        } else if (resource instanceof JmsConsumerInfo) {
            consumersOf(((JmsConsumerInfo) resource).getParentId()).removeIf(each -> each.info == resource);
        }
    }

    /** Qpid stops consumers only for a rollback, and {@link Transactions} does that itself. */
    @Override
    public void stop(JmsResource resource, AsyncResult request) {
        request.onSuccess();
    }

    @Override
    public void start(JmsResource resource, AsyncResult request) throws ProviderException {
        if (isReconnecting()) {
            request.onSuccess(); // the failover starts every consumer
        } else {
            next.start(resource, request);
        }
    }

    /** Qpid's own pull takes its credit back after each time-out, and does not return during an outage. */
    @Override
    public void pull(JmsConsumerId id, long timeout, AsyncResult request) throws ProviderException {
        Prefetch consumer = consumer(id);
        if (timeout != 0 && consumer != null && consumer.asksForEach()) {
            consumer.awaitMessage(timeout);
            request.onSuccess();
        } else {
            next.pull(id, timeout, request);
        }
    }

    @Override
    public void acknowledge(JmsInboundMessageDispatch envelope, ACK_TYPE type, AsyncResult request)
            throws ProviderException {
        Prefetch consumer = consumer(envelope.getConsumerId());
        if (consumer != null && (type == ACK_TYPE.DELIVERED || type == ACK_TYPE.ACCEPTED)) {
            consumer.counts.shown(envelope);
        }
        if (consumer != null && wire.isLost()) {
            dropIfLost(consumer);
        }
        if (!wire.carried(envelope)) {
            request.onSuccess(); // Qpid would count it against the credit of the new link
            return;
        }
        if (consumer != null && type != ACK_TYPE.DELIVERED) {
            consumer.counts.settled(envelope);
        }
        // Qpid releases the message of a listener that has thrown. It would return at once, uncounted and for ever.
        boolean failed = type == ACK_TYPE.RELEASED && envelope.isDelivered() && !localRecover;
        ACK_TYPE outcome = failed ? ACK_TYPE.MODIFIED_FAILED : type;
        if (consumer != null && type == ACK_TYPE.ACCEPTED) {
            consumer.retries.endBatch(true);
        }
        if (consumer != null && goesBack(type) && envelope.isDelivered() && isOrdered(envelope)) {
            Wire current = wire;
            Prefetch.rewind(current, List.of(consumer), () -> {
                settleIfFailed(consumer, envelope, failed);
                current.call(result -> current.provider.acknowledge(envelope, outcome, result));
            });
            request.onSuccess();
        } else {
            settleIfFailed(consumer, envelope, failed);
            next.acknowledge(envelope, outcome, request);
            if (consumer != null && failed) {
                consumer.retries.slowDown();
            }
        }
    }

    private static boolean goesBack(ACK_TYPE type) {
        return type == ACK_TYPE.RELEASED || type == ACK_TYPE.MODIFIED_FAILED;
    }

    private static boolean isOrdered(JmsInboundMessageDispatch envelope) {
        Arrival arrival = Arrival.of(envelope.getMessage());
        return arrival != null && arrival.isOrdered();
    }

    /** Gives the message of a listener that has thrown the outcome that was reported for it, if there is one. */
    private void settleIfFailed(Prefetch consumer, JmsInboundMessageDispatch envelope, boolean failed) {
        if (consumer == null || !failed) {
            return;
        }
        for (Failure reported : consumer.retries.reported) {
            if (reported.isOf(envelope)) {
                reported.settle(wire);
            }
        }
        consumer.retries.endBatch(false);
    }

    /**
     * Drops the messages that a consumer has prefetched over a lost connection. Qpid does that a moment later, on
     * another thread. Until then the application could receive them all, and would get them again after the failover.
     * The lock keeps out the next connection, whose messages must stay.
     */
    private synchronized void dropIfLost(Prefetch consumer) {
        if (wire.isLost()) {
            consumer.drop();
        }
    }

    /** With Qpid's property JMS_AMQP_ACK_TYPE, an acknowledgement can return the session's messages. */
    @Override
    public void acknowledge(JmsSessionId session, ACK_TYPE type, AsyncResult request) throws ProviderException {
        List<Prefetch> ordered = !goesBack(type) ? List.of() : consumersOf(session).stream()
                .filter(consumer -> consumer.getsOrdered && consumer.counts.hasUnacknowledged())
                .collect(Collectors.toList());
        consumersOf(session).forEach(consumer -> consumer.endBatch(true));
        if (ordered.isEmpty()) {
            next.acknowledge(session, type, request);
            return;
        }
        Wire current = wire;
        Prefetch.rewind(current, ordered,
                () -> current.call(result -> current.provider.acknowledge(session, type, result)));
        request.onSuccess();
    }

    /** Returns the unacknowledged messages to the broker as failed, so that its redelivery policy applies. */
    @Override
    public void recover(JmsSessionId session, AsyncResult request) throws ProviderException {
        Wire current = wire;
        if (localRecover) {
            consumersOf(session).forEach(consumer -> consumer.retries.endBatch(false));
            next.recover(session, request);
            return;
        }
        List<Prefetch> affected = consumersOf(session).stream()
                .filter(consumer -> consumer.counts.hasUnacknowledged())
                .collect(Collectors.toList());
        List<Failure> reported = affected.stream()
                .flatMap(consumer -> consumer.retries.reported.stream())
                .filter(each -> each.isUnsettledOn(current))
                .collect(Collectors.toList());
        affected.forEach(consumer -> consumer.endBatch(false));
        Prefetch.rewind(current, affected, () -> {
            for (Failure each : reported) {
                each.settle(current);
                current.call(result -> current.provider.acknowledge(each.arrival.envelope, ACK_TYPE.RELEASED, result));
            }
            current.call(result -> current.provider.acknowledge(session, ACK_TYPE.MODIFIED_FAILED, result));
        });
        request.onSuccess();
    }

    @Override
    public void close() {
        ended = true;
        try {
            next.close();
        } finally {
            loseWire();
        }
    }

    @Override
    public void onInboundMessage(JmsInboundMessageDispatch envelope) {
        if (Question.isReply(envelope)) {
            envelope.getConsumerInfo().getDispatcher().onInboundMessage(envelope);
            return;
        }
        Prefetch consumer = consumer(envelope.getConsumerId());
        if (consumer != null) {
            consumer.counts.arrived(envelope);
        }
        Retries retries = consumer == null ? null : consumer.retries;
        envelope.setMessage(InventedId.unlist(TrustedClasses.guard(envelope.getMessage())));
        Arrival.note(envelope, (AmqpConnection) info.getId().getProviderHint(), retries);
        if (consumer != null && !consumer.getsOrdered && isOrdered(envelope)) {
            consumer.getsOrdered = true;
        }
        listener.onInboundMessage(envelope);
    }

    @Override
    public void onConnectionEstablished(URI node) {
        try {
            adoptWire();
            listener.onConnectionEstablished(node);
        } catch (ProviderException e) {
            onConnectionFailure(e);
        }
    }

    @Override
    public void onConnectionRecovery(Provider provider) throws Exception {
        listener.onConnectionRecovery(Recovery.on(provider, this));
    }

    /** All sessions and links exist again. The listener now starts the consumers, whose messages need the wire. */
    @Override
    public void onConnectionRecovered(Provider provider) throws Exception {
        adoptWire();
        listener.onConnectionRecovered(provider);
    }

    private synchronized void adoptWire() throws ProviderException {
        AmqpProvider amqp = ((AmqpConnection) info.getId().getProviderHint()).getProvider();
        OpenProperties.checkVersion(amqp);
        wire = new Wire(amqp);
        notifyAll();
    }

    private synchronized void loseWire() {
        if (wire != null) {
            wire.retire();
        }
        notifyAll();
    }

    @Override
    public void onConnectionInterrupted(URI node) {
        listener.onConnectionInterrupted(node); // first, because it empties the consumers' queues
        loseWire();
        if (next instanceof FailoverProvider) {
            // Qpid would try this node first. If it is frozen, that takes the whole connect time-out.
            ((FailoverProvider) next).remove(node);
            ((FailoverProvider) next).add(node);
        }
    }

    @Override
    public void onConnectionFailure(ProviderException cause) {
        failure = cause;
        ended = true;
        loseWire();
        listener.onConnectionFailure(cause);
    }

    @Override
    public void onResourceClosed(JmsResource resource, ProviderException cause) {
        if (resource instanceof JmsConsumerInfo) { // a handler that is at work learns of it only at its next call
            LOG.warn("The consumer of {} was closed: {}", ((JmsConsumerInfo) resource).getDestination(),
                    cause.getMessage());
        }
        forget(resource);
        listener.onResourceClosed(resource, cause);
    }

    /**
     * Qpid reports a closed connection once for each unanswered send. Frameworks take any call of the
     * ExceptionListener as the end of the connection, so it hears only of a failover that fails.
     */
    @Override
    public void onProviderException(ProviderException cause) {
        if (failsOver() && cause instanceof ProviderIOException) {
            LOG.debug("An asynchronous send had no answer when the connection was lost", cause);
        } else {
            listener.onProviderException(cause);
        }
    }
}
