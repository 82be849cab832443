package io.github.oncemq.spring;

import static org.assertj.core.api.Assertions.assertThat;

import io.github.oncemq.junit.OncemqCluster;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicInteger;
import javax.sql.DataSource;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.EnabledIfEnvironmentVariable;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.test.context.runner.ApplicationContextRunner;
import org.springframework.boot.test.system.CapturedOutput;
import org.springframework.boot.test.system.OutputCaptureExtension;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.DataSourceTransactionManager;
import org.springframework.jdbc.datasource.DataSourceUtils;
import org.springframework.jdbc.datasource.DriverManagerDataSource;
import org.springframework.jdbc.datasource.SingleConnectionDataSource;
import org.springframework.jms.annotation.JmsListener;
import org.springframework.jms.core.JmsTemplate;
import org.springframework.transaction.annotation.Transactional;
import org.springframework.transaction.support.TransactionTemplate;

/** Tests how long an inbox waits for its database, which the variable SPRING_DATASOURCE_URL names. */
@EnabledIfEnvironmentVariable(named = "SPRING_DATASOURCE_URL", matches = "jdbc:postgresql.*")
class SilenceTest {
    @RegisterExtension
    static final OncemqCluster CLUSTER = new OncemqCluster(1);

    private static final String URL = System.getenv("SPRING_DATASOURCE_URL");

    private final String queue = UUID.randomUUID().toString();

    private ApplicationContextRunner prepared(ApplicationContextRunner application) {
        return application.withPropertyValues("queue=" + queue, "oncemq.outbox.relay-enabled=false");
    }

    /** It tells the limit that its transaction has. */
    static class Gauge {
        final CompletableFuture<Integer> millis = new CompletableFuture<>();
        @Autowired
        private JdbcTemplate jdbc;

        @JmsListener(destination = "${queue}")
        @Inbox("gauge")
        void on(String text) {
            millis.complete(jdbc.execute(Connection::getNetworkTimeout));
        }
    }

    @ParameterizedTest
    @CsvSource({
        "spring.main.banner-mode=off, 30000, 30000",
        "spring.transaction.default-timeout=1h, 3500000, 3605000",
        "spring.datasource.hikari.data-source-properties.socketTimeout=70, 70000, 70000",
        "oncemq.accept=socket-timeout:dataSource, 0, 0"})
    void inboxHasALimitUnlessTheProgramHasChosen(String setting, int least, int most) {
        prepared(Applications.withJpa(CLUSTER.uri())).withPropertyValues(setting).withBean(Gauge.class).run(context -> {
            context.getBean(JmsTemplate.class).convertAndSend(queue, "plums");
            assertThat(context.getBean(Gauge.class).millis.join()).isBetween(least, most);
        });
    }

    @Test
    void limitEndsWithTheTransactionInAPoolThatResetsNothing() throws Exception {
        try (Connection connection = new DriverManagerDataSource(URL).getConnection()) {
            DataSource pool = new SingleConnectionDataSource(connection, true);
            new TransactionTemplate(new DataSourceTransactionManager(pool)).executeWithoutResult(status -> {
                SilenceLimit.register(pool);
                assertThat(new JdbcTemplate(pool).execute(Connection::getNetworkTimeout)).isPositive();
            });
            assertThat(connection.getNetworkTimeout()).isZero();
        }
    }

    /** In its first attempt, the server does not answer. */
    static class Patient {
        final AtomicInteger attempts = new AtomicInteger();
        @Autowired
        private DataSource pool;

        @JmsListener(destination = "${queue}")
        @Inbox("patient")
        @Transactional(timeout = 10)
        public void on(String text) throws SQLException {
            if (attempts.incrementAndGet() == 1) { // Spring gives this statement no time-out of its own
                DataSourceUtils.getConnection(pool).createStatement().execute("SELECT pg_sleep(3600)");
            }
        }

        public int attempts() {
            return attempts.get();
        }
    }

    @Test
    @Tag("long")
    @ExtendWith(OutputCaptureExtension.class)
    void silenceEndsTheAttemptWithoutAFailure(CapturedOutput log) {
        Nodes.admin(CLUSTER, "PUT", "/policies/" + queue, "{\"max-failures\": 1}");
        prepared(Applications.withDatabase(CLUSTER.uri())).withBean(Patient.class).run(context -> {
            context.getBean(JmsTemplate.class).convertAndSend(queue, "plums");
            Nodes.await(() -> log.getAll().contains("the database has not answered in time"));
            context.getBean(JdbcTemplate.class).execute("SELECT pg_terminate_backend(pid) FROM pg_stat_activity "
                    + "WHERE datname = current_database() AND wait_event = 'PgSleep'");
            Nodes.await(() -> CLUSTER.depth(queue) == 0);
            assertThat(context.getBean(Patient.class).attempts()).isGreaterThan(1);
        });
    }
}
