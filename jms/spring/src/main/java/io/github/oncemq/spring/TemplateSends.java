package io.github.oncemq.spring;

import jakarta.jms.Connection;
import jakarta.jms.ConnectionFactory;
import jakarta.jms.Destination;
import jakarta.jms.JMSException;
import jakarta.jms.Session;
import java.util.Optional;
import org.apache.qpid.jms.JmsConnectionFactory;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.core.InfrastructureProxy;
import org.springframework.jms.connection.DelegatingConnectionFactory;
import org.springframework.jms.connection.JmsTransactionManager;
import org.springframework.jms.core.JmsMessagingTemplate;
import org.springframework.jms.core.JmsTemplate;
import org.springframework.transaction.ConfigurableTransactionManager;
import org.springframework.transaction.IllegalTransactionStateException;
import org.springframework.transaction.TransactionExecution;
import org.springframework.transaction.TransactionExecutionListener;
import org.springframework.transaction.support.ResourceTransactionManager;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.transaction.support.TransactionSynchronizationUtils;

/**
 * Decides where a template's send goes. In a writing transaction of a database, that is the outbox, so that the message
 * shares the fate of the rows. If the outbox cannot take it, the send throws, unless that finding is accepted.
 * It watches every database's transaction manager, because an application may have a database but no outbox.
 */
final class TemplateSends implements BeanPostProcessor {
    static final String KIND = "direct-send";

    private final WiringCheck check;
    private final ObjectProvider<TemplateOutbox> outboxes;

    TemplateSends(WiringCheck check, ObjectProvider<TemplateOutbox> outboxes) {
        this.check = check;
        this.outboxes = outboxes;
    }

    /** Returns the finding for a reason why the outbox cannot take a send. */
    static Finding obstacle(String subject, String reason, String remedy) {
        return new Finding(KIND, subject, reason + ", so a template's message would be sent even if the transaction "
                + "is rolled back", remedy);
    }

    @Override
    public Object postProcessBeforeInitialization(Object bean, String name) {
        if (bean instanceof ConfigurableTransactionManager manager && bean instanceof ResourceTransactionManager
                && !(bean instanceof JmsTransactionManager)) {
            manager.addListener(new Watcher(name));
        }
        Object sender = bean instanceof JmsMessagingTemplate ? Beans.property(bean, "jmsTemplate") : bean;
        if (sender instanceof JmsTemplate template) {
            ConnectionFactory factory = template.getConnectionFactory();
            boolean isCovered = factory instanceof TemplateConnectionFactory || factory instanceof OwnFactory;
            if (!isCovered && Beans.rootOf(factory) instanceof JmsConnectionFactory) {
                template.setConnectionFactory(cover(factory));
            }
        }
        return bean;
    }

    /** Returns a view of a factory, on which every template's sends are decided here. */
    ConnectionFactory cover(ConnectionFactory factory) {
        return new OwnFactory(factory);
    }

    /** Opens a connection. In a database's transaction, that is put off until something needs the broker. */
    Connection connect(ConnectionFactory factory, DivertedSession.Opener<Connection> real) throws JMSException {
        Mark transaction = current();
        return transaction == null ? real.open() : DivertedSession.connection(this, factory, transaction, real);
    }

    /** Reports whether the thread's next send by a template on that factory must not go straight to the broker. */
    boolean diverts(ConnectionFactory factory) {
        return writing() != null && !check.accepts(KIND)
                && obstacle(factory).filter(found -> found.kind().equals(KIND) && check.accepts(found)).isEmpty();
    }

    /** Returns a session for the sends that {@link #diverts} names. They throw if the outbox cannot take them. */
    Session sessionFor(ConnectionFactory factory) {
        return OutboxSession.create((destination, message, options) -> {
            Optional<Finding> obstacle = obstacle(factory).filter(found -> !check.accepts(found));
            if (obstacle.isPresent()) {
                throw new IllegalTransactionStateException(obstacle.get().toString());
            }
            outboxes.getObject().add(destination, message, options);
        });
    }

    /** Throws if the outbox holds a request of the thread's transaction whose reply goes to that destination. */
    void requireNoRequestFor(Destination replies) throws JMSException {
        TemplateOutbox outbox = outboxes.getIfAvailable();
        if (outbox != null) {
            outbox.requireNoRequestFor(replies);
        }
    }

    private Optional<Finding> obstacle(ConnectionFactory factory) {
        Mark transaction = writing();
        TemplateOutbox outbox = outboxes.getIfAvailable();
        if (transaction != null && (outbox == null || !outbox.isInTransaction())) {
            return Optional.of(obstacle(transaction.manager, "does not manage the primary DataSource, which has the "
                    + "outbox", "Mark its DataSource with @Primary, or send after the transaction"));
        }
        return outboxes.getObject().obstacle(factory);
    }

    /** Returns the thread's writing transaction, or null if it has none, or if that is committed. */
    private Mark writing() {
        Mark transaction = current();
        return transaction != null && transaction.writes && !transaction.hasEnded ? transaction : null;
    }

    private Mark current() {
        if (TransactionSynchronizationManager.isSynchronizationActive()) {
            for (TransactionSynchronization each : TransactionSynchronizationManager.getSynchronizations()) {
                if (each instanceof Mark transaction) {
                    return transaction;
                }
            }
        }
        return null;
    }

    private record Watcher(String manager) implements TransactionExecutionListener {
        @Override
        public void afterBegin(TransactionExecution transaction, Throwable failure) {
            if (failure == null && transaction.isNewTransaction()
                    && TransactionSynchronizationManager.isSynchronizationActive()) {
                TransactionSynchronizationManager.registerSynchronization(new Mark(manager, !transaction.isReadOnly()));
            }
        }
    }

    /** Marks a transaction. Spring suspends and resumes it with that transaction. */
    static final class Mark implements TransactionSynchronization {
        final String manager;
        final boolean writes;
        boolean hasEnded;
        boolean isCommitted;

        Mark(String manager, boolean writes) {
            this.manager = manager;
            this.writes = writes;
        }

        @Override
        public void afterCommit() {
            hasEnded = true;
            isCommitted = true;
        }

        @Override
        public void afterCompletion(int status) {
            hasEnded = true;
        }

        /** It must learn of the commit before the application's own synchronizations, which may send. */
        @Override
        public int getOrder() {
            return HIGHEST_PRECEDENCE;
        }
    }

    /** Stands for a factory other than the starter's caching one. A template still finds a listener's session. */
    private final class OwnFactory extends DelegatingConnectionFactory implements InfrastructureProxy {
        OwnFactory(ConnectionFactory target) {
            setTargetConnectionFactory(target);
        }

        @Override
        public Connection createConnection() throws JMSException {
            return connect(this, super::createConnection);
        }

        @Override
        public Object getWrappedObject() {
            return TransactionSynchronizationUtils.unwrapResourceIfNecessary(getTargetConnectionFactory());
        }
    }
}
