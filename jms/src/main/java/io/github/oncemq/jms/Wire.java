package io.github.oncemq.jms;

import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.RejectedExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import org.apache.qpid.jms.message.JmsInboundMessageDispatch;
import org.apache.qpid.jms.meta.JmsConnectionInfo;
import org.apache.qpid.jms.provider.AsyncResult;
import org.apache.qpid.jms.provider.ProviderException;
import org.apache.qpid.jms.provider.ProviderSynchronization;
import org.apache.qpid.jms.provider.amqp.AmqpProvider;
import org.apache.qpid.jms.provider.exceptions.ProviderFailedException;
import org.apache.qpid.jms.provider.exceptions.ProviderIOException;
import org.apache.qpid.jms.provider.exceptions.ProviderOperationTimedOutException;
import org.apache.qpid.proton.engine.Delivery;

/**
 * One AMQP connection to one node. A JMS connection gets a new one at each failover. Requests made here bypass Qpid's
 * failover logic, which would repeat some on the next connection and report others as done: they fail if this
 * connection is lost. They run in the order in which they are made. Safe for use by several threads.
 */
final class Wire {
    /** Starts a request that completes the given result. */
    interface Operation {
        void start(AsyncResult result) throws ProviderException;
    }

    /** Retirement normally follows a loss within milliseconds. */
    private static final long RETIREMENT_SECONDS = 10;

    final AmqpProvider provider;
    private final Set<Request> pending = ConcurrentHashMap.newKeySet();
    private final CountDownLatch retired = new CountDownLatch(1);
    private volatile boolean lost;

    Wire(AmqpProvider provider) {
        this.provider = provider;
    }

    boolean isLost() {
        return lost || provider.isFailed();
    }

    /** Fails the waiting requests. Call it once Qpid has dealt with the loss, and emptied the consumers' queues. */
    void retire() {
        lost = true;
        pending.forEach(request -> request.result.completeExceptionally(loss()));
        retired.countDown();
    }

    /** If the connection is lost, waits until the application can no longer receive what it had prefetched. */
    void awaitRetirement() {
        try {
            if (isLost()) {
                retired.await(RETIREMENT_SECONDS, TimeUnit.SECONDS);
            }
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        }
    }

    /** Returns an exception that describes the loss of this connection. */
    ProviderException loss() {
        Throwable cause = provider.getFailureCause();
        String message = "the connection to " + provider.getRemoteURI().getAuthority() + " was lost";
        return new ProviderFailedException(cause == null ? message : message + ": " + cause.getMessage());
    }

    /** Reports whether a message arrived on this connection. */
    boolean carried(JmsInboundMessageDispatch envelope) {
        Delivery delivery = (Delivery) envelope.getProviderHint();
        return delivery.getLink().getSession().getConnection() == provider.getProtonConnection();
    }

    /** Starts a request whose result does not matter. */
    void post(Operation operation) {
        start(operation, null);
    }

    /** Makes a request and waits for its result. */
    void call(Operation operation) throws ProviderException {
        call(operation, JmsConnectionInfo.INFINITE);
    }

    /** Makes a request and waits for at most timeout ms. A negative timeout means no limit. */
    void call(Operation operation, long timeout) throws ProviderException {
        start(operation, null).await(timeout);
    }

    /** Like {@link #call(Operation)}; the callback, which may be null, runs on the I/O thread before it returns. */
    void call(Operation operation, ProviderSynchronization callback) throws ProviderException {
        start(operation, callback).await(JmsConnectionInfo.INFINITE);
    }

    /** Runs a task on the I/O thread, which alone may use Qpid's AMQP objects, and waits for it. */
    void run(Runnable task) throws ProviderException {
        call(result -> provider.scheduleExecuteAndPump(() -> {
            if (isLost()) {
                result.onFailure(loss());
            } else {
                task.run();
                result.onSuccess();
            }
        }));
    }

    /** Starts a request on the calling thread. The callback may be null. */
    Request start(Operation operation, ProviderSynchronization callback) {
        Request request = new Request(callback);
        pending.add(request);
        try {
            if (isLost()) {
                throw loss();
            }
            operation.start(request);
        } catch (ProviderException e) {
            request.onFailure(e);
        } catch (RejectedExecutionException e) { // the I/O thread has ended
            request.onFailure(loss());
        }
        return request;
    }

    /** A request whose result can be awaited. */
    final class Request implements AsyncResult {
        final CompletableFuture<Void> result = new CompletableFuture<>();
        private final ProviderSynchronization callback;

        Request(ProviderSynchronization callback) {
            this.callback = callback;
        }

        @Override
        public void onSuccess() {
            pending.remove(this);
            if (callback != null && !result.isDone()) {
                callback.onPendingSuccess();
            }
            result.complete(null);
        }

        @Override
        public void onFailure(ProviderException cause) {
            if (cause instanceof ProviderIOException) {
                lost = true; // Qpid fails the requests before it reports the connection as failed
            }
            pending.remove(this);
            result.completeExceptionally(cause);
        }

        @Override
        public boolean isComplete() {
            return result.isDone();
        }

        void await(long timeout) throws ProviderException {
            try {
                if (timeout < 0) {
                    result.get();
                } else {
                    result.get(timeout, TimeUnit.MILLISECONDS);
                }
            } catch (ExecutionException e) {
                throw (ProviderException) e.getCause();
            } catch (TimeoutException e) {
                pending.remove(this);
                throw new ProviderOperationTimedOutException("the node did not answer in time");
            } catch (InterruptedException e) {
                Thread.currentThread().interrupt();
                throw new ProviderException("the thread was interrupted", e);
            }
        }
    }
}
