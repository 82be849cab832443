package io.github.oncemq.jms;

import java.lang.reflect.Field;
import java.util.Collection;
import java.util.concurrent.TimeUnit;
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
    private static final long ASK_MILLIS = 200; // how often a wait checks the credit, which a failover takes away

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
    private final LayerProvider provider;
    private final MessageQueue queue;

    Prefetch(JmsConsumerInfo info, LayerProvider provider) throws ProviderException {
        this.provider = provider;
        retries = new Retries(provider);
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

    /** Reports whether this is a worker's consumer that receives without a prefetch. */
    boolean asksForEach() {
        return provider.handlers > 0 && info.getPrefetchSize() == 0 && !info.isListener();
    }

    /**
     * Asks the broker for one message, unless the consumer has one or has asked. Call it on the I/O thread, while the
     * session's thread waits. That could otherwise just have taken a message, behind which the next would wait.
     */
    void askForOne() {
        var link = ((AmqpConsumer) info.getId().getProviderHint()).getEndpoint();
        if (!info.isClosed() && queue.isEmpty() && link.getCredit() == 0) {
            link.flow(1);
        }
    }

    /** Waits until the consumer has a message or is stopped, for at most timeout ms. A negative one means no limit. */
    void awaitMessage(long timeout) throws ProviderException {
        long began = System.nanoTime();
        long limit = timeout < 0 ? Long.MAX_VALUE : timeout;
        try {
            for (long left = limit; left > 0 && queue.isRunning();
                    left = limit - TimeUnit.NANOSECONDS.toMillis(System.nanoTime() - began)) {
                Wire wire = provider.wire();
                if (wire != null) {
                    attempt(() -> wire.run(this::askForOne));
                }
                var next = queue.dequeue(Math.min(left, ASK_MILLIS));
                if (next != null) {
                    queue.enqueueFirst(next); // the queue cannot wait without taking it
                    return;
                }
            }
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
            throw new ProviderException("the thread was interrupted", e);
        }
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
                each.retries.slowDown();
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
            LOG.debug("A step of a receive, rollback or recovery failed", e);
        }
    }
}
