package io.github.oncemq.spring;

import io.github.oncemq.jms.OncemqConnectionFactory;
import jakarta.jms.ConnectionFactory;
import org.springframework.beans.factory.BeanFactory;

/**
 * Chooses the relay's factory: the application's own OncemqConnectionFactory, also behind a cache or a pool, or else a
 * new one of the starter. It looks only when it is asked, because a bean's declared type may not show its class.
 */
record RelayBroker(BeanFactory beans) {
    OncemqConnectionFactory factory() {
        OncemqConnectionFactory chosen = applications();
        return chosen == starters() ? beans.getBean(Broker.class).newRelayFactory() : chosen;
    }

    /** Reports whether a factory without a cache leads to the relay's broker. */
    boolean isReachedBy(ConnectionFactory root) {
        return root == applications();
    }

    /** Returns the factory, without a cache, by which the application itself reaches that broker. */
    OncemqConnectionFactory applications() {
        return beans.getBeanProvider(OncemqConnectionFactory.class).getIfUnique(() -> {
            ConnectionFactory root = Beans.rootOf(beans.getBeanProvider(ConnectionFactory.class).getIfUnique());
            return root instanceof OncemqConnectionFactory ours ? ours : starters();
        });
    }

    private OncemqConnectionFactory starters() {
        return beans.getBean(ListenerSetup.class).connections().plain;
    }
}
