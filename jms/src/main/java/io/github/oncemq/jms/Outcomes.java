package io.github.oncemq.jms;

import jakarta.jms.JMSException;
import jakarta.jms.JMSSecurityException;
import jakarta.jms.Message;
import java.net.URI;
import java.net.URISyntaxException;
import java.util.Collection;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Queue;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.TimeUnit;
import java.util.stream.Collectors;
import org.apache.qpid.jms.JmsConnection;
import org.apache.qpid.jms.exceptions.JmsExceptionSupport;
import org.apache.qpid.jms.provider.ProviderException;
import org.apache.qpid.jms.provider.exceptions.ProviderConnectionSecuritySaslException;
import org.apache.qpid.jms.provider.exceptions.ProviderOperationTimedOutException;
import org.apache.qpid.jms.util.URISupport;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * Asks the broker for tokens and outcomes on behalf of one user. It uses the application's connection, and waits for
 * its failover. It opens a short connection of its own only if the application has none, or if that one has not
 * answered within half of the outcome time-out. Safe for use by several threads.
 */
final class Outcomes {
    private static final Logger LOG = LoggerFactory.getLogger(Outcomes.class);

    /** In ms: how long a node may take to connect and answer at first. It grows, since a node may only be slow. */
    private static final long FIRST_LIMIT = 5000;
    private static final long BETWEEN_ROUNDS = 200;

    final OncemqConnectionFactory factory;
    private final String username;
    private final String password;
    private final LayerProvider own; // null for resolve()
    private final Queue<Token> spareTokens;
    private final List<URI> nodes = new CopyOnWriteArrayList<>(); // only grows
    private volatile int nextNode;
    private boolean ignoresMembers; // the URI forbids using the addresses that nodes advertise

    Outcomes(OncemqConnectionFactory factory, String username, String password, LayerProvider own)
            throws JMSException {
        this.factory = factory;
        this.username = username;
        this.password = password;
        this.own = own;
        spareTokens = own == null ? null : factory.spareTokens(own.info);
        try {
            URI uri = factory.uri();
            nodes.addAll(FailoverDefaults.nodesOf(uri));
            if ("failover".equals(uri.getScheme())) {
                Map<String, String> options = URISupport.parseComposite(uri).getParameters();
                ignoresMembers = "IGNORE".equalsIgnoreCase(options.get("failover.amqpOpenServerListAction"));
            }
        } catch (URISyntaxException e) {
            throw JmsExceptionSupport.create(e);
        }
    }

    /** Adds the members that a node has advertised. They are reached with the same options as that node. */
    void learn(URI node, Collection<String> addresses) {
        if (ignoresMembers) {
            return;
        }
        for (String address : addresses) {
            if (nodes.stream().noneMatch(known -> address.equals(known.getAuthority()))) {
                nodes.add(withAddress(node, address));
            }
        }
    }

    /** Returns a token that no other session has. */
    Token takeToken() throws JMSException {
        for (Token spare = spareTokens.poll(); spare != null; spare = spareTokens.poll()) {
            if (!spare.stale()) {
                return spare;
            }
        }
        try {
            return new Token(new Inquiry("token", true).run().getBody(String.class));
        } catch (JMSException e) {
            throw (JMSException) new JMSException("could not get a transaction token: " + e.getMessage()).initCause(e);
        }
    }

    /** Keeps a token with nothing in doubt for the next session. */
    void spare(Token token) {
        spareTokens.add(token);
    }

    /**
     * Gives the spare tokens back to the broker, just before the application's connection closes. Those that the broker
     * does not take stay spare, so that a cluster at a low feature level does not collect one for each connection.
     */
    void closeSpareTokens() {
        Wire wire = own.wire();
        long closeTimeout = own.info.getCloseTimeout();
        long limit = closeTimeout > 0 ? Math.min(closeTimeout, FIRST_LIMIT) : FIRST_LIMIT;
        for (int left = spareTokens.size(); wire != null && left > 0; left--) {
            Token token = spareTokens.poll();
            if (token == null || !close(token, new Question(wire, own.info.getId(), limit), wire)) {
                return;
            }
        }
    }

    private boolean close(Token token, Question question, Wire wire) {
        try {
            question.closeToken(token);
            return true;
        } catch (ProviderException | JMSException e) {
            LOG.debug("A transaction token was not closed", e);
            boolean unanswered = e instanceof ProviderOperationTimedOutException || wire.isLost()
                    || Thread.currentThread().isInterrupted();
            if (!unanswered) { // otherwise it may be closed, and the next commit with it would fail
                spareTokens.add(token);
            }
            return false;
        }
    }

    /** Returns whether a transaction is committed. The broker first rolls back one that is undecided. */
    boolean committed(String id) throws TransactionOutcomeUnknownException {
        try {
            String outcome = new Inquiry("tx", id).run().getStringProperty("outcome");
            if (!"committed".equals(outcome) && !"rolled-back".equals(outcome)) {
                throw new JMSException("the broker reports it as " + outcome);
            }
            return "committed".equals(outcome);
        } catch (JMSException e) {
            throw new TransactionOutcomeUnknownException(id, e);
        }
    }

    /** Logs in to a node with the URI's options for it, and closes the connection. Each step may take timeout ms. */
    void logIn(URI node, long timeout) throws JMSException {
        String address = node.getAuthority();
        URI model = nodes.stream().filter(own -> address.equals(own.getAuthority())).findFirst().orElse(nodes.get(0));
        LayerProvider provider = factory.providerFor(withAddress(model, address), timeout, username, password);
        try (JmsConnection connection = new Connections.Unified(provider, this)) {
            Connections.connect(connection, provider);
        }
    }

    private static URI withAddress(URI node, String address) {
        return URI.create(node.toString().replace("//" + node.getAuthority(), "//" + address));
    }

    private static boolean isTemporary(Throwable refusal) {
        for (Throwable cause = refusal; cause != null; cause = cause.getCause()) {
            if (cause instanceof ProviderConnectionSecuritySaslException) {
                return ((ProviderConnectionSecuritySaslException) cause).isSysTempFailure();
            }
        }
        return false;
    }

    /** One question, repeated until a node answers or the outcome time-out has passed. */
    private final class Inquiry {
        private final String property;
        private final Object value;
        private final long timeout = factory.getOutcomeTimeout();
        private final long began = System.nanoTime();
        private final Map<String, String> errors = new LinkedHashMap<>(); // the latest of each node
        private Exception lastError;
        private Wire failed; // the application's connection, if it is up but could not answer

        Inquiry(String property, Object value) {
            this.property = property;
            this.value = value;
        }

        Message run() throws JMSException {
            try {
                for (int tries = 1; left() > 0; tries++) {
                    Message reply = askOwnConnection();
                    if (reply == null && left() > 0) {
                        reply = askNextNode();
                    }
                    if (reply != null && reply.propertyExists("error")) {
                        String condition = reply.getStringProperty("error");
                        throw new JMSException(reply.getStringProperty("description"), condition);
                    } else if (reply != null) {
                        return reply;
                    }
                    Thread.sleep(tries % nodes.size() == 0 ? Math.max(0, Math.min(left(), BETWEEN_ROUNDS)) : 0);
                }
            } catch (InterruptedException e) {
                Thread.currentThread().interrupt();
                throw (JMSException) new JMSException("the thread was interrupted").initCause(e);
            }
            String causes = errors.entrySet().stream()
                    .map(error -> "; " + error.getKey() + ": " + error.getValue())
                    .collect(Collectors.joining());
            throw (JMSException) new JMSException("no answer within " + timeout + " ms" + causes).initCause(lastError);
        }

        private long left() {
            return timeout - TimeUnit.NANOSECONDS.toMillis(System.nanoTime() - began);
        }

        /** Returns null if the application's connection is no help for now. */
        private Message askOwnConnection() throws InterruptedException {
            while (own != null && left() > 0) {
                Wire wire = own.awaitWire(left() - timeout / 2);
                if (wire == null || wire == failed) {
                    break;
                }
                try {
                    long limit = Math.max(left() - timeout / 2, Math.min(left(), FIRST_LIMIT));
                    return new Question(wire, own.info.getId(), limit).ask(property, value);
                } catch (ProviderException | JMSException e) {
                    if (Thread.interrupted()) {
                        throw new InterruptedException();
                    }
                    note(wire.provider.getRemoteURI().getAuthority() + " (this connection)", e);
                    failed = wire.isLost() ? null : wire;
                }
            }
            return null;
        }

        private Message askNextNode() throws JMSException {
            int at = nextNode;
            URI node = nodes.get(at);
            long limit = Math.max(1, Math.min(left(), FIRST_LIMIT + (timeout - left()) / 2));
            LayerProvider provider = factory.providerFor(node, limit, username, password);
            try (JmsConnection connection = new Connections.Unified(provider, Outcomes.this)) {
                Connections.connect(connection, provider);
                Wire wire = provider.wire();
                if (wire == null) {
                    throw new JMSException("the connection was lost");
                }
                return new Question(wire, connection.getId(), Math.min(left(), limit)).ask(property, value);
            } catch (ProviderException | JMSException e) {
                // Nodes of version 0.4 and before say "try later" with a SASL outcome.
                if (e instanceof JMSSecurityException && !isTemporary(e)) {
                    throw (JMSSecurityException) e; // every node would say the same
                }
                nextNode = (at + 1) % nodes.size();
                if (left() > 0 || !errors.containsKey(node.getAuthority())) { // an attempt cut short says little
                    note(node.getAuthority(), e);
                }
                return null;
            }
        }

        private void note(String where, Exception error) {
            errors.put(where, error.getMessage());
            lastError = error;
        }
    }
}
