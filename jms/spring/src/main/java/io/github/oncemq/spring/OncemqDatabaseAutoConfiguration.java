package io.github.oncemq.spring;

import io.micrometer.core.instrument.binder.MeterBinder;
import io.micrometer.observation.ObservationRegistry;
import java.util.Set;
import javax.sql.DataSource;
import org.springframework.beans.factory.BeanFactory;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.boot.autoconfigure.AutoConfiguration;
import org.springframework.boot.autoconfigure.condition.ConditionalOnClass;
import org.springframework.boot.autoconfigure.condition.ConditionalOnSingleCandidate;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.boot.sql.init.dependency.DependsOnDatabaseInitialization;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.core.env.Environment;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jms.support.converter.MessageConverter;
import org.springframework.jms.support.converter.SimpleMessageConverter;
import org.springframework.jms.support.destination.DestinationResolver;
import org.springframework.transaction.ConfigurableTransactionManager;

/** Provides the outbox and the inboxes, if the application has a database. */
@AutoConfiguration(
        after = OncemqAutoConfiguration.class,
        afterName = {
            "org.springframework.boot.autoconfigure.jdbc.DataSourceAutoConfiguration",
            "org.springframework.boot.jdbc.autoconfigure.DataSourceAutoConfiguration",
        })
@ConditionalOnClass(JdbcTemplate.class)
@ConditionalOnSingleCandidate(DataSource.class)
public final class OncemqDatabaseAutoConfiguration {
    static final String INBOXES = "oncemqInboxes";
    static final String OUTBOX = "oncemqOutbox";
    static final String TEMPLATE_OUTBOX = "oncemqTemplateOutbox";
    /** The starter's beans that have the outbox, even if the application never uses it. */
    static final Set<String> OWN_USERS = Set.of(INBOXES, TEMPLATE_OUTBOX);

    @Bean
    Tables oncemqTables(DataSource database, OncemqProperties properties, WiringCheck check) {
        return new Tables(database, properties, check);
    }

    @Bean
    RelayRunner oncemqRelay(DataSource database, OncemqProperties properties, Tables tables, BeanFactory beans) {
        return new RelayRunner(database, properties.outbox(), tables, new RelayBroker(beans));
    }

    /** Flyway goes first, because it refuses a schema that has unknown tables. */
    @Bean
    @DependsOnDatabaseInitialization
    OutboxTransactions oncemqOutboxTransactions(DataSource database, Tables tables, RelayRunner relay) {
        tables.create();
        return new OutboxTransactions(database, tables.outbox, relay);
    }

    /** Boot would give a listener only to its own transaction manager, and not to one of the application. */
    @Bean
    static BeanPostProcessor oncemqTransactionManagerPostProcessor(ObjectProvider<OutboxTransactions> transactions) {
        return new BeanPostProcessor() {
            @Override
            public Object postProcessBeforeInitialization(Object bean, String name) {
                if (bean instanceof ConfigurableTransactionManager manager) {
                    transactions.getObject().listenTo(manager);
                }
                return bean;
            }
        };
    }

    @Bean(OUTBOX)
    OutboxTemplate oncemqOutbox(OutboxTransactions transactions, Environment environment,
            ObjectProvider<MessageConverter> converter, ObjectProvider<DestinationResolver> resolver,
            ObjectProvider<ObservationRegistry> observations) {
        boolean toTopics = Binder.get(environment).bind("spring.jms.pub-sub-domain", Boolean.class).orElse(false);
        return new OutboxTemplate(transactions, converter.getIfUnique(SimpleMessageConverter::new),
                resolver.getIfUnique(PrefixResolver::new), toTopics,
                observations.getIfUnique(() -> ObservationRegistry.NOOP));
    }

    @Bean(TEMPLATE_OUTBOX)
    TemplateOutbox oncemqTemplateOutbox(
            ConfigurableListableBeanFactory beans, DataSource database, OutboxTemplate outbox, Tables tables) {
        return new TemplateOutbox(new Beans(beans), database, outbox, tables, new RelayBroker(beans));
    }

    @Bean(INBOXES)
    Inboxes oncemqInboxes(
            DataSource database, OncemqProperties properties, Tables tables, OutboxTemplate outbox, BeanFactory beans) {
        return new Inboxes(database, properties.inbox(), tables, outbox, beans);
    }

    @Configuration(proxyBeanMethods = false)
    @ConditionalOnClass(MeterBinder.class)
    static class Metrics {
        @Bean
        OutboxMetrics oncemqOutboxMetrics(ObjectProvider<RelayRunner> relay) {
            return new OutboxMetrics(() -> relay.getObject().status());
        }
    }
}
