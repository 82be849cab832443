package io.github.oncemq.jms;

import jakarta.jms.Connection;
import jakarta.jms.Destination;
import jakarta.jms.JMSException;
import jakarta.jms.QueueConnection;
import jakarta.jms.TopicConnection;
import java.net.URI;
import java.net.URISyntaxException;
import java.util.Arrays;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Queue;
import java.util.Set;
import java.util.UUID;
import java.util.WeakHashMap;
import java.util.concurrent.Callable;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.CopyOnWriteArrayList;
import org.apache.qpid.jms.JmsConnection;
import org.apache.qpid.jms.JmsConnectionExtensions;
import org.apache.qpid.jms.JmsConnectionFactory;
import org.apache.qpid.jms.exceptions.JmsExceptionSupport;
import org.apache.qpid.jms.message.JmsOutboundMessageDispatch;
import org.apache.qpid.jms.meta.JmsConnectionInfo;
import org.apache.qpid.jms.provider.Provider;
import org.apache.qpid.jms.tracing.JmsNoOpTracer;
import org.apache.qpid.jms.util.URISupport;

/**
 * A Qpid JMS connection factory whose commits report their true outcome across a failover. It supports all of Qpid
 * JMS's settings.
 *
 * <p>A commit returns normally if the transaction is committed. It throws {@link
 * jakarta.jms.TransactionRolledBackException} if the transaction had no effect and never will. It throws {@link
 * TransactionOutcomeUnknownException} only if no node answered in time.
 *
 * <p>An ObjectMessage loads only the JDK's value classes, and the packages in the URI option {@code
 * jms.deserializationPolicy.allowList}. For any other class, getObject throws, and a rollback makes a dead letter.
 *
 * <p>Once configured, the factory is safe for use by several threads.
 */
public class OncemqConnectionFactory extends JmsConnectionFactory {
    /** Holds a message of a group back, as until an outbox has sent the earlier ones. */
    public interface GroupGate {
        /** Is called on the sending thread. If it throws, the send throws too, and has sent nothing. */
        void await(Destination destination, String group) throws JMSException;
    }

    private static final long serialVersionUID = 1;

    private final List<ConnectionListener> listeners = new CopyOnWriteArrayList<>();
    private final Map<List<Object>, Queue<Token>> spareTokens = new ConcurrentHashMap<>(); // by URI and user
    private final Set<LayerProvider> providers = Collections.newSetFromMap(new WeakHashMap<>()); // guarded by itself
    private final transient SharedTlsContext tlsContext = new SharedTlsContext();
    private long outcomeTimeout; // 0: the default. No initial value, which would overwrite what a URI says
    private boolean localRecover;
    private String clientName;
    private transient AccessTokens accessTokens; // null without a token source
    private transient volatile GroupGate gate; // null for none

    /** Creates a factory without a URI; set one before connecting. */
    public OncemqConnectionFactory() {
        this(null, null);
    }

    /**
     * Creates a factory for a Qpid JMS URI, such as {@code
     * failover:(amqps://mq1:5671,amqps://mq2:5671,amqps://mq3:5671)}.
     */
    public OncemqConnectionFactory(String remoteURI) {
        this(null, null, remoteURI);
    }

    /** Creates a factory for a Qpid JMS URI. */
    public OncemqConnectionFactory(URI remoteURI) {
        this(null, null, remoteURI);
    }

    /** Creates a factory with default credentials and without a URI; set one before connecting. */
    public OncemqConnectionFactory(String username, String password) {
        super(username, password);
        setDeserializationPolicy(new TrustedClasses()); // before a URI's options, which change it
    }

    /** Creates a factory for a Qpid JMS URI, with default credentials. */
    public OncemqConnectionFactory(String username, String password, URI remoteURI) {
        this(username, password, Objects.toString(remoteURI, null));
    }

    /** Creates a factory for a Qpid JMS URI, with default credentials. */
    public OncemqConnectionFactory(String username, String password, String remoteURI) {
        this(username, password);
        setRemoteURI(remoteURI);
    }

    /** Unlike Qpid's, its IllegalArgumentException does not repeat a malformed URI, which can have a password. */
    @Override
    public void setRemoteURI(String remoteURI) {
        try {
            super.setRemoteURI(remoteURI);
        } catch (IllegalArgumentException e) {
            if (e.getCause() instanceof URISyntaxException) {
                throw new IllegalArgumentException("the URI is malformed, as by a special character without "
                        + "percent-encoding: " + ((URISyntaxException) e.getCause()).getReason());
            }
            throw e;
        }
    }

    /**
     * Returns how long, in ms, the client asks for an outcome before reporting it as unknown. The default is 30,000.
     */
    public long getOutcomeTimeout() {
        return outcomeTimeout == 0 ? 30_000 : outcomeTimeout;
    }

    /** Sets the outcome timeout, which must be at least 1 ms. The URI option is {@code jms.outcomeTimeout}. */
    public void setOutcomeTimeout(long millis) {
        if (millis < 1) {
            throw new IllegalArgumentException("outcomeTimeout is " + millis + ": want 1 ms or more");
        }
        outcomeTimeout = millis;
    }

    /** Returns whether recover() redelivers from the client's buffer. The default is false. */
    public boolean isLocalRecover() {
        return localRecover;
    }

    /**
     * With true, recover() redelivers from the client's buffer, as in plain Qpid JMS. The broker then counts no
     * failure, so there is no redelivery delay and no dead letter. The URI option is {@code jms.localRecover}.
     */
    public void setLocalRecover(boolean local) {
        localRecover = local;
    }

    /** Returns the name that operators see for this factory's connections, or null for the default. */
    public String getClientName() {
        return clientName;
    }

    /**
     * Sets the name that operators see for new connections. For null, it is that of the jar or the main class. Unlike a
     * client ID, it need not be unique and has no other effect. The URI option is {@code jms.clientName}.
     */
    public void setClientName(String name) {
        clientName = name;
    }

    /**
     * Makes connections without a password log in with OpenID Connect access tokens, which must all be of one user.
     * The source is called for each login and before a token expires, on any thread, so it should cache its token.
     * Open connections stay open across tokens with the same roles. If the source fails, its previous token is used.
     * The source is not serialized with the factory.
     */
    public void setTokenSource(Callable<String> source) {
        accessTokens = new AccessTokens(this, Objects.requireNonNull(source));
    }

    /** Makes each send with a JMSXGroupID pass a gate, or none for null. It also applies to open connections. */
    public void setGroupGate(GroupGate groupGate) {
        gate = groupGate;
    }

    void awaitGate(JmsOutboundMessageDispatch send) throws JMSException {
        GroupGate current = gate;
        String group = send.getMessage().getFacade().getGroupId();
        if (current != null && group != null) {
            current.await(send.getDestination(), group);
        }
    }

    /** Adds a listener for the events of this factory's connections. */
    public void addConnectionListener(ConnectionListener listener) {
        listeners.add(Objects.requireNonNull(listener));
    }

    /**
     * Reports whether one of this factory's connections is open at a node now. That excludes one that is failing over,
     * and one that is still unused, because Qpid waits for its client ID.
     */
    public boolean hasConnection() {
        synchronized (providers) {
            return providers.stream().anyMatch(provider -> provider.wire() != null);
        }
    }

    /**
     * Returns the outcome of a transaction of the factory's user. It works from any process, for at least 24 h. An
     * undecided transaction is rolled back first, so that a delayed commit cannot change the answer.
     *
     * <p>Closing a connection lets the broker forget the outcomes that were never unknown.
     *
     * @param id the ID from {@link TransactionOutcomeUnknownException#getTransactionId()}
     * @return true if the transaction is committed, false if it is rolled back
     * @throws TransactionOutcomeUnknownException if no node answers in time, or the broker no longer has a record of
     *     the transaction
     */
    public boolean resolve(String id) throws JMSException {
        return resolve(id, getUsername(), getPassword());
    }

    /** Like {@link #resolve(String)}, but logs in with the given credentials. */
    public boolean resolve(String id, String username, String password) throws JMSException {
        return new Outcomes(this, username, password, null).committed(id);
    }

    @Override
    public Connection createConnection(String username, String password) throws JMSException {
        return open(Connections.Unified::new, username, password);
    }

    @Override
    public QueueConnection createQueueConnection(String username, String password) throws JMSException {
        return open(Connections.Queues::new, username, password);
    }

    @Override
    public TopicConnection createTopicConnection(String username, String password) throws JMSException {
        return open(Connections.Topics::new, username, password);
    }

    /**
     * Creates a connection, as the factory's user, for a listener that has up to that many threads, at least 1. Its
     * consumers share the groups: each owns a group only while it holds one of its messages. With several threads,
     * groups and retries take turns, and a message waits in the broker after {@link RetryLater}. Groups need level 12.
     *
     * <p>Each consumer must receive again promptly, or be closed. Even with a prefetch of 0, it can be given its next
     * message during a commit, or after a receive has timed out.
     */
    public Connection createWorkerConnection(int handlers) throws JMSException {
        if (handlers < 1) {
            throw new IllegalArgumentException("handlers is " + handlers + ": want 1 or more");
        }
        JmsConnectionInfo info = infoFor(getUsername(), getPassword());
        return open(Connections.Unified::new, info, getUsername(), getPassword(), handlers).info.getConnection();
    }

    private JmsConnection open(Connections.Kind kind, String username, String password) throws JMSException {
        return open(kind, infoFor(username, password), username, password, 0).info.getConnection();
    }

    /** Opens a connection with a client ID of its own, for a relay. It logs in when it is started. */
    LayerProvider openOwn() throws JMSException {
        JmsConnectionInfo info = ownInfoFor(getUsername(), getPassword());
        info.setAwaitClientID(true);
        LayerProvider provider = open(Connections.Unified::new, info, getUsername(), getPassword(), 0);
        info.getConnection().setExceptionListener(null); // the relay replaces a failed connection itself
        return provider;
    }

    private LayerProvider open(Connections.Kind kind, JmsConnectionInfo info, String username, String password,
            int handlers) throws JMSException {
        LayerProvider provider;
        OwnAddresses addresses;
        try {
            OpenProperties.announce(info, uri(), clientName, handlers);
            Provider transport = transportFor(info, FailoverDefaults.apply(uri()));
            addresses = new OwnAddresses(transport, uri());
            provider = new LayerProvider(transport, info, localRecover, handlers);
        } catch (Exception e) {
            throw JmsExceptionSupport.create(e);
        }
        Outcomes outcomes = new Outcomes(this, username, password, provider);
        provider.beforeClose(outcomes::closeSpareTokens);
        JmsConnection connection = kind.create(provider, outcomes);
        connection.setExceptionListener(getExceptionListener());
        connection.addConnectionListener(new Watch(provider, outcomes, addresses, listeners));
        synchronized (providers) {
            providers.add(provider);
        }
        Connections.connect(connection, provider);
        if (usesAccessTokens(info)) {
            accessTokens.keepRenewed(connection, provider);
        }
        return provider;
    }

    private JmsConnectionInfo ownInfoFor(String username, String password) throws JMSException {
        JmsConnectionInfo info = infoFor(username, password);
        info.setClientId("oncemq-jms:" + UUID.randomUUID(), false); // the application's may be in use
        info.setTracer(JmsNoOpTracer.INSTANCE); // closing the connection would close the application's tracer
        return info;
    }

    private JmsConnectionInfo infoFor(String username, String password) throws JMSException {
        JmsConnectionInfo info = configureConnectionInfo(username, password);
        if (accessTokens != null && (password == null || password.isEmpty())) {
            accessTokens.configure(info);
        }
        return info;
    }

    private boolean usesAccessTokens(JmsConnectionInfo info) {
        return accessTokens != null && accessTokens.serves(info);
    }

    private Provider transportFor(JmsConnectionInfo info, URI uri) throws Exception {
        tlsContext.configure(info, uri);
        return createProvider(usesAccessTokens(info) ? AccessTokens.withMechanism(uri) : uri);
    }

    URI uri() {
        return URI.create(getRemoteURI().isEmpty() ? getDefaultRemoteAddress() : getRemoteURI());
    }

    /** Prepares a connection to one node with this factory's settings. Each step of connecting may take timeout ms. */
    LayerProvider providerFor(URI node, long timeout, String username, String password) throws JMSException {
        JmsConnectionInfo info = ownInfoFor(username, password);
        info.setAwaitClientID(false);
        info.setConnectTimeout(timeout);
        info.setCloseTimeout(Math.min(timeout, 500));
        OpenProperties.announce(info, node, clientName, 0);
        try {
            Provider provider = transportFor(info,
                    URISupport.applyParameters(node, Map.of("transport.connectTimeout", Long.toString(timeout))));
            return new LayerProvider(provider, info, false, 0);
        } catch (Exception e) {
            throw JmsExceptionSupport.create(e);
        }
    }

    /**
     * Returns the tokens of closed sessions that a connection may reuse. Without them, a program that creates a session
     * for each message would need as many tokens.
     */
    Queue<Token> spareTokens(JmsConnectionInfo info) {
        if (info.getExtensionMap().containsKey(JmsConnectionExtensions.USERNAME_OVERRIDE) && !usesAccessTokens(info)) {
            return new ConcurrentLinkedQueue<>(); // the next connection may have another user
        }
        return spareTokens.computeIfAbsent(
                Arrays.asList(info.getConfiguredURI(), info.getUsername()), key -> new ConcurrentLinkedQueue<>());
    }
}
