package io.github.oncemq.jms;

import jakarta.jms.JMSException;
import java.net.URI;
import java.net.URISyntaxException;
import java.nio.charset.StandardCharsets;
import java.util.Base64;
import java.util.HashMap;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.Callable;
import java.util.concurrent.ConcurrentHashMap;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.apache.qpid.jms.JmsConnection;
import org.apache.qpid.jms.JmsConnectionExtensions;
import org.apache.qpid.jms.meta.JmsConnectionInfo;
import org.apache.qpid.jms.util.URISupport;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * Logs a factory's connections in with access tokens. Safe for use by several threads.
 *
 * <p>A node closes a connection whose token has expired, and SASL cannot be repeated on an open one. So a thread shows
 * each new token on a short second connection to the same node. Both have the same lease in their user name.
 */
final class AccessTokens {
    private static final Logger LOG = LoggerFactory.getLogger(AccessTokens.class);
    private static final Pattern EXPIRY = Pattern.compile("\"exp\"\\s*:\\s*(\\d{1,12})");
    /** In ms: the shortest time between two renewals, and the limit of each step of one. */
    private static final long POLL = 1000;
    private static final long TIMEOUT = 5000;

    private final OncemqConnectionFactory factory;
    private final Callable<String> source;
    private final String lease = "lease=" + UUID.randomUUID();
    private final Map<JmsConnection, LayerProvider> connections = new ConcurrentHashMap<>();
    private volatile String latest;
    private volatile boolean loggedIn;
    private boolean renewing; // guarded by this

    AccessTokens(OncemqConnectionFactory factory, Callable<String> source) {
        this.factory = factory;
        this.source = source;
    }

    /** Limits a URI to SASL PLAIN, because Qpid would choose SCRAM, which cannot carry a token. */
    static URI withMechanism(URI uri) throws URISyntaxException {
        if (uri.toString().contains("amqp.saslMechanisms=")) {
            return uri;
        }
        if (!"failover".equals(uri.getScheme())) {
            return URISupport.applyParameters(uri, Map.of("amqp.saslMechanisms", "PLAIN"));
        }
        char separator = URISupport.parseComposite(uri).getParameters().isEmpty() ? '?' : '&';
        return new URI(uri.toString() + separator + "failover.nested.amqp.saslMechanisms=PLAIN");
    }

    /** Makes each login of a connection ask the source. It throws if the source has never given a token. */
    void configure(JmsConnectionInfo info) throws JMSException {
        if (latest == null) {
            fetch();
        }
        info.setUsername(lease);
        // With renews, a node takes an expired token for a passing problem, so that Qpid's failover goes on.
        info.getExtensionMap().put(JmsConnectionExtensions.USERNAME_OVERRIDE,
                (connection, uri) -> hasLoggedIn() ? lease + ",renews=1" : lease);
        info.getExtensionMap().put(JmsConnectionExtensions.PASSWORD_OVERRIDE, (connection, uri) -> current());
    }

    /** Reports whether a connection logs in with these tokens. */
    boolean serves(JmsConnectionInfo info) {
        return lease.equals(info.getUsername());
    }

    private boolean hasLoggedIn() {
        if (!loggedIn && connections.keySet().stream().anyMatch(JmsConnection::isConnected)) {
            loggedIn = true;
        }
        return loggedIn;
    }

    private String fetch() throws JMSException {
        String token;
        try {
            token = source.call();
        } catch (Exception e) {
            throw (JMSException) new JMSException("the token source failed: " + e).initCause(e);
        }
        if (token == null || token.isBlank()) {
            throw new JMSException("the token source returned no token");
        }
        latest = token.strip();
        return token.strip();
    }

    /** Falls back on the previous token, because an exception during a login would end Qpid's failover for good. */
    private String current() {
        try {
            return fetch();
        } catch (JMSException e) {
            LOG.warn("using the previous access token: {}", e.getMessage());
            return latest;
        }
    }

    /** Renews a connection's login until it is closed. */
    synchronized void keepRenewed(JmsConnection connection, LayerProvider provider) {
        connections.put(connection, provider);
        if (!renewing) {
            renewing = true;
            String first = latest;
            Thread thread = new Thread(() -> renew(first), "oncemq-token-renewal");
            thread.setDaemon(true);
            thread.start();
        }
    }

    private synchronized boolean goesOn() {
        connections.keySet().removeIf(connection -> connection.isClosed() || connection.isFailed());
        renewing = !connections.isEmpty();
        return renewing;
    }

    /** Asks whenever half of the remaining time has passed, because a source may keep a token until near its end. */
    private void renew(String first) {
        String shown = first;
        long due = halfway(shown);
        while (goesOn()) {
            if (System.currentTimeMillis() >= due) {
                String token = current();
                if (!token.equals(shown) && showToAll()) {
                    shown = token;
                }
                due = halfway(shown);
            }
            try {
                Thread.sleep(POLL);
            } catch (InterruptedException e) {
                LOG.debug("the renewal of access tokens ends only with the last connection", e);
            }
        }
    }

    /** Logs in to each node that has a connection, and reports whether all have accepted that. */
    private boolean showToAll() {
        Map<String, URI> nodes = new HashMap<>();
        for (LayerProvider provider : connections.values()) {
            Wire wire = provider.wire();
            if (wire != null) {
                nodes.put(wire.provider.getRemoteURI().getAuthority(), wire.provider.getRemoteURI());
            }
        }
        boolean accepted = true;
        for (URI node : nodes.values()) {
            try {
                new Outcomes(factory, null, null, null).logIn(node, TIMEOUT);
            } catch (JMSException e) {
                LOG.warn("could not show a new access token to {}: {}", node.getAuthority(), e.getMessage());
                accepted = false;
            }
        }
        return accepted;
    }

    /** Returns the time in ms halfway to a token's expiry, or the present if the token does not tell. */
    private static long halfway(String token) {
        long now = System.currentTimeMillis();
        try {
            byte[] claims = Base64.getUrlDecoder().decode(token.split("\\.")[1]);
            Matcher expiry = EXPIRY.matcher(new String(claims, StandardCharsets.UTF_8));
            return expiry.find() ? (now + Long.parseLong(expiry.group(1)) * 1000) / 2 : now;
        } catch (IllegalArgumentException | IndexOutOfBoundsException e) {
            return now;
        }
    }
}
