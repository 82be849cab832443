package io.github.oncemq.spring;

import io.github.oncemq.jms.OncemqConnectionFactory;
import jakarta.jms.ConnectionFactory;
import java.util.ArrayList;
import java.util.Collection;
import java.util.List;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import org.apache.qpid.jms.JmsConnectionFactory;
import org.springframework.context.ApplicationContext;
import org.springframework.context.ApplicationListener;
import org.springframework.context.event.ContextClosedEvent;
import org.springframework.core.InfrastructureProxy;
import org.springframework.core.Ordered;
import org.springframework.core.annotation.AnnotatedElementUtils;
import org.springframework.jms.annotation.JmsListenerConfigurer;
import org.springframework.jms.config.JmsListenerConfigUtils;
import org.springframework.jms.config.JmsListenerContainerFactory;
import org.springframework.jms.config.JmsListenerEndpoint;
import org.springframework.jms.config.JmsListenerEndpointRegistrar;
import org.springframework.jms.config.JmsListenerEndpointRegistry;
import org.springframework.jms.config.MethodJmsListenerEndpoint;
import org.springframework.jms.listener.AbstractMessageListenerContainer;
import org.springframework.jms.listener.MessageListenerContainer;
import org.springframework.jms.listener.adapter.MessagingMessageListenerAdapter;

/**
 * Sees each listener's container before it starts, whichever container factory has created it. It gives the container
 * a connection of its own, its headers, JSON, its inbox and a {@link FailureReporter}, and shuts it down promptly if
 * there is no broker.
 */
final class ListenerSetup implements JmsListenerConfigurer, Ordered, ApplicationListener<ContextClosedEvent> {
    private final ApplicationContext context;
    private final Broker broker;
    private final ListenerConnectionFactory connections;
    private final WiringCheck check;
    private final List<AbstractMessageListenerContainer> containers = new CopyOnWriteArrayList<>();
    private volatile boolean hasOwnMethodFactory;

    ListenerSetup(ApplicationContext context, Broker broker, ListenerConnectionFactory connections, WiringCheck check) {
        this.context = context;
        this.broker = broker;
        this.connections = connections;
        this.check = check;
    }

    ListenerConnectionFactory connections() {
        return connections;
    }

    /** Comes last, because the application's own configurers may choose another registry. */
    @Override
    public int getOrder() {
        return LOWEST_PRECEDENCE;
    }

    @Override
    public void configureJmsListeners(JmsListenerEndpointRegistrar registrar) {
        hasOwnMethodFactory = registrar.getMessageHandlerMethodFactory() != null;
        for (ConnectionFactory own : context.getBeansOfType(ConnectionFactory.class, false, false).values()) {
            if (Beans.rootOf(own) instanceof JmsConnectionFactory qpid && qpid != connections.plain) {
                qpid.setValidatePropertyNames(false); // as on the starter's, so that no header is dropped
                if (qpid instanceof OncemqConnectionFactory ours) {
                    broker.addTrustedPackages(ours);
                }
            }
        }
        JmsListenerEndpointRegistry registry = registrar.getEndpointRegistry();
        if (registry == null) {
            registry = context.getBean(
                    JmsListenerConfigUtils.JMS_LISTENER_ENDPOINT_REGISTRY_BEAN_NAME, JmsListenerEndpointRegistry.class);
        }
        registrar.setEndpointRegistry(new Forwarder(registry));
    }

    private MessageListenerContainer adjust(MessageListenerContainer created, JmsListenerEndpoint endpoint) {
        if (!(created instanceof AbstractMessageListenerContainer container)) {
            return created;
        }
        if (container.getMessageListener() instanceof MessagingMessageListenerAdapter listener) {
            listener.setHeaderMapper(new HeadersWithoutDuplicateId());
            if (endpoint instanceof MethodJmsListenerEndpoint annotated && JsonReading.suits(listener, annotated)) {
                listener.setMessageConverter(new JsonReading(
                        container.getMessageConverter(), annotated, new Jackson(context), hasOwnMethodFactory));
            }
        }
        if (isOurs(container.getConnectionFactory())) {
            checkClientId(container);
            container.setConnectionFactory(connections.forListener(() -> ListenerWiring.threads(container, endpoint)));
            containers.add(container);
        }
        if (endpoint instanceof MethodJmsListenerEndpoint annotated
                && AnnotatedElementUtils.hasAnnotation(annotated.getMostSpecificMethod(), Inbox.class)) {
            if (!context.containsBean(OncemqDatabaseAutoConfiguration.INBOXES)) {
                throw new IllegalStateException(annotated.getMostSpecificMethod() + " has @Inbox, which needs "
                        + "spring-boot-starter-jdbc or JPA, and a single or primary DataSource");
            }
            context.getBean(Inboxes.class).install(annotated, container);
        }
        if (endpoint instanceof MethodJmsListenerEndpoint && container.getMessageListener() != null) {
            container.setupMessageListener(
                    FailureReporter.around(container.getMessageListener(), container.getConnectionFactory()));
            if (container.getErrorHandler() == null) {
                container.setErrorHandler(FailureReporter.logFor(container));
            }
        }
        return created;
    }

    /** The second listener would wait for ever, and its subscription would miss every message. */
    private void checkClientId(AbstractMessageListenerContainer container) {
        String id = container.getClientId();
        if (id != null && container.isAutoStartup()
                && containers.stream().anyMatch(other -> other.isAutoStartup() && id.equals(other.getClientId()))) {
            throw new IllegalStateException("two listeners have the client ID \"" + id + "\", which only one "
                    + "connection can use: remove it, and name each durable subscription as topic://TOPIC::NAME");
        }
    }

    private boolean isOurs(ConnectionFactory factory) {
        Object wrapped = factory instanceof InfrastructureProxy proxy ? proxy.getWrappedObject() : factory;
        return wrapped == connections.plain;
    }

    /**
     * Spring would wait 30 s for a listener whose commit waits for the broker. Without a node, no listener has work
     * that could still be committed, so this interrupts them.
     */
    @Override
    public void onApplicationEvent(ContextClosedEvent event) {
        if (event.getApplicationContext() != context) {
            return;
        }
        connections.abandon();
        if (connections.plain.hasConnection()) {
            return;
        }
        List<CompletableFuture<Void>> shutdowns = new ArrayList<>();
        for (AbstractMessageListenerContainer container : containers) {
            shutdowns.add(CompletableFuture.runAsync(container::shutdown,
                    task -> new Thread(task, "oncemq-shutdown").start()));
        }
        shutdowns.forEach(CompletableFuture::join);
    }

    /** Stands between Spring's registrar and the real registry, which keeps the containers. */
    private final class Forwarder extends JmsListenerEndpointRegistry {
        private final JmsListenerEndpointRegistry registry;

        Forwarder(JmsListenerEndpointRegistry registry) {
            this.registry = registry;
        }

        @Override
        public void registerListenerContainer(
                JmsListenerEndpoint endpoint, JmsListenerContainerFactory<?> factory, boolean startImmediately) {
            List<MessageListenerContainer> created = new ArrayList<>();
            JmsListenerContainerFactory<?> adjusting = each -> {
                MessageListenerContainer container = adjust(factory.createListenerContainer(each), each);
                check.beforeInitialization(container, factory, each);
                created.add(container);
                return container;
            };
            registry.registerListenerContainer(endpoint, adjusting, false); // the check comes before the start
            for (MessageListenerContainer container : created) {
                check.afterInitialization(container);
                if (startImmediately && (check.hasStarted() || container.isAutoStartup())) {
                    container.start();
                }
            }
        }

        @Override
        public MessageListenerContainer getListenerContainer(String id) {
            return registry.getListenerContainer(id);
        }

        @Override
        public Set<String> getListenerContainerIds() {
            return registry.getListenerContainerIds();
        }

        @Override
        public Collection<MessageListenerContainer> getListenerContainers() {
            return registry.getListenerContainers();
        }
    }
}
