package io.github.oncemq.spring;

import io.github.oncemq.jms.OncemqConnectionFactory;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.qpid.jms.JmsConnectionExtensions;
import org.apache.qpid.jms.policy.JmsDefaultDeserializationPolicy;
import org.apache.qpid.jms.policy.JmsDefaultPrefetchPolicy;
import org.springframework.boot.ssl.SslBundle;

/**
 * Builds the starter's factories. It is no ConnectionFactory itself, because Boot configures JMS only if it finds a
 * single bean of that type.
 */
final class Broker {
    private static final int BROWSER_PREFETCH = 10;
    /** In ms. With Qpid's minute, a host that drops packets would keep a client from the next node for that long. */
    private static final String CONNECT_TIMEOUT = "5000";
    /** A node that accepts the socket but refuses the client uses up one attempt, so this is enough for five. */
    private static final String FIRST_ATTEMPTS = "6";

    private final OncemqConnectionDetails details;
    private final String clientName;
    private final List<String> trusted;
    private final List<OncemqConnectionFactoryCustomizer> customizers;

    /** The client's name may be null. The trusted packages add to those of the URL. */
    Broker(OncemqConnectionDetails details, String clientName, List<String> trusted,
            List<OncemqConnectionFactoryCustomizer> customizers) {
        this.details = details;
        this.clientName = clientName;
        this.trusted = trusted;
        this.customizers = customizers;
    }

    /** Returns a factory whose first connect soon gives up, and reports its cause. A failover never gives up. */
    OncemqConnectionFactory newApplicationFactory() {
        return newFactory(Map.of("failover.startupMaxReconnectAttempts", FIRST_ATTEMPTS));
    }

    /** Returns a factory that waits for a node, as a relay does. */
    OncemqConnectionFactory newRelayFactory() {
        return newFactory(Map.of());
    }

    private OncemqConnectionFactory newFactory(Map<String, String> options) {
        FailoverUri uri = new FailoverUri(details.getUrl());
        Map<String, String> defaults = new HashMap<>(options);
        defaults.put(FailoverUri.NESTED + "transport.connectTimeout", CONNECT_TIMEOUT);
        OncemqConnectionFactory factory = new OncemqConnectionFactory(details.getUser(), details.getPassword());
        factory.setClientName(clientName);
        var prefetch = (JmsDefaultPrefetchPolicy) factory.getPrefetchPolicy();
        prefetch.setAll(0); // a prefetched message would wait behind a call that hangs, and its group with it
        prefetch.setQueueBrowserPrefetch(BROWSER_PREFETCH);
        factory.setValidatePropertyNames(false); // Qpid and Spring would drop a header such as tenant-id
        SslBundle bundle = details.getSslBundle();
        if (bundle != null) {
            if (!uri.usesTlsOnly()) {
                throw new IllegalArgumentException(
                        "oncemq.ssl.bundle is set, but oncemq.url has an address without TLS: write amqps://");
            }
            putList(defaults, "transport.enabledProtocols", bundle.getOptions().getEnabledProtocols());
            putList(defaults, "transport.enabledCipherSuites", bundle.getOptions().getCiphers());
            factory.setExtension(JmsConnectionExtensions.SSL_CONTEXT.toString(),
                    (connection, node) -> details.getSslBundle().createSslContext());
        }
        factory.setRemoteURI(uri.with(defaults));
        addTrustedPackages(factory);
        customizers.forEach(customizer -> customizer.customize(factory));
        return factory;
    }

    /** It affects the factory's later connections, and leaves a policy of another kind alone. */
    void addTrustedPackages(OncemqConnectionFactory factory) {
        if (factory.getDeserializationPolicy() instanceof JmsDefaultDeserializationPolicy policy) {
            policy.setAllowList(String.join(",", trusted) + "," + policy.getAllowList());
        }
    }

    private static void putList(Map<String, String> options, String name, String[] values) {
        if (values != null) {
            options.put(FailoverUri.NESTED + name, String.join(",", values));
        }
    }
}
