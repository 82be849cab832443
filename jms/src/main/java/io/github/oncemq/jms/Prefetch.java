package io.github.oncemq.jms;

import java.lang.reflect.Field;
import java.util.Collection;
import org.apache.qpid.jms.JmsMessageConsumer;
import org.apache.qpid.jms.meta.JmsConsumerInfo;
import org.apache.qpid.jms.provider.ProviderException;
import org.apache.qpid.jms.provider.amqp.AmqpConsumer;
import org.apache.qpid.jms.util.MessageQueue;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * The messages that one consumer has prefetched. Qpid JMS holds each twice: as an unsettled delivery, and in the queue
 * from which the application receives. After a failover it gives up one without the other, so that messages are
 * processed twice or get stuck. This class always gives up both in one step.
 */
final class Prefetch {
    private static final Logger LOG = LoggerFactory.getLogger(Prefetch.class);

    /** One step of a rewind. */
    interface Step {
        void run() throws ProviderException;
    }

    final JmsConsumerInfo info;
    final JmsMessageConsumer consumer;
    final RedeliveryCounts counts;
    final Retries retries;
    /** Whether any of its messages has been {@linkplain Arrival#isOrdered ordered}. */
    volatile boolean getsOrdered;
    private final MessageQueue queue;

    Prefetch(JmsConsumerInfo info, Retries retries) throws ProviderException {
        this.retries = retries;
        this.info = info;
        consumer = (JmsMessageConsumer) info.getDispatcher();
        counts = new RedeliveryCounts(info.getPrefetchSize());
        try {
            // The field is protected, and a session cannot be made to create a subclass.
            Field field = JmsMessageConsumer.class.getDeclaredField("messageQueue");
            field.setAccessible(true);
            queue = (MessageQueue) field.get(consumer);
        } catch (ReflectiveOperationException e) {
            throw new ProviderException("this version of Qpid JMS is not supported: use the one in our POM", e);
        }
    }

    /** Reports whether the broker waits for this consumer's acknowledgements. */
    static boolean acknowledges(JmsConsumerInfo info) {
        return !info.isBrowser() && !info.isPresettle() && !info.isConnectionConsumer();
    }

    /**
     * Makes consumers start again at the oldest message. It stops them, returns the received messages, releases the
     * prefetched ones and restarts them. If the connection is lost meanwhile, the failover has the same effect.
     */
    static void rewind(Wire wire, Collection<Prefetch> consumers, Step returnReceived) {
        boolean interrupted = Thread.interrupted(); // stopping halfway would leave the consumers without credit
        long drainTimeout = wire.provider.getDrainTimeout() > 0 ? wire.provider.getDrainTimeout() : -1;
        for (Prefetch each : consumers) {
            if (!each.info.isClosed()) {
                attempt(() -> wire.call(result -> wire.provider.stop(each.info, result), drainTimeout));
            }
        }
        attempt(returnReceived);
        for (Prefetch each : consumers) {
            if (!each.info.isClosed()) {
                attempt(() -> wire.run(each::release));
                wire.post(result -> wire.provider.start(each.info, result));
            }
        }
        wire.awaitRetirement();
        if (interrupted) {
            Thread.currentThread().interrupt();
        }
    }

    /** Ends a transaction or a batch, whose messages were consumed or have gone back. */
    void endBatch(boolean consumed) {
        counts.endBatch(consumed);
        retries.endBatch(consumed);
    }

    /** Drops the prefetched messages without telling the broker, which is right only if their connection is lost. */
    void drop() {
        queue.clear();
    }

    private void release() {
        queue.clear();
        ((AmqpConsumer) info.getId().getProviderHint()).postRollback();
    }

    /** A step fails only if the connection or link is gone or slow, and the later steps are right in either case. */
    private static void attempt(Step step) {
        try {
            step.run();
        } catch (ProviderException e) {
            LOG.debug("A step of a rollback or recovery failed", e);
        }
    }
}
