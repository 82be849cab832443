package io.github.oncemq.jms;

import java.net.URI;
import java.net.URISyntaxException;
import org.apache.qpid.jms.util.URISupport;

/** The options of a failover URI whose defaults differ from Qpid's. */
final class FailoverDefaults {
    /** In ms. Qpid notices a silent node after one to two such periods; its own default is 60 s. */
    private static final int IDLE_TIMEOUT = 3000;
    /** In ms. Qpid's own 30 s could use up the whole outcome time-out while the cluster is back already. */
    private static final int MAX_RECONNECT_DELAY = 2000;

    private FailoverDefaults() {}

    /** Adds the options that a failover URI does not set. Other URIs have no other node to go to, and stay the same. */
    static URI apply(URI uri) throws URISyntaxException {
        if (!"failover".equals(uri.getScheme())) {
            return uri;
        }
        URISupport.CompositeData parts = URISupport.parseComposite(uri);
        StringBuilder text = new StringBuilder(parts.toURI().toString().replaceFirst("#.*", ""));
        char separator = parts.getParameters().isEmpty() ? '?' : '&';
        if (text.indexOf("amqp.idleTimeout=") < 0) {
            text.append(separator).append("failover.nested.amqp.idleTimeout=").append(IDLE_TIMEOUT);
            separator = '&';
        }
        if (text.indexOf("failover.maxReconnectDelay=") < 0 && text.indexOf("failover.reconnectDelay=") < 0) {
            text.append(separator).append("failover.maxReconnectDelay=").append(MAX_RECONNECT_DELAY);
        }
        return new URI(text.toString());
    }
}
