package io.github.oncemq.spring;

import jakarta.jms.ConnectionFactory;
import java.util.ArrayList;
import java.util.List;
import java.util.stream.Stream;
import org.springframework.beans.factory.BeanFactory;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.boot.LazyInitializationExcludeFilter;
import org.springframework.boot.autoconfigure.AutoConfiguration;
import org.springframework.boot.autoconfigure.AutoConfigurationPackages;
import org.springframework.boot.autoconfigure.condition.ConditionalOnBooleanProperty;
import org.springframework.boot.autoconfigure.condition.ConditionalOnMissingBean;
import org.springframework.boot.context.properties.EnableConfigurationProperties;
import org.springframework.boot.context.properties.bind.Bindable;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.boot.ssl.SslBundle;
import org.springframework.boot.ssl.SslBundles;
import org.springframework.context.ApplicationContext;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.core.annotation.AnnotationUtils;
import org.springframework.core.env.Environment;
import org.springframework.jms.annotation.JmsListener;
import org.springframework.jms.connection.CachingConnectionFactory;
import org.springframework.jms.support.destination.DestinationResolver;
import org.springframework.util.ReflectionUtils;
import org.springframework.util.StringUtils;

/**
 * Provides the ConnectionFactory, on which Boot itself builds listeners, templates and the health check. Boot 4 has
 * moved its classes, so they are named here in both forms.
 */
@AutoConfiguration(
        beforeName = {
            "org.springframework.boot.autoconfigure.jms.JmsAutoConfiguration",
            "org.springframework.boot.actuate.autoconfigure.jms.JmsHealthContributorAutoConfiguration",
            "org.springframework.boot.jms.autoconfigure.JmsAutoConfiguration",
        })
@EnableConfigurationProperties(OncemqProperties.class)
public final class OncemqAutoConfiguration {
    /** With Boot's default of 1, most of a web server's threads would open a session for each send. */
    private static final int CACHED_SESSIONS = 32;

    @Bean
    static InboxCheck oncemqInboxCheck() {
        return new InboxCheck();
    }

    /** Nothing else would ask for a listener's bean, so with lazy initialization it would never listen. */
    @Bean
    static LazyInitializationExcludeFilter oncemqEagerListeners() {
        return (name, definition, type) -> type != null && AnnotationUtils.isCandidateClass(type, JmsListener.class)
                && Stream.of(ReflectionUtils.getAllDeclaredMethods(type)).anyMatch(InboxCheck::isListener);
    }

    @Bean
    static WiringCheck oncemqWiringCheck(ConfigurableApplicationContext context) {
        return new WiringCheck(context);
    }

    @Bean
    static TemplateSends oncemqTemplateSends(WiringCheck check, ObjectProvider<TemplateOutbox> outboxes) {
        return new TemplateSends(check, outboxes);
    }

    @Bean
    @ConditionalOnMissingBean
    OncemqConnectionDetails oncemqConnectionDetails(OncemqProperties properties, ObjectProvider<SslBundles> bundles) {
        return new PropertiesDetails(properties, bundles);
    }

    @Bean
    @ConditionalOnMissingBean
    DestinationResolver oncemqDestinationResolver() {
        return new PrefixResolver();
    }

    @Bean
    JsonMessages oncemqJsonMessages(ApplicationContext context) {
        return new JsonMessages(new Jackson(context));
    }

    @Bean
    Broker oncemqBroker(OncemqConnectionDetails details, Environment environment, BeanFactory beans,
            ObjectProvider<OncemqConnectionFactoryCustomizer> customizers) {
        String name = environment.getProperty("spring.application.name");
        List<String> trusted = new ArrayList<>();
        Binder.get(environment).bind("oncemq.packages.trusted", Bindable.listOf(String.class)).ifBound(trusted::addAll);
        if (AutoConfigurationPackages.has(beans)) {
            trusted.addAll(AutoConfigurationPackages.get(beans));
        }
        return new Broker(details, name, trusted, customizers.orderedStream().toList());
    }

    @Bean
    ListenerSetup oncemqListenerSetup(ApplicationContext context, Broker broker, WiringCheck check) {
        boolean keepsProducers = Binder.get(context.getEnvironment())
                .bind("spring.jms.cache.producers", Boolean.class).orElse(true);
        var connections = new ListenerConnectionFactory(broker.newApplicationFactory(), keepsProducers);
        return new ListenerSetup(context, broker, connections, check);
    }

    @Bean(name = "jmsConnectionFactory")
    @ConditionalOnMissingBean(ConnectionFactory.class)
    @ConditionalOnBooleanProperty(name = "spring.jms.cache.enabled", matchIfMissing = true)
    CachingConnectionFactory cachingConnectionFactory(
            ListenerSetup listeners, TemplateSends sends, Environment environment) {
        Binder binder = Binder.get(environment);
        CachingConnectionFactory factory = new TemplateConnectionFactory(listeners.connections(), sends);
        factory.setCacheConsumers(binder.bind("spring.jms.cache.consumers", Boolean.class).orElse(false));
        factory.setSessionCacheSize(
                binder.bind("spring.jms.cache.session-cache-size", Integer.class).orElse(CACHED_SESSIONS));
        return factory;
    }

    @Bean(name = "jmsConnectionFactory")
    @ConditionalOnMissingBean(ConnectionFactory.class)
    @ConditionalOnBooleanProperty(name = "spring.jms.cache.enabled", havingValue = false)
    ConnectionFactory plainConnectionFactory(ListenerSetup listeners, TemplateSends sends) {
        return sends.cover(listeners.connections().plain);
    }

    private record PropertiesDetails(OncemqProperties properties, ObjectProvider<SslBundles> bundles)
            implements OncemqConnectionDetails {
        @Override
        public String getUrl() {
            return properties.url();
        }

        @Override
        public String getUser() {
            return properties.user();
        }

        @Override
        public String getPassword() {
            return properties.password();
        }

        @Override
        public SslBundle getSslBundle() {
            String name = properties.ssl().bundle();
            return StringUtils.hasText(name) ? bundles.getObject().getBundle(name) : null;
        }
    }
}
