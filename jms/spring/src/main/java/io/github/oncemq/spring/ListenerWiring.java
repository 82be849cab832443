package io.github.oncemq.spring;

import jakarta.jms.ConnectionFactory;
import jakarta.jms.Destination;
import jakarta.jms.Session;
import jakarta.jms.Topic;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.function.Predicate;
import java.util.stream.Stream;
import org.apache.qpid.jms.JmsConnectionFactory;
import org.springframework.aop.support.AopUtils;
import org.springframework.core.annotation.MergedAnnotations;
import org.springframework.jms.config.AbstractJmsListenerEndpoint;
import org.springframework.jms.config.JmsListenerEndpoint;
import org.springframework.jms.config.MethodJmsListenerEndpoint;
import org.springframework.jms.connection.DelegatingConnectionFactory;
import org.springframework.jms.connection.JmsTransactionManager;
import org.springframework.jms.core.JmsTemplate;
import org.springframework.jms.listener.AbstractMessageListenerContainer;
import org.springframework.jms.listener.DefaultMessageListenerContainer;
import org.springframework.scheduling.annotation.Async;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.jta.JtaTransactionManager;

/** The rules of {@link WiringCheck} for one listener's container and method. */
final class ListenerWiring {
    private static final List<String> RETRIES = List.of("org.springframework.resilience.annotation.Retryable",
            "org.springframework.retry.annotation.Retryable", "io.github.resilience4j.retry.annotation.Retry");
    private static final Set<String> POOLS = Set.of("JmsPoolConnectionFactory", "PooledConnectionFactory");
    private static final String REPEATS = "can commit in the database before its message is acknowledged, so a crash "
            + "or a failover repeats its work";

    private final Beans beans;
    private final String name;
    private final AbstractMessageListenerContainer container;
    private final Object owner; // the bean that has the settings: the container or its factory
    private final MethodJmsListenerEndpoint endpoint; // null unless the listener is an annotated method
    private final List<Finding> findings = new ArrayList<>();
    private int chosenCacheLevel = DefaultMessageListenerContainer.CACHE_AUTO;
    private boolean hasManager;

    ListenerWiring(Beans beans, String name, AbstractMessageListenerContainer container, Object owner,
            MethodJmsListenerEndpoint endpoint) {
        this.beans = beans;
        this.name = name;
        this.container = container;
        this.owner = owner;
        this.endpoint = endpoint;
    }

    /**
     * Gives the container transacted sessions, unless the user has accepted it as it is. It must not have been
     * initialized. Another client than Qpid's may have XA, or no transactions at all, so that only gets the finding.
     */
    void makeTransacted(Predicate<Finding> isAccepted) {
        if (isQpid() && !container.isSessionTransacted() && acknowledgement().filter(isAccepted).isEmpty()) {
            container.setSessionTransacted(true);
        }
    }

    private boolean isQpid() {
        return Beans.rootOf(container.getConnectionFactory()) instanceof JmsConnectionFactory;
    }

    /**
     * A container has no public getter for its transaction manager, but its initialization turns CACHE_AUTO into
     * CACHE_NONE only if it has one. So this sets that level, until {@link #noteManager} restores the application's.
     * It leaves a subclass alone, whose initialization might use the level.
     */
    void askForManager() {
        if (container.getClass() == DefaultMessageListenerContainer.class) {
            var polling = (DefaultMessageListenerContainer) container;
            chosenCacheLevel = polling.getCacheLevel();
            polling.setCacheLevel(DefaultMessageListenerContainer.CACHE_AUTO);
        }
    }

    /** Must be called once, after the container's initialization. */
    void noteManager() {
        if (container instanceof DefaultMessageListenerContainer polling) {
            hasManager = polling.getCacheLevel() == DefaultMessageListenerContainer.CACHE_NONE;
            if (chosenCacheLevel != DefaultMessageListenerContainer.CACHE_AUTO) {
                polling.setCacheLevel(chosenCacheLevel);
            }
        }
    }

    List<Finding> findings(SubscriptionNames subscriptions) {
        findings.addAll(subscriptions.add(name, container));
        checkTransaction();
        if (hasInbox()) { // whose sends go through the outbox, on any factory
            checkInboxDatabase();
        } else {
            checkFactory();
        }
        checkSubscription();
        if (endpoint != null && AopUtils.isAopProxy(endpoint.getBean())) { // otherwise the annotations do nothing
            checkAnnotations();
        }
        if (endpoint != null && new DatabaseWrites(beans).areMadeBy(endpoint)) {
            requireInbox();
        }
        if (endpoint == null) {
            checkPlainListener();
        }
        return findings;
    }

    private void add(String kind, String harm, String remedy) {
        findings.add(new Finding(kind, name, harm, remedy));
    }

    private void checkTransaction() {
        boolean hasJta = !beans.of(JtaTransactionManager.class).isEmpty()
                && beans.of(JmsTransactionManager.class).isEmpty();
        if (hasManager && hasJta && !isQpid()) { // Qpid's sessions have no XA, but another client's may
            return;
        }
        boolean keepsSession = container instanceof DefaultMessageListenerContainer polling
                && polling.getCacheLevel() >= DefaultMessageListenerContainer.CACHE_SESSION;
        if (hasManager && keepsSession) {
            add("cache-level", "has a transaction manager, but keeps its own session, which commits first. So the "
                    + "sends or rows of the manager's transaction can be lost", "Remove its container's cache level");
        }
        // A manager that Spring has not injected is taken for a JmsTransactionManager, which is often no bean.
        List<PlatformTransactionManager> given = beans.injectedInto(owner, PlatformTransactionManager.class);
        boolean mayBeJms = given.isEmpty() ? !hasJta : given.stream().anyMatch(JmsTransactionManager.class::isInstance);
        boolean isManaged = hasManager && mayBeJms && !keepsSession;
        if (!container.isSessionTransacted() && !isManaged) {
            acknowledgement().ifPresent(findings::add);
        }
        if (hasManager && !mayBeJms && given.stream().anyMatch(DatabaseWrites::isOfDatabase)) {
            requireInbox();
        }
    }

    /** Returns what is wrong with the container's mode if its sessions are not transacted. */
    private Optional<Finding> acknowledgement() {
        String remedy = "Call setSessionTransacted(true) on its container or container factory; for Boot's factory set "
                + "spring.jms.listener.session.transacted=true, and for a Camel route transacted=true";
        int mode = container.getSessionAcknowledgeMode();
        if (mode == Session.AUTO_ACKNOWLEDGE || mode == Session.DUPS_OK_ACKNOWLEDGE) {
            return Optional.of(new Finding("acknowledgement", name,
                    "has no transacted session, so a message is lost if its handler fails", remedy));
        }
        if (mode == Session.SESSION_TRANSACTED) {
            return Optional.empty();
        }
        return Optional.of(new Finding("client-acknowledge", name, "has no transacted session, so anything that it "
                + "sends is sent again when its message is retried", remedy));
    }

    private void checkFactory() {
        ConnectionFactory own = container.getConnectionFactory();
        if (!hasManager && hasSeveralThreads() && POOLS.contains(own.getClass().getSimpleName())) {
            add("connection-factory", "has several threads on the pool " + beans.nameOf(own) + ", so a reply can be "
                    + "sent twice after a failed commit", "Give setConnectionFactory the factory without the pool");
        }
        Predicate<JmsTemplate> isApart = template -> !Beans.shareTransactions(template.getConnectionFactory(), own);
        Object handler = endpoint == null ? container : endpoint.getBean();
        List<JmsTemplate> templates = beans.reachableFrom(handler, JmsTemplate.class);
        if (templates.isEmpty() && beans.of(JmsTemplate.class).stream().allMatch(isApart)
                && beans.mayFindTemplate(handler)) {
            templates = beans.of(JmsTemplate.class);
        }
        for (JmsTemplate template : templates.stream().filter(isApart).toList()) {
            add("connection-factory", "has another ConnectionFactory than " + beans.nameOf(template)
                    + ", so anything that it sends with that template is sent again when its message is retried",
                    "Use only the starter's factory, which caches already, or pass the same object "
                    + "to setConnectionFactory of the container and of the template");
        }
    }

    private void checkSubscription() {
        Destination destination = container.getDestination();
        String address = destination == null ? container.getDestinationName() : destination.toString();
        boolean namesTopic = address.startsWith(PrefixResolver.TOPIC)
                || container.isPubSubDomain() && !address.startsWith(PrefixResolver.QUEUE);
        boolean isTopic = destination == null ? namesTopic : destination instanceof Topic;
        if (!isTopic || container.isPubSubDomain() && container.isSubscriptionShared()) {
            return;
        }
        if (container.isPubSubDomain() && container.isSubscriptionDurable()) {
            checkClientId();
        } else if (!address.contains("::")) {
            checkBareTopic(address);
        }
    }

    private void checkBareTopic(String address) {
        if (hasInbox()) {
            add("subscription", "has @Inbox, but no durable subscription of " + address + ", so it misses the "
                    + "messages that are sent while it or its node restarts", "Append ::NAME to the destination");
        }
        if (container instanceof DefaultMessageListenerContainer polling
                && polling.getCacheLevel() < DefaultMessageListenerContainer.CACHE_CONSUMER) {
            add("cache-level", "subscribes to " + address + " again for each message, so it misses those in between",
                    "Append ::NAME to the destination");
        }
        if (hasSeveralThreads()) {
            add("topic-threads", "has several threads on " + address + " without a subscription, so each of them "
                    + "handles every message", "Append ::NAME to the destination, or set its concurrency to 1");
        }
    }

    private void checkClientId() {
        ConnectionFactory direct = container.getConnectionFactory();
        while (direct instanceof DelegatingConnectionFactory wrapper) {
            direct = wrapper.getTargetConnectionFactory();
        }
        if (!hasManager && container.getClientId() == null
                && direct instanceof JmsConnectionFactory plain && plain.getClientID() == null) {
            add("client-id", "has a durable subscription but no client ID, so it gets no messages. A caching factory's "
                    + "ID does not reach it", "Move setClientId to its container factory, or set spring.jms.client-id");
        }
    }

    private boolean hasSeveralThreads() {
        return threads(container, endpoint) > 1;
    }

    /** Returns the most threads of a container. A simple one does not tell, so only its endpoint's are known. */
    static int threads(AbstractMessageListenerContainer container, JmsListenerEndpoint endpoint) {
        if (container instanceof DefaultMessageListenerContainer polling) {
            return polling.getMaxConcurrentConsumers();
        }
        String range = endpoint instanceof AbstractJmsListenerEndpoint known ? known.getConcurrency() : null;
        return range == null ? 1 : Integer.parseInt(range.substring(range.indexOf('-') + 1));
    }

    private void checkAnnotations() {
        if (has(Async.class.getName())) {
            add("async", "has @Async, so its message is consumed before the work is done, and is lost if that fails",
                    "Remove @Async, and set concurrency in @JmsListener");
        }
        if (RETRIES.stream().noneMatch(this::has)) {
            return;
        }
        String remedy = "Remove that annotation, and let the broker retry";
        if (!hasInbox()) {
            add("retry", "has @Retryable or @Retry, so anything that it sends by JMS is sent once for each attempt",
                    remedy);
        } else { // @Transactional does not help, because a checked exception leaves the transaction open
            add("retry", "has @Retryable or @Retry inside the transaction of @Inbox, so the rows and messages of its "
                    + "failed attempts can be committed too", remedy);
        }
    }

    private void requireInbox() {
        if (endpoint != null && !hasInbox() && !DatabaseWrites.recordsByHand(endpoint.getBean())) {
            String remedy = unsupportedDatabase()
                    .map(product -> "@Inbox does not work on " + product + ", so make a repeat harmless and accept "
                            + "this finding, or use @Inbox on PostgreSQL, MySQL or MariaDB")
                    .orElse("Add @Inbox(\"NAME\") to the method, unless a repeat does no harm");
            add("inbox", REPEATS, remedy + ". If it only reads, give it @Transactional(readOnly = true)");
        }
    }

    private void checkPlainListener() {
        Object listener = container.getMessageListener();
        boolean mayHaveXa = hasManager && !isQpid();
        if (listener != null && !mayHaveXa && !DatabaseWrites.recordsByHand(listener)
                && new DatabaseWrites(beans).areMadeByPlain(listener)) {
            add("inbox", REPEATS, "Make it a @JmsListener method with @Inbox(\"NAME\"), unless a repeat does no harm");
        }
    }

    private void checkInboxDatabase() {
        unsupportedDatabase().ifPresent(product -> add("inbox-database", "has @Inbox, which does not work on "
                + product + ", so every message fails", "Use PostgreSQL, MySQL or MariaDB. Or remove @Inbox, make a "
                + "repeat harmless, and add inbox:" + name + " to oncemq.accept"));
    }

    private Optional<String> unsupportedDatabase() {
        if (!beans.factory().containsBean(OncemqDatabaseAutoConfiguration.INBOXES)) {
            return Optional.empty();
        }
        return beans.factory().getBean(Tables.class).visiblyUnsupportedDatabase();
    }

    private boolean hasInbox() {
        return endpoint != null && has(Inbox.class.getName());
    }

    private boolean has(String annotation) {
        return Stream.of(endpoint.getMostSpecificMethod(), AopUtils.getTargetClass(endpoint.getBean()))
                .map(element -> MergedAnnotations.from(element, MergedAnnotations.SearchStrategy.TYPE_HIERARCHY))
                .anyMatch(annotations -> annotations.isPresent(annotation));
    }
}
