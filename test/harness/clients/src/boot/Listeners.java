import jakarta.jms.ConnectionFactory;
import org.springframework.boot.jms.autoconfigure.DefaultJmsListenerContainerFactoryConfigurer;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.jms.config.DefaultJmsListenerContainerFactory;
import org.springframework.jms.listener.DefaultMessageListenerContainer;

/** Lets each thread borrow its own session from the pool, so that no other thread closes it. */
@Configuration(proxyBeanMethods = false)
class Listeners {
    @Bean
    DefaultJmsListenerContainerFactory jmsListenerContainerFactory(
            DefaultJmsListenerContainerFactoryConfigurer configurer, ConnectionFactory pool) {
        var factory = new DefaultJmsListenerContainerFactory();
        configurer.configure(factory, pool);
        factory.setCacheLevel(DefaultMessageListenerContainer.CACHE_NONE);
        return factory;
    }
}
