package io.github.oncemq.spring;

import java.util.ArrayList;
import java.util.Collections;
import java.util.IdentityHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeSet;
import java.util.function.Supplier;
import java.util.stream.StreamSupport;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import org.springframework.aop.framework.AopProxyUtils;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.boot.context.event.ApplicationStartedEvent;
import org.springframework.boot.context.properties.bind.Bindable;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.boot.context.properties.source.ConfigurationPropertySources;
import org.springframework.boot.context.properties.source.IterableConfigurationPropertySource;
import org.springframework.context.ApplicationListener;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.SmartLifecycle;
import org.springframework.jms.config.JmsListenerEndpoint;
import org.springframework.jms.config.MethodJmsListenerEndpoint;
import org.springframework.jms.listener.AbstractMessageListenerContainer;
import org.springframework.jms.listener.MessageListenerContainer;
import org.springframework.util.ClassUtils;

/**
 * Finds the set-ups that can lose or duplicate work, before the listeners start. It makes a container's sessions
 * transacted. Any other {@link Finding} that oncemq.accept does not name stops the start, or the creation of a later
 * listener, with an IllegalStateException. The check connects to no broker, and not to PostgreSQL.
 */
final class WiringCheck implements BeanPostProcessor, SmartLifecycle, ApplicationListener<ApplicationStartedEvent> {
    private static final Logger LOG = LoggerFactory.getLogger(WiringCheck.class);
    private static final String CAMEL = "org.apache.camel.CamelContext";

    private final ConfigurableApplicationContext context;
    private final Beans beans;
    private final Set<String> accepted;
    private final Map<Object, ListenerWiring> unchecked = Collections.synchronizedMap(new IdentityHashMap<>());
    private final SubscriptionNames subscriptions = new SubscriptionNames();
    private volatile boolean hasStarted;

    WiringCheck(ConfigurableApplicationContext context) {
        this.context = context;
        beans = new Beans(context.getBeanFactory());
        Binder binder = Binder.get(context.getEnvironment());
        accepted = binder.bind("oncemq.accept", Bindable.setOf(String.class)).orElse(Set.of());
    }

    boolean accepts(Finding finding) {
        return accepts(finding.kind()) || accepts(finding.name());
    }

    boolean accepts(String kindOrName) {
        return accepted.contains(kindOrName);
    }

    /** Reports whether a kind is accepted, as a whole or for any subject. */
    boolean acceptsAny(String kind) {
        return accepted.stream().anyMatch(name -> name.split(":")[0].equals(kind));
    }

    @Override
    public Object postProcessBeforeInitialization(Object bean, String name) {
        if (bean instanceof AbstractMessageListenerContainer container) {
            boolean mayRun = container.isActive() || context.containsBeanDefinition(name)
                    && beans.factory().getMergedBeanDefinition(name).getInitMethodName() != null; // such as start
            watch(container, new ListenerWiring(beans, name, container, container, null), mayRun);
        }
        return bean;
    }

    @Override
    public Object postProcessAfterInitialization(Object bean, String name) {
        afterInitialization(bean);
        return bean;
    }

    /** Notes an endpoint's new container. The caller must then call {@link #afterInitialization}. */
    void beforeInitialization(MessageListenerContainer created, Object factory, JmsListenerEndpoint endpoint) {
        if (created instanceof AbstractMessageListenerContainer container) {
            MethodJmsListenerEndpoint method = endpoint instanceof MethodJmsListenerEndpoint found ? found : null;
            String name = method == null ? endpoint.getId() : beans.nameOfMethod(method);
            var wiring = new ListenerWiring(beans, name, container, factory, method);
            watch(container, wiring, container.isActive());
        }
    }

    private void watch(AbstractMessageListenerContainer container, ListenerWiring wiring, boolean mayRun) {
        unchecked.put(container, wiring);
        if (!container.isActive()) {
            wiring.makeTransacted(this::accepts);
        }
        if (!mayRun) {
            wiring.askForManager();
        }
    }

    void afterInitialization(Object container) {
        Object target = AopProxyUtils.getSingletonTarget(container);
        Object key = target == null ? container : target;
        ListenerWiring wiring = unchecked.get(key);
        if (wiring == null) {
            return;
        }
        wiring.noteManager();
        if (hasStarted) {
            unchecked.remove(key);
            try {
                report(find(() -> wiring.findings(subscriptions)));
            } catch (IllegalStateException refusal) {
                ((AbstractMessageListenerContainer) key).shutdown();
                throw refusal;
            }
        }
    }

    boolean hasStarted() {
        return hasStarted;
    }

    @Override
    public void start() {
        if (hasStarted) {
            return;
        }
        hasStarted = true;
        List<Finding> findings = new ArrayList<>(find(this::findingsOfPackages));
        for (ListenerWiring wiring : List.copyOf(unchecked.values())) {
            findings.addAll(find(() -> wiring.findings(subscriptions)));
        }
        unchecked.clear();
        if (context.containsLocalBean(OncemqDatabaseAutoConfiguration.INBOXES)) {
            var database = new DatabaseWiring(beans, context.getBean(Inboxes.class));
            findings.addAll(find(() -> database.findings(!accepts(TemplateSends.KIND))));
            findings.addAll(find(() -> EventWiring.findings(beans)));
        }
        report(findings);
    }

    /** Boot ignores an unknown property, and without the right one an ObjectMessage may load any class. */
    private List<Finding> findingsOfPackages() {
        return StreamSupport.stream(ConfigurationPropertySources.get(context.getEnvironment()).spliterator(), false)
                .flatMap(source -> source instanceof IterableConfigurationPropertySource all ? all.stream() : null)
                .map(Object::toString)
                .filter(name -> name.startsWith("oncemq.package"))
                .filter(name -> !name.matches("oncemq\\.packages\\.trusted(\\[\\d+])?"))
                .map(name -> new Finding("packages", name, "is unknown, so it does not limit the classes that an "
                        + "ObjectMessage may load", "List their packages in oncemq.packages.trusted"))
                .toList();
    }

    /** Camel's containers are no beans, and exist only once its routes have started. */
    @Override
    public void onApplicationEvent(ApplicationStartedEvent event) {
        if (event.getApplicationContext() == context && ClassUtils.isPresent(CAMEL, context.getClassLoader())) {
            report(find(this::findingsOfRoutes));
        }
    }

    private List<Finding> findingsOfRoutes() {
        List<Finding> findings = new ArrayList<>();
        for (Object camel : beans.of(ClassUtils.resolveClassName(CAMEL, context.getClassLoader()))) {
            for (Object route : (List<?>) Beans.property(camel, "routes")) {
                Object found = Beans.property(Beans.property(route, "consumer"), "listenerContainer");
                if (found instanceof AbstractMessageListenerContainer container) {
                    String name = (String) Beans.property(route, "id");
                    var wiring = new ListenerWiring(beans, name, container, route, null);
                    wiring.noteManager();
                    findings.addAll(wiring.findings(subscriptions));
                }
            }
        }
        return findings;
    }

    /** A getter of the application's beans may throw, which must not stop a working program. */
    private static List<Finding> find(Supplier<List<Finding>> part) {
        try {
            return part.get();
        } catch (RuntimeException e) {
            LOG.warn("A part of the application's wiring could not be checked", e);
            return List.of();
        }
    }

    private void report(List<Finding> findings) {
        Set<String> refusals = new TreeSet<>();
        for (Finding finding : findings.stream().filter(each -> !accepts(each)).toList()) {
            if (finding.kind().equals(DatabaseWiring.SOCKET_TIMEOUT)) { // it loses nothing
                LOG.warn("{}", finding);
            } else {
                refusals.add(finding.toString());
            }
        }
        if (!refusals.isEmpty()) {
            throw new IllegalStateException("this set-up can lose or duplicate work:\n" + String.join("\n", refusals));
        }
    }

    @Override
    public void stop() {}

    @Override
    public boolean isRunning() {
        return false;
    }

    @Override
    public int getPhase() {
        return Integer.MIN_VALUE;
    }
}
