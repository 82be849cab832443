package io.github.oncemq.jms;

import jakarta.jms.Connection;
import java.net.URI;
import java.net.URISyntaxException;
import java.util.HashMap;
import java.util.Map;
import java.util.function.BiFunction;
import org.apache.qpid.jms.JmsConnectionExtensions;
import org.apache.qpid.jms.meta.JmsConnectionInfo;
import org.apache.qpid.jms.util.URISupport;

/** The options of a failover URI whose defaults differ from Qpid's. */
final class FailoverDefaults {
    /** In ms. Qpid notices a silent node after one to two such periods; its own default is 60 s. */
    private static final int IDLE_TIMEOUT = 3000;
    /** In ms. Qpid's own 30 s could use up the whole outcome time-out while the cluster is back already. */
    private static final int MAX_RECONNECT_DELAY = 2000;

    private FailoverDefaults() {}

    /** Tells the nodes that this connection fails over, if it does so without a limit. A slow node then moves it. */
    static void announce(JmsConnectionInfo info, URI uri) {
        if (!"failover".equals(uri.getScheme()) || uri.toString().matches(".*failover.maxReconnectAttempts=\\d.*")) {
            return;
        }
        BiFunction<Connection, URI, Object> own =
                info.getExtensionMap().get(JmsConnectionExtensions.AMQP_OPEN_PROPERTIES);
        info.getExtensionMap().put(JmsConnectionExtensions.AMQP_OPEN_PROPERTIES, (connection, node) -> {
            Map<Object, Object> properties = new HashMap<>();
            properties.put("oncemq:reconnects", true);
            Object more = own == null ? null : own.apply(connection, node);
            if (more != null) {
                properties.putAll((Map<?, ?>) more);
            }
            return properties;
        });
    }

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
