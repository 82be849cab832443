package io.github.oncemq.spring;

import jakarta.jms.Connection;
import jakarta.jms.JMSException;
import jakarta.jms.Session;
import java.time.Duration;
import org.springframework.core.InfrastructureProxy;
import org.springframework.jms.connection.CachingConnectionFactory;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/**
 * The application's ConnectionFactory: one shared connection, whose sessions are used again. Unlike its superclass, it
 * never waits for the broker under a lock, and limits each wait. Boot gives listeners its target instead.
 */
final class TemplateConnectionFactory extends CachingConnectionFactory implements InfrastructureProxy {
    /** How long a template waits for a failover. It then fails, and has sent nothing. */
    private static final Duration SESSION_PATIENCE = Duration.ofSeconds(30);
    /** Boot's health check and container beans wait this long in start. */
    private static final Duration START_PATIENCE = Duration.ofSeconds(2);

    private final ListenerConnectionFactory target;
    private final TemplateSends sends;
    private volatile LazyConnection shared;

    TemplateConnectionFactory(ListenerConnectionFactory target, TemplateSends sends) {
        super(target);
        this.target = target;
        this.sends = sends;
        setCacheProducers(false); // KeptProducers does that
        setExceptionListener(error -> logger.warn("The templates' connection reports an error", error));
    }

    @Override
    protected Connection doCreateConnection() {
        shared = new LazyConnection(target.plain,
                new LazyConnection.Settings(target.keepsProducers, false, 0, SESSION_PATIENCE, () -> false));
        return shared.jms;
    }

    @Override
    public Connection createConnection() throws JMSException {
        return sends.connect(this, this::sharedConnection);
    }

    private Connection sharedConnection() throws JMSException {
        return Proxies.of(Connection.class, super.createConnection(), call -> {
            // The start must count even if the wait fails, because a container ignores that failure.
            Object result = call.proceed();
            if (call.name().equals("start")) {
                // A template has its session by now, except in a transaction, where that is put off.
                boolean isInTransaction = TransactionSynchronizationManager.isSynchronizationActive();
                shared.await(isInTransaction ? SESSION_PATIENCE : START_PATIENCE);
            }
            return result;
        });
    }

    /** A cached session would otherwise begin a send that waits until the outage ends. */
    @Override
    protected Session getSession(Connection connection, Integer mode) throws JMSException {
        shared.await(SESSION_PATIENCE);
        return super.getSession(connection, mode);
    }

    /**
     * Replaces the connection only if it has failed for good. Boot also reports each listener's failed commit here,
     * because this bean is an ExceptionListener. A reset would then fail sends that the broker may have stored.
     */
    @Override
    public void onException(JMSException error) {
        LazyConnection connection = shared;
        if (connection != null && connection.hasFailed()) {
            super.onException(error);
        }
    }

    @Override
    public Object getWrappedObject() {
        return target.plain;
    }
}
