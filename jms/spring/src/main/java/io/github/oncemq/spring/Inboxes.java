package io.github.oncemq.spring;

import java.lang.reflect.Method;
import java.sql.SQLException;
import java.time.Duration;
import java.time.Instant;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Semaphore;
import javax.sql.DataSource;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import org.springframework.aop.support.AopUtils;
import org.springframework.beans.factory.BeanFactory;
import org.springframework.beans.factory.annotation.BeanFactoryAnnotationUtils;
import org.springframework.beans.factory.config.ConfigurableBeanFactory;
import org.springframework.core.annotation.AnnotatedElementUtils;
import org.springframework.jms.config.MethodJmsListenerEndpoint;
import org.springframework.jms.listener.AbstractMessageListenerContainer;
import org.springframework.jms.listener.AbstractPollingMessageListenerContainer;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.interceptor.DefaultTransactionAttribute;
import org.springframework.transaction.interceptor.TransactionAttribute;
import org.springframework.util.StringUtils;

/** Puts each {@link Inbox} around its listener, and deletes old IDs every hour if a retention is set. */
final class Inboxes extends PeriodicTask {
    private static final Logger LOG = LoggerFactory.getLogger(Inboxes.class);

    final DataSource database;
    final Tables tables;
    /** The transaction manager of each listener that has an inbox. */
    final Map<MethodJmsListenerEndpoint, PlatformTransactionManager> managers = new ConcurrentHashMap<>();

    private final OncemqProperties.InboxSettings settings;
    private final OutboxTemplate outbox;
    private final ConfigurableBeanFactory beans;
    private final Set<String> names = ConcurrentHashMap.newKeySet();
    private final Map<List<String>, Method> users = new ConcurrentHashMap<>(); // by the name and what they listen to
    /**
     * Keeps the inboxes together from taking the pool's last connection. If each of their methods needed a second one,
     * as for REQUIRES_NEW or a table of IDs, they would otherwise wait for each other for ever.
     */
    private final Semaphore turns;

    Inboxes(DataSource database, OncemqProperties.InboxSettings settings, Tables tables, OutboxTemplate outbox,
            BeanFactory beans) {
        super("oncemq-inbox-cleaner", Duration.ofHours(1));
        this.database = database;
        this.settings = settings;
        this.tables = tables;
        this.outbox = outbox;
        this.beans = (ConfigurableBeanFactory) beans;
        turns = new Semaphore(Math.max(1, PoolSize.of(database, beans) - 1), true);
    }

    /** Wraps the listener of a container that has not started. It throws IllegalStateException for a wrong set-up. */
    void install(MethodJmsListenerEndpoint endpoint, AbstractMessageListenerContainer container) {
        Method method = endpoint.getMostSpecificMethod();
        Inbox annotation = AnnotatedElementUtils.findMergedAnnotation(method, Inbox.class);
        String name = beans.resolveEmbeddedValue(annotation.value());
        checkName(name, method, container);
        names.add(name);
        TransactionAttribute attribute = attributeOf(method, AopUtils.getTargetClass(endpoint.getBean()));
        // The message must be acknowledged after the database has committed, and each attempt needs a new transaction.
        container.setSessionTransacted(true);
        if (container instanceof AbstractPollingMessageListenerContainer polling) {
            polling.setTransactionManager(null);
        }
        PlatformTransactionManager manager = managerOf(attribute);
        managers.put(endpoint, manager);
        boolean waitsForEver = beans.getBean(WiringCheck.class).acceptsAny(DatabaseWiring.SOCKET_TIMEOUT);
        InboxTransaction transaction = new InboxTransaction(database, manager, attribute,
                tables.inbox(name), outbox, turns, !waitsForEver);
        TemplateSends sends = beans.getBean(TemplateSends.class);
        container.setMessageListener(new InboxListener(container, transaction, outbox, sends));
    }

    /** Two listeners that both get a message must not share a name, or the second would skip it. */
    private void checkName(String name, Method method, AbstractMessageListenerContainer container) {
        if (!StringUtils.hasText(name)) {
            throw new IllegalStateException(method + " has an @Inbox without a name");
        }
        String destination = container.getDestinationName();
        boolean isTopic = container.isPubSubDomain() || destination.startsWith(PrefixResolver.TOPIC);
        boolean isNamed = container.isSubscriptionDurable() || container.isSubscriptionShared();
        String selector = isTopic ? null : container.getMessageSelector(); // on a topic, two selectors can both match
        String subscription = isNamed ? container.getSubscriptionName() : null;
        Method other = users.putIfAbsent(Arrays.asList(name, destination, selector, subscription), method);
        if (other != null && !other.equals(method)) {
            throw new IllegalStateException(other + " and " + method + " both listen to " + destination
                    + " with @Inbox(\"" + name + "\"): give each a name of its own");
        }
    }

    private static TransactionAttribute attributeOf(Method method, Class<?> type) {
        TransactionAttribute attribute = Beans.transactionOf(method, type);
        if (attribute == null) {
            return new DefaultTransactionAttribute();
        }
        boolean joins = attribute.getPropagationBehavior() == TransactionDefinition.PROPAGATION_REQUIRED;
        if (!joins || attribute.isReadOnly()) {
            throw new IllegalStateException(method + " has @Inbox, whose transaction it must join: "
                    + "give it @Transactional without propagation and readOnly");
        }
        return attribute;
    }

    private PlatformTransactionManager managerOf(TransactionAttribute attribute) {
        if (!StringUtils.hasText(attribute.getQualifier())) {
            return beans.getBean(PlatformTransactionManager.class);
        }
        return BeanFactoryAnnotationUtils.qualifiedBeanOfType(
                beans, PlatformTransactionManager.class, attribute.getQualifier());
    }

    @Override
    public boolean isAutoStartup() {
        return settings.retention() != null;
    }

    @Override
    void runOnce() {
        if (settings.retention() == null) {
            return;
        }
        Instant before = Instant.now().minus(settings.retention());
        for (String name : names) {
            try {
                tables.inbox(name).clean(database, before);
            } catch (SQLException e) {
                LOG.warn("The old IDs of the inbox {} stay for another hour: {}", name, e.toString());
            }
        }
    }
}
