package io.github.oncemq.spring;

import static org.assertj.core.api.Assertions.assertThat;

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
import org.springframework.data.jpa.repository.Modifying;
import org.springframework.data.jpa.repository.Query;
import org.springframework.data.jpa.repository.config.EnableJpaRepositories;
import org.springframework.data.repository.CrudRepository;
import org.springframework.data.repository.Repository;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jms.annotation.JmsListener;
import org.springframework.jms.core.JmsTemplate;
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

    @AutoConfigurationPackage
    @EnableJpaRepositories(considerNestedRepositories = true)
    @Import({Ledger.class, Reports.class, ByRepository.class, ByQuery.class, ByService.class,
        ByMixedBean.class, ByJdbc.class, ByJpa.class, BesideAnInbox.class, RightWithQueries.class,
        RightWithReports.class, RightReader.class})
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
                                "ByJdbc.on", "ByJpa.on", "BesideAnInbox.on", "readOnly = true")
                        .hasMessageNotContainingAny("Right", "right"));
    }
}
