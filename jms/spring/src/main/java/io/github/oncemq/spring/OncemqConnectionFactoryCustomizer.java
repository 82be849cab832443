package io.github.oncemq.spring;

import io.github.oncemq.jms.OncemqConnectionFactory;

/** A bean that changes the starter's factories, for example to give them a source of access tokens. */
@FunctionalInterface
public interface OncemqConnectionFactoryCustomizer {
    /** Is called before the first connection, for the application's factory and for that of the outbox's relay. */
    void customize(OncemqConnectionFactory factory);
}
