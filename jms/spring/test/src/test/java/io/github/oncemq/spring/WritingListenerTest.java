package io.github.oncemq.spring;

import static org.assertj.core.api.Assertions.assertThat;

import jakarta.jms.ConnectionFactory;
import jakarta.jms.Message;
import jakarta.jms.MessageListener;
import jakarta.persistence.Entity;
import jakarta.persistence.EntityManager;
import jakarta.persistence.Id;
import jakarta.persistence.PersistenceContext;
import java.util.List;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.autoconfigure.AutoConfigurationPackage;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Import;
import org.springframework.context.annotation.Lazy;
import org.springframework.data.jpa.repository.Modifying;
import org.springframework.data.jpa.repository.Query;
import org.springframework.data.jpa.repository.config.EnableJpaRepositories;
import org.springframework.data.repository.CrudRepository;
import org.springframework.data.repository.Repository;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jms.annotation.JmsListener;
import org.springframework.jms.annotation.JmsListenerConfigurer;
import org.springframework.jms.config.JmsListenerEndpointRegistrar;
import org.springframework.jms.config.SimpleJmsListenerEndpoint;
import org.springframework.jms.core.JmsTemplate;
import org.springframework.jms.listener.DefaultMessageListenerContainer;
import org.springframework.transaction.annotation.Transactional;

/** Tests which listeners need an inbox. They never run, so it needs no node. */
class WritingListenerTest {
    @Entity(name = "Bill")
    static class Bill {
        @Id
        String id;
    }

    interface Bills extends CrudRepository<Bill, String> {}

    interface Archive extends Repository<Bill, String> {
        List<Bill> findAll();
    }

    interface Shredder extends Repository<Bill, String> {
        @Modifying
        @Query("delete from Bill")
        void getRid();
    }

    static class Ledger {
        @Transactional
        public void book() {}

        public void describe() {}
    }

    @Transactional(readOnly = true)
    static class Reports {
        @Autowired
        Bills bills;

        public void find() {}
    }

    record Service(Bills bills) {}

    static class Listener<T> {
        @Autowired
        T used;

        @JmsListener(destination = "orders")
        public void on(String text) {}
    }

    static class ByRepository extends Listener<Bills> {}

    static class ByQuery extends Listener<Shredder> {}

    static class ByService extends Listener<Service> {}

    static class ByMixedBean extends Listener<Ledger> {}

    static class ByJdbc extends Listener<JdbcTemplate> {}

    static class ByJpa extends Listener<JmsTemplate> {
        @PersistenceContext
        EntityManager entities;
    }

    static class BesideAnInbox extends Listener<Bills> {
        @JmsListener(destination = "orders")
        @Inbox("bills")
        public void rightWithInbox(String text) {}
    }

    static class RightWithQueries extends Listener<Archive> {}

    static class RightWithReports extends Listener<Reports> {}

    static class RightWithTemplate extends Listener<JmsTemplate> {}

    @Transactional(readOnly = true)
    static class RightReader extends Listener<Bills> {
        @Override
        @JmsListener(destination = "orders")
        public void on(String text) {}
    }

    static class ByLazyField extends Listener<JmsTemplate> {
        @Lazy
        @Autowired
        Ledger ledger;
    }

    static class ByLazyParameter extends Listener<JmsTemplate> {
        ByLazyParameter(@Lazy Ledger ledger) {}
    }

    static class RightWithLazyReports extends Listener<JmsTemplate> {
        @Lazy
        @Autowired
        Reports reports;
    }

    static class Booker implements MessageListener {
        @Override
        @Transactional
        public void onMessage(Message message) {}
    }

    record Plain(ConnectionFactory factory, Ledger ledger) implements JmsListenerConfigurer {
        @Override
        public void configureJmsListeners(JmsListenerEndpointRegistrar registrar) {
            registrar.registerEndpoint(endpoint("byEndpoint", message -> ledger.book()));
            registrar.registerEndpoint(endpoint("rightEndpoint", message -> { }));
        }

        private static SimpleJmsListenerEndpoint endpoint(String id, MessageListener listener) {
            var endpoint = new SimpleJmsListenerEndpoint();
            endpoint.setId(id);
            endpoint.setDestination("orders");
            endpoint.setMessageListener(listener);
            return endpoint;
        }

        @Bean
        DefaultMessageListenerContainer byLambda(Ledger given) {
            return container(message -> given.book());
        }

        @Bean
        DefaultMessageListenerContainer byListenerBean(MessageListener booker) {
            return container(booker);
        }

        @Bean
        DefaultMessageListenerContainer rightContainer(Reports reports, Ledger ofFailures) {
            var container = container(message -> reports.find());
            container.setErrorHandler(error -> ofFailures.book());
            return container;
        }

        private DefaultMessageListenerContainer container(MessageListener listener) {
            var container = new DefaultMessageListenerContainer();
            container.setConnectionFactory(factory);
            container.setDestinationName("orders");
            container.setMessageListener(listener);
            container.setAutoStartup(false);
            return container;
        }
    }

    @AutoConfigurationPackage
    @EnableJpaRepositories(considerNestedRepositories = true)
    @Import({Ledger.class, Reports.class, ByRepository.class, ByQuery.class, ByService.class,
        ByMixedBean.class, ByJdbc.class, ByJpa.class, BesideAnInbox.class, RightWithQueries.class,
        RightWithReports.class, RightReader.class, ByLazyField.class, ByLazyParameter.class,
        RightWithLazyReports.class, Booker.class, Plain.class})
    static class Application {
        @Autowired
        Bills bills;

        @Bean
        Service service() {
            return new Service(bills);
        }

        @Bean
        RightWithTemplate rightWithTemplate() {
            return new RightWithTemplate();
        }
    }

    @Test
    void listenerThatCanWriteNeedsAnInbox() {
        Applications.withJpa("amqp://127.0.0.1:1").withUserConfiguration(Application.class)
                .withPropertyValues("spring.jms.listener.auto-startup=false")
                .run(context -> assertThat(context).getFailure().rootCause()
                        .hasMessageContainingAll("ByRepository.on", "ByQuery.on", "ByService.on", "ByMixedBean.on",
                                "ByJdbc.on", "ByJpa.on", "BesideAnInbox.on", "readOnly = true", "ByLazyField.on",
                                "ByLazyParameter.on", "inbox:byEndpoint", "inbox:byLambda", "inbox:byListenerBean")
                        .hasMessageNotContainingAny("Right", "right"));
    }
}
