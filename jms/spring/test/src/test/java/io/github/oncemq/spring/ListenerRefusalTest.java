package io.github.oncemq.spring;

import static org.assertj.core.api.Assertions.assertThat;

import java.util.List;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.boot.test.context.runner.ApplicationContextRunner;
import org.springframework.jms.annotation.JmsListener;
import org.springframework.jms.config.DefaultJmsListenerContainerFactory;

/** Tests that listeners which could never work stop the start. They never run, so it needs no node. */
class ListenerRefusalTest {
    private static final String NO_NODE = "amqp://127.0.0.1:1";
    private static final String IDLE = "spring.jms.listener.auto-startup=false";

    static class Billing {
        @JmsListener(destination = "topic://placed::billing")
        void placed(String text) {}

        @JmsListener(destination = "${second}", subscription = "billing")
        void paid(String text) {}
    }

    static class Shared {
        @JmsListener(destination = "topic://placed", subscription = "billing")
        void placed(String text) {}

        @JmsListener(destination = "${second}", subscription = "billing")
        void paid(String text) {}
    }

    private static ApplicationContextRunner listening(Class<?> type, String second) {
        return Applications.withJms(NO_NODE).withPropertyValues(IDLE, "second=" + second).withBean("shop", type);
    }

    private static ApplicationContextRunner sharing(Class<?> type, String second) {
        return listening(type, second).withBean(BeanPostProcessor.class, () -> new BeanPostProcessor() {
            @Override
            public Object postProcessAfterInitialization(Object bean, String name) {
                if (bean instanceof DefaultJmsListenerContainerFactory factory) {
                    factory.setSubscriptionShared(true);
                    factory.setSubscriptionDurable(true);
                }
                return bean;
            }
        });
    }

    @Test
    void twoTopicsCannotShareASubscriptionsName() {
        for (var application : List.of(listening(Billing.class, "topic://paid::billing"),
                sharing(Shared.class, "topic://paid"), sharing(Billing.class, "paid"))) {
            application.run(context -> assertThat(context).getFailure().rootCause().hasMessageContainingAll(
                    "shop.placed", "shop.paid", "its own name", "subscription-name:billing"));
        }
        for (var application : List.of(listening(Billing.class, "topic://placed::billing"),
                listening(Billing.class, "topic://paid::receipts"), sharing(Shared.class, "placed"))) {
            application.run(context -> assertThat(context).hasNotFailed());
        }
    }
}
