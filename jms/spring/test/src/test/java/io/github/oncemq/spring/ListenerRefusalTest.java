package io.github.oncemq.spring;

import static org.assertj.core.api.Assertions.assertThat;

import java.util.List;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.boot.test.context.runner.ApplicationContextRunner;
import org.springframework.jms.annotation.JmsListener;
import org.springframework.jms.config.DefaultJmsListenerContainerFactory;
import org.springframework.transaction.annotation.Transactional;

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

    static class Writer {
        @JmsListener(destination = "orders")
        @Transactional
        public void on(String text) {}
    }

    static class WriterWithInbox {
        @JmsListener(destination = "orders")
        @Inbox("writer")
        public void on(String text) {}
    }

    @Test
    void inboxOnAnotherDatabaseStopsTheStartWithACureThatWorks() {
        var onH2 = Applications.withDatabase(NO_NODE).withPropertyValues(IDLE, "spring.datasource.url=jdbc:h2:mem:");
        onH2.withBean("writer", WriterWithInbox.class).withPropertyValues("oncemq.jdbc.initialize-schema=never")
                .run(context -> assertThat(context).getFailure().rootCause()
                        .hasMessageContainingAll("does not work on H2", "remove @Inbox", "add inbox:writer.on"));
        onH2.withBean("writer", Writer.class).run(context -> assertThat(context).getFailure().rootCause()
                .hasMessageContainingAll("does not work on H2", "inbox:writer.on").hasMessageNotContaining("Add @"));
        onH2.withBean("writer", Writer.class).withPropertyValues("oncemq.accept=inbox:writer.on")
                .run(context -> assertThat(context).hasNotFailed());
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
