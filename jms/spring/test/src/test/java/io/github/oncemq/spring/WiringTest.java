package io.github.oncemq.spring;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.github.oncemq.jms.OncemqConnectionFactory;
import jakarta.jms.ConnectionFactory;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.function.Consumer;
import javax.sql.DataSource;
import org.apache.qpid.jms.JmsConnectionFactory;
import org.apache.qpid.jms.message.JmsMessage;
import org.apache.qpid.jms.provider.amqp.message.AmqpJmsMessageFacade;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;
import org.messaginghub.pooled.jms.JmsPoolConnectionFactory;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.beans.factory.support.DefaultListableBeanFactory;
import org.springframework.beans.factory.support.RootBeanDefinition;
import org.springframework.boot.test.context.runner.ApplicationContextRunner;
import org.springframework.boot.test.system.CapturedOutput;
import org.springframework.boot.test.system.OutputCaptureExtension;
import org.springframework.context.ApplicationContext;
import org.springframework.context.ApplicationEventPublisher;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Primary;
import org.springframework.context.event.EventListener;
import org.springframework.jdbc.datasource.DataSourceTransactionManager;
import org.springframework.jdbc.datasource.DriverManagerDataSource;
import org.springframework.jdbc.datasource.lookup.IsolationLevelDataSourceRouter;
import org.springframework.jms.annotation.JmsListener;
import org.springframework.jms.config.DefaultJmsListenerContainerFactory;
import org.springframework.jms.config.JmsListenerEndpointRegistry;
import org.springframework.jms.connection.CachingConnectionFactory;
import org.springframework.jms.connection.JmsTransactionManager;
import org.springframework.jms.core.JmsMessagingTemplate;
import org.springframework.jms.core.JmsTemplate;
import org.springframework.jms.listener.DefaultMessageListenerContainer;
import org.springframework.retry.annotation.EnableRetry;
import org.springframework.retry.annotation.Retryable;
import org.springframework.scheduling.annotation.Async;
import org.springframework.scheduling.annotation.EnableAsync;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.annotation.Propagation;
import org.springframework.transaction.annotation.Transactional;
import org.springframework.transaction.event.TransactionPhase;
import org.springframework.transaction.event.TransactionalEventListener;

/** Tests the check at the start. Its listeners never run, so it needs neither a node nor a database. */
class WiringTest {
    private static final String DATABASE = "jdbc:postgresql://127.0.0.1:1/shop";

    /** It leaves everything to its container factory. */
    static class Plain {
        @JmsListener(id = "plain", destination = "orders")
        void on(String text) {}
    }

    /** Each of its threads would get every message. */
    static class Ticker {
        @JmsListener(destination = "topic://prices", concurrency = "2")
        void on(String text) {}
    }

    /** It returns before its work is done. */
    @EnableAsync
    static class Hasty {
        @JmsListener(destination = "topic://orders")
        @Inbox("hasty")
        @Async
        public void on(String text) {}
    }

    /** It repeats its work within one delivery. */
    @EnableRetry
    static class Stubborn {
        @JmsListener(destination = "orders")
        @Retryable
        public void on(String text) {}
    }

    /** It sends through another bean. */
    record Forwarder(JmsMessagingTemplate template) {
        @JmsListener(destination = "orders")
        void on(String text) {}
    }

    /** Its containers have transaction managers, in an application with a database. */
    static class Managed {
        @Bean
        PlatformTransactionManager database() {
            return new DataSourceTransactionManager(new DriverManagerDataSource(DATABASE));
        }

        @Bean
        DefaultMessageListenerContainer rightWithJms(ConnectionFactory broker) {
            return container(broker, new JmsTransactionManager(broker));
        }

        @Bean
        DefaultMessageListenerContainer rightWithDatabase(ConnectionFactory broker, PlatformTransactionManager rows) {
            return container(broker, rows);
        }

        @Bean
        DefaultMessageListenerContainer untransacted(ConnectionFactory broker, PlatformTransactionManager rows) {
            var container = container(broker, rows);
            container.setSessionTransacted(false);
            return container;
        }

        @Bean
        DefaultMessageListenerContainer cached(ConnectionFactory broker, PlatformTransactionManager rows) {
            var container = container(broker, rows);
            container.setCacheLevel(DefaultMessageListenerContainer.CACHE_SESSION);
            return container;
        }
    }

    private static DefaultMessageListenerContainer container(
            ConnectionFactory broker, PlatformTransactionManager manager) {
        var container = new DefaultMessageListenerContainer();
        container.setConnectionFactory(broker);
        container.setTransactionManager(manager);
        container.setDestinationName("orders");
        container.setAutoStartup(false);
        return container;
    }

    private static ApplicationContextRunner transacted() {
        return wired(factory -> factory.setSessionTransacted(true));
    }

    private static ApplicationContextRunner wired(Consumer<DefaultJmsListenerContainerFactory> wiring) {
        var factory = new DefaultJmsListenerContainerFactory();
        var broker = new OncemqConnectionFactory("amqp://127.0.0.1:1");
        factory.setConnectionFactory(broker);
        factory.setAutoStartup(false);
        wiring.accept(factory);
        return Applications.withJms(broker.getRemoteURI())
                .withBean(ConnectionFactory.class, () -> broker).withBean("plain", Plain.class)
                .withBean("jmsListenerContainerFactory", DefaultJmsListenerContainerFactory.class, () -> factory);
    }

    private static void assertFinds(ApplicationContextRunner application, String... names) {
        application.run(context -> assertThat(context).getFailure().rootCause().hasMessageContainingAll(names));
    }

    /** Returns a client that is not Qpid's. It never connects. */
    private static ConnectionFactory otherClient() {
        return Proxies.of(ConnectionFactory.class, null, call -> null);
    }

    private static boolean isTransacted(ApplicationContext context, String listener) {
        var container = context.getBean(JmsListenerEndpointRegistry.class).getListenerContainer(listener);
        return ((DefaultMessageListenerContainer) container).isSessionTransacted();
    }

    @ParameterizedTest
    @CsvSource({"1, acknowledgement", "2, client-acknowledge", "3, acknowledgement"})
    void sessionBecomesTransactedUnlessItIsAcceptedOrOfAnotherClient(int mode, String kind) {
        Consumer<DefaultJmsListenerContainerFactory> untransacted = factory -> factory.setSessionAcknowledgeMode(mode);
        wired(untransacted).run(context -> assertThat(isTransacted(context, "plain")).isTrue());
        wired(untransacted).withPropertyValues("oncemq.accept=" + kind + ":plain.on")
                .run(context -> assertThat(isTransacted(context, "plain")).isFalse());
        assertFinds(wired(untransacted.andThen(factory -> factory.setConnectionFactory(otherClient()))),
                kind + ":plain.on");
    }

    @Test
    void listenerThatIsCreatedLaterIsRefusedToo() {
        transacted().withBean("late", Ticker.class, Ticker::new, bean -> bean.setLazyInit(true))
                .run(context -> assertThatThrownBy(() -> context.getBean("late"))
                        .hasStackTraceContaining("topic-threads:"));
    }

    @Test
    void startNamesEveryFaultOfAContainer() {
        assertFinds(wired(factory -> {
            factory.setConnectionFactory(
                    new CachingConnectionFactory(new OncemqConnectionFactory("amqp://127.0.0.1:1")));
            factory.setPubSubDomain(true);
            factory.setConcurrency("2");
        }).withBean("forwarder", Forwarder.class), "connection-factory:forwarder.on", "topic-threads:plain.on");
        assertFinds(wired(factory -> factory.setSubscriptionDurable(true)), "client-id:plain.on");
    }

    @Test
    void durableContainerOnTheFactoryWithoutACacheNeedsAClientId() {
        assertFinds(Applications.withJms("amqp://127.0.0.1:1").withPropertyValues("spring.jms.cache.enabled=false")
                .withUserConfiguration(Durable.class), "client-id:prices");
    }

    static class Durable {
        @Bean
        DefaultMessageListenerContainer prices(ConnectionFactory broker) {
            var container = container(broker, null);
            container.setSubscriptionDurable(true);
            return container;
        }
    }

    @Test
    void transactionManagerIsAFaultOnlyWithACachedSession() {
        var manager = new JmsTransactionManager();
        Consumer<DefaultJmsListenerContainerFactory> managed = factory -> factory.setTransactionManager(manager);
        manager.setConnectionFactory(new OncemqConnectionFactory("amqp://127.0.0.1:1"));
        wired(managed).run(context -> assertThat(context).hasNotFailed());
        assertFinds(wired(managed.andThen(factory -> factory.setCacheLevelName("CACHE_CONSUMER"))), "cache-level:");
    }

    @Test
    void databaseManagerGetsATransactedSessionThatMustNotBeCached() {
        transacted().withUserConfiguration(Managed.class).run(context -> assertThat(context).getFailure().rootCause()
                .hasMessageContaining("cache-level:cached").hasMessageNotContainingAny("rightWith", "untransacted"));
        transacted().withUserConfiguration(Managed.class).withPropertyValues("oncemq.accept=cache-level:cached")
                .run(context -> assertThat(context.getBeansOfType(DefaultMessageListenerContainer.class).values())
                        .hasSize(4).allMatch(DefaultMessageListenerContainer::isSessionTransacted));
    }

    @Test
    void containerRunsOnlyWithItsOwnCacheLevel() {
        for (String initMethod : Arrays.asList(null, "start")) {
            var container = container(new JmsConnectionFactory("amqp://127.0.0.1:1"), null);
            List<Integer> levels = new ArrayList<>();
            container.setCacheLevel(DefaultMessageListenerContainer.CACHE_NONE);
            container.setTaskExecutor(task -> levels.add(container.getCacheLevel()));
            container.setAutoStartup(true);
            Applications.withJms("amqp://127.0.0.1:1").withPropertyValues("oncemq.accept=connection-factory")
                    .withBean(DefaultMessageListenerContainer.class, () -> container,
                            definition -> definition.setInitMethodName(initMethod))
                    .run(context -> container.stop()); // the context would wait for the task, which never runs
            assertThat(levels).containsExactly(DefaultMessageListenerContainer.CACHE_NONE);
        }
    }

    /** A listener of its events may send. */
    record Publisher(ApplicationEventPublisher events) {
        @JmsListener(destination = "orders")
        void on(String text) {}
    }

    @Test
    void factoryWithAnotherUrlIsAFaultOnlyForAListenerThatCanSend() {
        var other = new OncemqConnectionFactory("amqp://127.0.0.1:1?transport.tcpNoDelay=true");
        wired(factory -> factory.setConnectionFactory(other)).withBean("publisher", Publisher.class)
                .run(context -> assertThat(context).getFailure().rootCause()
                        .hasMessageContaining("connection-factory:publisher.on").hasMessageNotContaining("plain.on"));
    }

    /** Only one of its templates joins a listener's transaction. */
    static class Templates {
        @Bean
        JmsTemplate joining(ConnectionFactory broker) {
            return new JmsTemplate(broker);
        }

        @Bean
        @Primary
        JmsTemplate apart(ConnectionFactory broker) {
            return new JmsTemplate(new CachingConnectionFactory(broker));
        }
    }

    @Test
    void secondTemplateIsAFaultOnlyForTheListenerThatHasIt() {
        transacted().withUserConfiguration(Templates.class).withBean("forwarder", Forwarder.class)
                .run(context -> assertThat(context).getFailure().rootCause()
                        .hasMessageContaining("forwarder.on has another ConnectionFactory than apart")
                        .hasMessageNotContaining("plain.on"));
    }

    @Test
    void unknownPropertyForPackagesIsAFault() {
        transacted().withPropertyValues("oncemq.packages.trustd=a", "oncemq.packages=a", "oncemq.packages.trusted[0]=a")
                .run(context -> assertThat(context).getFailure().rootCause()
                        .hasMessageContainingAll("packages:oncemq.packages.trustd", "packages:oncemq.packages ")
                        .hasMessageNotContaining("[0]"));
    }

    @Test
    @Tag("long")
    void retryWithinADeliveryIsAFault() {
        assertFinds(transacted().withBean("stubborn", Stubborn.class), "retry:stubborn.on");
    }

    @ParameterizedTest
    @ValueSource(ints = {1, 2})
    @Tag("long")
    void poolIsAFaultOnlyWithSeveralThreads(int threads) {
        var pool = new JmsPoolConnectionFactory();
        pool.setConnectionFactory(new OncemqConnectionFactory("amqp://127.0.0.1:1"));
        var application = wired(factory -> {
            factory.setConnectionFactory(pool);
            factory.setSessionTransacted(true);
            factory.setConcurrency("1-" + threads);
        }).withBean(JmsTemplate.class, () -> new JmsTemplate(pool));
        if (threads == 1) {
            application.run(context -> assertThat(context).hasNotFailed());
        } else {
            assertFinds(application, "plain.on has several threads on the pool");
        }
    }

    @Test
    void topicWithoutACachedConsumerIsAFault() {
        assertFinds(wired(factory -> {
            factory.setPubSubDomain(true);
            factory.setCacheLevelName("CACHE_NONE");
        }), "cache-level:plain.on");
    }

    @Test
    void checkTakesNoEarlyReferenceToABeanInCreation() {
        var factory = new DefaultListableBeanFactory();
        List<StringBuilder> seen = new ArrayList<>();
        factory.registerBeanDefinition("unfinished", new RootBeanDefinition(StringBuilder.class, StringBuilder::new));
        factory.addBeanPostProcessor(new BeanPostProcessor() {
            @Override
            public Object postProcessBeforeInitialization(Object bean, String name) {
                seen.addAll(new Beans(factory).of(StringBuilder.class));
                return bean;
            }
        });
        factory.getBean("unfinished");
        assertThat(seen).isEmpty();
        assertThat(new Beans(factory).of(StringBuilder.class)).hasSize(1);
    }

    @Test
    @ExtendWith(OutputCaptureExtension.class)
    void headerThatTheListenerDoesNotGetIsAWarning(CapturedOutput log) throws Exception {
        var message = new JmsMessage(new AmqpJmsMessageFacade());
        message.getFacade().setProperty("tenant-id", "7");
        new HeadersWithoutDuplicateId().toHeaders(message);
        assertThat(log).contains("does not get the header tenant-id");
    }

    @Test
    void startNamesEveryFaultOfAnInbox() {
        var other = new DriverManagerDataSource(DATABASE);
        var tenants = new IsolationLevelDataSourceRouter();
        tenants.setTargetDataSources(Map.of(1, new DriverManagerDataSource(DATABASE), 2, other));
        assertFinds(Applications.withDatabase("amqp://127.0.0.1:1").withBean("hasty", Hasty.class)
                .withPropertyValues("oncemq.jdbc.initialize-schema=never")
                .withBean("tenants", DataSource.class, () -> tenants)
                .withBean(PlatformTransactionManager.class, () -> new DataSourceTransactionManager(other)),
                "async:hasty.on", "transaction-manager:hasty.on", "routing-data-source:tenants",
                "subscription:hasty.on");
    }

    /** Only two of its listeners can repeat a write. */
    @Transactional
    static class Billing {
        @JmsListener(destination = "orders")
        public void byClass(String text) {}

        @JmsListener(destination = "orders")
        @jakarta.transaction.Transactional
        public void byJakarta(String text) {}

        @JmsListener(destination = "orders")
        @Inbox("billing")
        public void rightWithInbox(String text) {}

        @JmsListener(destination = "orders")
        @Transactional(readOnly = true)
        public void rightReader(String text) {}

        @JmsListener(destination = "orders")
        @Transactional(propagation = Propagation.NOT_SUPPORTED)
        public void rightOutside(String text) {}
    }

    /** It records its messages itself. */
    static class ByHand {
        final io.github.oncemq.jms.Inbox inbox = new io.github.oncemq.jms.Inbox("billing");

        @JmsListener(destination = "orders")
        @Transactional
        public void rightByHand(String text) {}
    }

    /** Its containers begin a transaction of the database. */
    static class DatabaseContainers {
        @Bean
        DefaultJmsListenerContainerFactory jmsListenerContainerFactory(
                ConnectionFactory broker, PlatformTransactionManager rows) {
            var factory = new DefaultJmsListenerContainerFactory();
            factory.setConnectionFactory(broker);
            factory.setTransactionManager(rows);
            factory.setAutoStartup(false);
            return factory;
        }
    }

    private static ApplicationContextRunner withRows() {
        return Applications.withDatabase("amqp://127.0.0.1:1")
                .withPropertyValues("spring.jms.listener.auto-startup=false")
                .withBean(DataSource.class, () -> new DriverManagerDataSource(DATABASE));
    }

    @Test
    void listenerThatWritesNeedsAnInbox() {
        var application = withRows().withBean("billing", Billing.class).withBean(ByHand.class);
        application.run(context -> assertThat(context).getFailure().rootCause()
                .hasMessageContainingAll("inbox:billing.byClass", "inbox:billing.byJakarta")
                .hasMessageNotContaining("right"));
        application.withPropertyValues("oncemq.accept=inbox").run(context -> assertThat(context).hasNotFailed());
        assertFinds(withRows().withBean("plain", Plain.class).withUserConfiguration(DatabaseContainers.class),
                "inbox:plain.on");
    }

    @ParameterizedTest
    @CsvSource({"postgresql, '', false", "mariadb, '', true", "mariadb, ?socketTimeout=30000, false"})
    @ExtendWith(OutputCaptureExtension.class)
    void missingTimeLimitWarnsOnlyOnMySql(String driver, String option, boolean warns, CapturedOutput log) {
        Applications.withDatabase("amqp://127.0.0.1:1").withBean(Billing.class)
                .withPropertyValues("spring.jms.listener.auto-startup=false", "oncemq.accept=inbox")
                .withBean(DataSource.class, () -> new DriverManagerDataSource(
                        DATABASE.replace("postgresql", driver) + option))
                .run(context -> assertThat(context).hasNotFailed());
        assertThat(log.getAll().contains("has no socketTimeout")).isEqualTo(warns);
    }

    /** Two of its listeners can lose a message. */
    static class Announcer {
        @Autowired
        OutboxTemplate outbox;

        @TransactionalEventListener
        public void late(String event) {}

        @TransactionalEventListener(phase = TransactionPhase.BEFORE_COMMIT)
        public void skipped(String event) {}

        @EventListener
        public void rightAtOnce(String event) {}

        @TransactionalEventListener
        @Transactional(propagation = Propagation.REQUIRES_NEW)
        public void rightInItsOwn(String event) {}
    }

    /** Its template can send after the commit. */
    record Notifier(JmsTemplate jms) {
        @TransactionalEventListener(phase = TransactionPhase.BEFORE_COMMIT, fallbackExecution = true)
        public void skipped(String event) {}

        @TransactionalEventListener
        public void rightAfterwards(String event) {}
    }

    /** It cannot send. */
    static class Cache {
        @TransactionalEventListener
        public void rightToEvict(String event) {}

        @TransactionalEventListener(phase = TransactionPhase.BEFORE_COMMIT)
        public void rightToValidate(String event) {}
    }

    @Test
    void eventListenerThatCanSendMustNotWaitForTheCommit() {
        var application = withRows().withBean("announcer", Announcer.class).withBean("notifier", Notifier.class)
                .withBean(Cache.class);
        application.run(context -> assertThat(context).getFailure().rootCause()
                .hasMessageContainingAll("after-commit:announcer.late", "before-commit:announcer.skipped",
                        "before-commit:notifier.skipped", "plain @EventListener", "BEFORE_COMMIT")
                .hasMessageNotContaining(".right"));
        application.withPropertyValues("oncemq.accept=after-commit,before-commit")
                .run(context -> assertThat(context).hasNotFailed());
    }
}
