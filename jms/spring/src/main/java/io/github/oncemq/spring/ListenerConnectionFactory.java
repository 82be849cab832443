package io.github.oncemq.spring;

import io.github.oncemq.jms.OncemqConnectionFactory;
import jakarta.jms.Connection;
import java.time.Duration;
import java.util.function.Supplier;
import org.springframework.core.InfrastructureProxy;
import org.springframework.jms.connection.DelegatingConnectionFactory;
import org.springframework.util.function.SingletonSupplier;

/**
 * Gives each listener a connection of its own. After a failed commit, Spring closes that connection while the
 * listener's other threads are at work. Their sessions must end with it: a pool would lend them to another thread,
 * which would commit their replies.
 *
 * <p>Spring binds a listener's session to the object that an InfrastructureProxy wraps. All the starter's factories
 * wrap the same one, so a template finds that session.
 */
class ListenerConnectionFactory extends DelegatingConnectionFactory implements InfrastructureProxy {
    /** Spring then logs that the listener has no broker, and tries again. */
    private static final Duration PATIENCE = Duration.ofMinutes(2);

    final OncemqConnectionFactory plain;
    final boolean keepsProducers;
    private volatile boolean abandoned;

    ListenerConnectionFactory(OncemqConnectionFactory plain, boolean keepsProducers) {
        this.plain = plain;
        this.keepsProducers = keepsProducers;
        setTargetConnectionFactory(plain);
    }

    /**
     * Returns a factory for one listener, whose connections share the groups. It is abandoned with this one.
     *
     * <p>It asks for the threads only once, at the listener's start. The answer needs a lock of the container, and a
     * running container that renews its connection would deadlock on that lock.
     */
    ListenerConnectionFactory forListener(Supplier<Integer> threads) {
        Supplier<Integer> atStart = SingletonSupplier.of(threads);
        return new ListenerConnectionFactory(plain, keepsProducers) {
            @Override
            public Connection createConnection() {
                return ListenerConnectionFactory.this.connect(atStart.get());
            }
        };
    }

    @Override
    public Connection createConnection() {
        return connect(0);
    }

    /** A local receive returns after its time-out even during an outage, so that an idle listener can stop. */
    private Connection connect(int handlers) {
        var settings = new LazyConnection.Settings(keepsProducers, true, handlers, PATIENCE, () -> abandoned);
        return new LazyConnection(plain, settings).jms;
    }

    /** Makes all waits for a node fail from now on. Spring holds a lock during them, which it needs to stop. */
    void abandon() {
        abandoned = true;
    }

    @Override
    public Object getWrappedObject() {
        return plain;
    }
}
