package io.github.oncemq.spring;

import jakarta.jms.Destination;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import org.apache.qpid.jms.JmsConnectionFactory;
import org.springframework.jms.listener.AbstractMessageListenerContainer;

/** The rule of {@link WiringCheck} that a subscription's name is unique across a user's topics. */
final class SubscriptionNames {
    private final List<Use> uses = new ArrayList<>();

    /** The scope is all that identifies a subscription besides its name. */
    private record Use(
            String listener, AbstractMessageListenerContainer container, String topic, String name, List<?> scope) {}

    /** Notes an initialized container's subscription, and returns its conflicts with the earlier ones. */
    synchronized List<Finding> add(String listener, AbstractMessageListenerContainer container) {
        Use use = useOf(listener, container);
        if (use == null) {
            return List.of();
        }
        uses.removeIf(other -> !other.container.isActive());
        uses.add(use);
        return uses.stream()
                .filter(other -> other.name.equals(use.name) && other.scope.equals(use.scope))
                .filter(other -> !other.topic.equals(use.topic))
                .map(other -> new Finding("subscription-name", use.name, "names the subscriptions of " + other.listener
                        + " to " + other.topic + " and of " + listener + " to " + use.topic + ", but a user can have "
                        + "only one of that name, so a listener misses its messages",
                        "Give each topic's subscription its own name"))
                .toList();
    }

    /** Returns null for a container without a named subscription, or of another broker's client. */
    private static Use useOf(String listener, AbstractMessageListenerContainer container) {
        if (!(Beans.rootOf(container.getConnectionFactory()) instanceof JmsConnectionFactory factory)) {
            return null;
        }
        Destination destination = container.getDestination();
        String address = destination == null ? container.getDestinationName() : destination.toString();
        String[] parts = address.replaceFirst("^(topic|queue)://", "").split("::", 2);
        if (parts.length == 2) {
            return new Use(listener, container, parts[0], parts[1], scope(factory, null, true));
        }
        boolean isNamed = container.isSubscriptionDurable() || container.isSubscriptionShared();
        if (!isNamed || !container.isPubSubDomain() || address.startsWith(PrefixResolver.QUEUE)) {
            return null;
        }
        String clientId = container.getClientId() == null ? factory.getClientID() : container.getClientId();
        return new Use(listener, container, parts[0], String.valueOf(container.getSubscriptionName()),
                scope(factory, clientId, container.isSubscriptionDurable()));
    }

    private static List<?> scope(JmsConnectionFactory factory, String clientId, boolean isDurable) {
        return Arrays.asList(factory.getRemoteURI(), factory.getUsername(), clientId, isDurable);
    }
}
