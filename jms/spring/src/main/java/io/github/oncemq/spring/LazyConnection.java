package io.github.oncemq.spring;

import io.github.oncemq.jms.OncemqConnectionFactory;
import jakarta.jms.Connection;
import jakarta.jms.ExceptionListener;
import jakarta.jms.JMSException;
import jakarta.jms.MessageConsumer;
import jakarta.jms.MessageProducer;
import jakarta.jms.Session;
import java.net.URI;
import java.time.Duration;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.Condition;
import java.util.concurrent.locks.Lock;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.BooleanSupplier;
import org.apache.qpid.jms.JmsConnection;
import org.apache.qpid.jms.JmsConnectionListener;
import org.apache.qpid.jms.exceptions.JmsExceptionSupport;
import org.apache.qpid.jms.message.JmsInboundMessageDispatch;
import org.springframework.jms.support.JmsUtils;

/**
 * A connection that logs in only when it needs a node, as for its first session. Spring starts a connection on the
 * application's main thread and under its locks, where Qpid would wait for the broker. The login runs on a thread of
 * its own, so that callers can give up. If it fails, the next call tries again. Safe for use by several threads.
 */
final class LazyConnection {
    /** What the user of a connection needs from it. It has no handlers unless it is one listener's. */
    record Settings(boolean keepsProducers, boolean receivesLocally, int handlers, Duration patience,
            BooleanSupplier isAbandoned) {}

    private static final long POLL_NANOS = TimeUnit.MILLISECONDS.toNanos(100);

    /** The view of this object for JMS. */
    final Connection jms = Proxies.of(Connection.class, null, this::answer);

    private final OncemqConnectionFactory factory;
    private final Settings settings;
    private volatile ExceptionListener listener;
    private volatile String clientId;

    private final Lock lock = new ReentrantLock();
    private final Condition changed = lock.newCondition();
    private JmsConnection target; // null until a login has succeeded
    private Throwable failure; // of the last login
    private boolean connecting;
    private boolean failingOver;
    private boolean started;
    private boolean closed;

    LazyConnection(OncemqConnectionFactory factory, Settings settings) {
        this.factory = factory;
        this.settings = settings;
        listener = factory.getExceptionListener();
    }

    private Object answer(Proxies.Call call) throws Throwable {
        switch (call.name()) {
            case "setClientID" -> clientId = (String) call.arguments()[0];
            case "setExceptionListener" -> listener = (ExceptionListener) call.arguments()[0];
            case "getExceptionListener" -> {
                return listener;
            }
            case "start" -> setStarted(true);
            case "stop" -> setStarted(false);
            case "close" -> close();
            default -> {
                Object result = call.on(await(settings.patience));
                if (result instanceof Session session) {
                    return LateReplies.whileConsuming(settings.keepsProducers ? KeptProducers.wrap(session) : session);
                }
                return result;
            }
        }
        return null;
    }

    /** Returns the real connection once it has a node. It throws if a login fails, or none comes within the limit. */
    Connection await(Duration limit) throws JMSException {
        long deadline = System.nanoTime() + limit.toNanos();
        lock.lock();
        try {
            if (target == null && !connecting && !closed) {
                connecting = true;
                Thread thread = new Thread(this::connect, "oncemq-connect");
                thread.setDaemon(true);
                thread.start();
            }
            while ((connecting || failingOver) && !closed && !settings.isAbandoned.getAsBoolean()) {
                if (System.nanoTime() - deadline > 0) {
                    throw new JMSException("no node of OncemQ has answered within " + limit.toSeconds() + " s");
                }
                changed.awaitNanos(POLL_NANOS);
            }
            if (closed || connecting || failingOver) {
                throw new jakarta.jms.IllegalStateException("the connection is closed");
            }
            if (target == null) {
                throw JmsExceptionSupport.create("connecting to OncemQ: " + failure.getMessage(), failure);
            }
            return target;
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
            throw JmsExceptionSupport.create(e);
        } finally {
            lock.unlock();
        }
    }

    /** Reports whether the real connection has logged in, and has then ended without a failover. */
    boolean hasFailed() {
        JmsConnection opened = current();
        return opened != null && opened.isFailed();
    }

    private void connect() {
        JmsConnection opened = null;
        Throwable problem = null;
        try {
            opened = (JmsConnection) (settings.handlers > 0
                    ? factory.createWorkerConnection(settings.handlers) : factory.createConnection());
            logIn(opened);
        } catch (JMSException | RuntimeException | Error e) {
            problem = e;
        }
        if (!adopt(opened, problem)) {
            JmsUtils.closeConnection(opened);
        }
    }

    private void logIn(JmsConnection opened) throws JMSException {
        Watch watch = new Watch(opened);
        opened.setExceptionListener(watch);
        opened.addConnectionListener(watch);
        if (settings.receivesLocally) {
            opened.setReceiveLocalOnly(true);
        }
        if (clientId != null) {
            opened.setClientID(clientId);
        }
        opened.start(); // logs in
    }

    /** Ends a login, and reports whether its connection is wanted. */
    private boolean adopt(JmsConnection opened, Throwable problem) {
        lock.lock();
        try {
            failure = problem;
            if (problem == null && !closed) {
                setStarted(opened, started); // it has no sessions to wait for, and throws if it has failed meanwhile
                target = opened;
            }
        } catch (JMSException e) {
            failure = e;
        } finally {
            connecting = false;
            failingOver &= target != null;
            changed.signalAll();
            lock.unlock();
        }
        return opened == current();
    }

    private void setStarted(boolean start) throws JMSException {
        JmsConnection opened = update(() -> started = start);
        if (opened != null) {
            setStarted(opened, start);
        }
    }

    private static void setStarted(Connection connection, boolean start) throws JMSException {
        if (start) {
            connection.start();
        } else {
            connection.stop();
        }
    }

    private void close() throws JMSException {
        JmsConnection opened = update(() -> closed = true);
        if (opened != null) {
            opened.close();
        }
    }

    private JmsConnection current() {
        return update(() -> { });
    }

    /** Changes the state, and returns the real connection, or null if there is none. */
    private JmsConnection update(Runnable change) {
        lock.lock();
        try {
            change.run();
            changed.signalAll();
            return target;
        } finally {
            lock.unlock();
        }
    }

    /** Follows one real connection. A failed login goes to those who wait for it, and not to the listener. */
    private final class Watch implements JmsConnectionListener, ExceptionListener {
        private final JmsConnection watched;

        Watch(JmsConnection watched) {
            this.watched = watched;
        }

        @Override
        public void onConnectionInterrupted(URI node) {
            update(() -> failingOver = watched.isConnected());
        }

        @Override
        public void onConnectionRestored(URI node) {
            update(() -> failingOver = false);
        }

        @Override
        public void onConnectionFailure(Throwable error) {
            update(() -> failingOver = false);
        }

        @Override
        public void onException(JMSException error) {
            ExceptionListener told = listener;
            if (told != null && watched == current()) {
                told.onException(error);
            }
        }

        @Override
        public void onConnectionEstablished(URI node) {}

        @Override
        public void onInboundMessage(JmsInboundMessageDispatch envelope) {}

        @Override
        public void onSessionClosed(Session session, Throwable cause) {}

        @Override
        public void onConsumerClosed(MessageConsumer consumer, Throwable cause) {}

        @Override
        public void onProducerClosed(MessageProducer producer, Throwable cause) {}
    }
}
