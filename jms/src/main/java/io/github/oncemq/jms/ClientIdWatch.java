package io.github.oncemq.jms;

import jakarta.jms.Connection;
import java.net.URI;
import java.util.concurrent.TimeUnit;
import java.util.function.BiFunction;
import java.util.function.Consumer;
import org.apache.qpid.jms.JmsConnectionExtensions;
import org.apache.qpid.jms.meta.JmsConnectionInfo;
import org.apache.qpid.jms.provider.AsyncResult;
import org.apache.qpid.jms.provider.ProviderException;
import org.apache.qpid.jms.provider.amqp.AmqpConnection;
import org.apache.qpid.jms.provider.exceptions.ProviderInvalidClientIDException;
import org.apache.qpid.proton.amqp.transport.AmqpError;
import org.apache.qpid.proton.amqp.transport.ErrorCondition;

/**
 * Ends a first connect whose client ID is in use. Qpid's failover transport retries that refusal for ever, and reports
 * it to no listener. It does ask for the open properties before each attempt, while the previous attempt is readable.
 * Once the connection has been open, the ID is its own, and a failover keeps trying.
 */
final class ClientIdWatch implements BiFunction<Connection, URI, Object> {
    /** In ms. The ID's holder may have been on a node that has just failed, which the cluster notices in this time. */
    private static final long GRACE = 3000;

    private final JmsConnectionInfo info;
    private final AsyncResult opening;
    private final Consumer<ProviderException> giveUp;
    private final BiFunction<Connection, URI, Object> properties; // the application's, or null
    private Long firstRefusal; // by System.nanoTime

    private ClientIdWatch(JmsConnectionInfo info, AsyncResult opening, Consumer<ProviderException> giveUp) {
        this.info = info;
        this.opening = opening;
        this.giveUp = giveUp;
        properties = info.getExtensionMap().get(JmsConnectionExtensions.AMQP_OPEN_PROPERTIES);
    }

    /** Watches the attempts to complete opening. If they keep being refused, it fails opening and calls giveUp. */
    static void start(JmsConnectionInfo info, AsyncResult opening, Consumer<ProviderException> giveUp) {
        ClientIdWatch watch = new ClientIdWatch(info, opening, giveUp);
        info.getExtensionMap().put(JmsConnectionExtensions.AMQP_OPEN_PROPERTIES, watch);
    }

    @Override
    public Object apply(Connection connection, URI node) {
        if (!opening.isComplete() && info.getId().getProviderHint() instanceof AmqpConnection) {
            check(((AmqpConnection) info.getId().getProviderHint()).getEndpoint().getRemoteCondition());
        }
        return properties == null ? null : properties.apply(connection, node);
    }

    private synchronized void check(ErrorCondition previous) {
        if (previous == null || !AmqpError.INVALID_FIELD.equals(previous.getCondition())) {
            return;
        }
        if (firstRefusal == null) {
            firstRefusal = System.nanoTime();
        } else if (System.nanoTime() - firstRefusal >= TimeUnit.MILLISECONDS.toNanos(GRACE)) {
            ProviderException refusal = new ProviderInvalidClientIDException(previous.getDescription());
            opening.onFailure(refusal);
            giveUp.accept(refusal);
        }
    }
}
