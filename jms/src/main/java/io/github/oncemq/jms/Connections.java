package io.github.oncemq.jms;

import jakarta.jms.JMSException;
import org.apache.qpid.jms.JmsConnection;
import org.apache.qpid.jms.JmsNoTxTransactionContext;
import org.apache.qpid.jms.JmsQueueConnection;
import org.apache.qpid.jms.JmsSession;
import org.apache.qpid.jms.JmsTopicConnection;
import org.apache.qpid.jms.exceptions.JmsExceptionSupport;
import org.apache.qpid.jms.message.JmsOutboundMessageDispatch;
import org.apache.qpid.jms.meta.JmsConnectionInfo;
import org.apache.qpid.jms.meta.JmsSessionInfo;
import org.apache.qpid.jms.provider.ProviderException;
import org.apache.qpid.jms.provider.ProviderSynchronization;

/**
 * Qpid's three kinds of connection. A transacted session gets our {@link Transactions}, and every send passes the
 * factory's gate. Qpid adds a session to its connection before the session begins its first transaction.
 */
final class Connections {
    /** The constructor of one kind. */
    interface Kind {
        JmsConnection create(LayerProvider provider, Outcomes outcomes) throws JMSException;
    }

    private Connections() {}

    /** Connects as Qpid's factory does, whose own method for this is not accessible. It closes on failure. */
    static void connect(JmsConnection connection, LayerProvider provider) throws JMSException {
        JmsConnectionInfo info = provider.info;
        try {
            provider.connect(info);
            if (info.isExplicitClientID()) {
                info.setClientId(info.getClientId(), false);
                connection.setClientID(info.getClientId()); // opens the connection
            } else if (!info.isAwaitClientID()) {
                connection.start(); // opens the connection
                connection.stop();
            }
        } catch (ProviderException | JMSException | RuntimeException e) {
            JMSException failure = JmsExceptionSupport.create(e);
            try {
                connection.close();
            } catch (JMSException closing) {
                failure.addSuppressed(closing);
            }
            throw failure;
        }
    }

    private static void adopt(JmsSessionInfo info, JmsSession session, LayerProvider provider, Outcomes outcomes) {
        if (!session.isTransacted()) {
            session.setTransactionContext(new JmsNoTxTransactionContext() {
                @Override
                public void send(JmsConnection connection, JmsOutboundMessageDispatch envelope,
                        ProviderSynchronization outcome) throws JMSException {
                    outcomes.factory.awaitGate(envelope);
                    super.send(connection, envelope, outcome);
                }
            });
        } else if (!(session.getTransactionContext() instanceof Transactions)) {
            session.setTransactionContext(new Transactions(provider, outcomes, info.getId()));
        }
    }

    static final class Unified extends JmsConnection {
        private final LayerProvider provider;
        private final Outcomes outcomes;

        Unified(LayerProvider provider, Outcomes outcomes) throws JMSException {
            super(provider.info, provider);
            this.provider = provider;
            this.outcomes = outcomes;
        }

        @Override
        protected void addSession(JmsSessionInfo info, JmsSession session) {
            adopt(info, session, provider, outcomes);
            super.addSession(info, session);
        }
    }

    static final class Queues extends JmsQueueConnection {
        private final LayerProvider provider;
        private final Outcomes outcomes;

        Queues(LayerProvider provider, Outcomes outcomes) throws JMSException {
            super(provider.info, provider);
            this.provider = provider;
            this.outcomes = outcomes;
        }

        @Override
        protected void addSession(JmsSessionInfo info, JmsSession session) {
            adopt(info, session, provider, outcomes);
            super.addSession(info, session);
        }
    }

    static final class Topics extends JmsTopicConnection {
        private final LayerProvider provider;
        private final Outcomes outcomes;

        Topics(LayerProvider provider, Outcomes outcomes) throws JMSException {
            super(provider.info, provider);
            this.provider = provider;
            this.outcomes = outcomes;
        }

        @Override
        protected void addSession(JmsSessionInfo info, JmsSession session) {
            adopt(info, session, provider, outcomes);
            super.addSession(info, session);
        }
    }
}
