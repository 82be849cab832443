package io.github.oncemq.spring;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.assertj.core.api.Assertions.catchThrowable;
import static org.junit.jupiter.api.Assertions.assertTimeout;

import io.github.oncemq.jms.Inbox;
import io.github.oncemq.jms.OncemqConnectionFactory;
import io.github.oncemq.jms.Outbox;
import io.github.oncemq.jms.OutboxMessage;
import io.github.oncemq.jms.RetryAfter;
import io.github.oncemq.junit.OncemqCluster;
import jakarta.jms.Message;
import java.sql.Connection;
import java.sql.SQLException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.UUID;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.stream.IntStream;
import javax.sql.DataSource;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.springframework.boot.test.context.runner.ApplicationContextRunner;
import org.springframework.context.ApplicationContext;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.DriverManagerDataSource;
import org.springframework.jms.annotation.JmsListener;
import org.springframework.jms.connection.JmsTransactionManager;
import org.springframework.jms.core.JmsTemplate;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.transaction.support.TransactionTemplate;

/** Tests the rows of other senders in an outbox. The variable SPRING_DATASOURCE_URL names the database. */
@SuppressWarnings("try") // a relay is only there to run
class SharedOutboxTest {
    @RegisterExtension
    static final OncemqCluster CLUSTER = new OncemqCluster(1);

    private static final String TABLE = "shared_outbox";

    private final DataSource database = new DriverManagerDataSource(System.getenv("SPRING_DATASOURCE_URL"));
    private final JdbcTemplate jdbc = new JdbcTemplate(database);
    private final Outbox outbox = new Outbox(TABLE);
    private final String queue = UUID.randomUUID().toString();
    private final ApplicationContextRunner application = Applications.withDatabase(CLUSTER.uri())
            .withPropertyValues("queue=" + queue, "oncemq.outbox.table=" + TABLE);

    @BeforeEach
    void emptyTable() throws SQLException {
        outbox.createTable(database);
        new Inbox("", "shared_inbox").createTable(database);
        jdbc.update("DELETE FROM " + TABLE);
        jdbc.update("DELETE FROM shared_inbox");
    }

    private static void send(JmsTemplate jms, String queue, Object body) {
        jms.convertAndSend(queue, body, message -> {
            message.setStringProperty("JMSXGroupID", "g");
            return message;
        });
    }

    private void send(ApplicationContext context, Object body) {
        send(context.getBean(JmsTemplate.class), queue, body);
    }

    private void commit(ApplicationContext context, Object body) {
        context.getBean(TransactionTemplate.class).executeWithoutResult(status -> send(context, body));
    }

    private void assertReceives(ApplicationContext context, Object... bodies) {
        for (Object body : bodies) {
            assertThat(context.getBean(JmsTemplate.class).receiveAndConvert(queue)).isEqualTo(body);
        }
    }

    /** Leaves a row as another process would have, a minute ago. */
    private void leave(String text) throws SQLException {
        try (Connection connection = database.getConnection()) {
            connection.setAutoCommit(false);
            outbox.add(connection, OutboxMessage.to(queue).text(text));
            connection.commit();
        }
        jdbc.update("UPDATE " + TABLE + " SET added_at = added_at - 60000");
    }

    @Test
    void developmentNodesMakeNoClaim() {
        application.run(first -> {
            commit(first, 1);
            assertReceives(first, 1);
            Nodes.await(() -> outbox.status(database).getRows() == 0);
            assertThat(jdbc.queryForList("SELECT id FROM shared_inbox")).isEmpty();
        });
        jdbc.update("INSERT INTO shared_inbox VALUES ('#outbox', ?, -7)", TABLE); // as an earlier release did
        application.run(second -> {
            commit(second, 2);
            assertReceives(second, 2);
        });
    }

    @ParameterizedTest
    @CsvSource({"shared_outbox, shared_outbox, true", "shared_outbox, shared_outbox, false",
        "events, table:events, true", "lone_outbox, table:lone_outbox, true"})
    void applicationOfAnotherClusterIsRefused(String table, String id, boolean relays) {
        jdbc.update("INSERT INTO shared_inbox VALUES ('#outbox', ?, 7)", id);
        application.withPropertyValues("oncemq.outbox.relay-enabled=" + relays, "oncemq.outbox.table=" + table,
                "oncemq.inbox.table=shared_inbox").run(context ->
                        assertThat(context).getFailure().hasStackTraceContaining("with oncemq.outbox.table"));
    }

    @Test
    void applicationStartsOnACopyOnceItsOutboxIsEmpty() throws SQLException {
        leave("of the original");
        jdbc.update("INSERT INTO shared_inbox VALUES ('#outbox', ?, 7), ('#outbox', ?, 1)", TABLE, TABLE + "@7");
        application.run(context -> assertThat(context).getFailure()
                .hasStackTraceContaining("may also be the original").hasStackTraceContaining("DELETE FROM " + TABLE));
        jdbc.update("DELETE FROM " + TABLE);
        application.run(context -> {
            commit(context, 1);
            assertReceives(context, 1);
        });
    }

    @Test
    void relayOfAnotherClusterStopsItsOutboxUntilTheClaimIsDeleted() throws SQLException {
        jdbc.update("INSERT INTO shared_inbox VALUES ('#outbox', ?, 7)", TABLE);
        leave("old");
        try (var relay = outbox.startRelay(database, new OncemqConnectionFactory(CLUSTER.uri()))) {
            Nodes.await(() -> catchThrowable(() -> {
                try (Connection connection = database.getConnection()) {
                    connection.setAutoCommit(false);
                    outbox.addAll(connection, List.of());
                }
            }) != null);
            String cure = catchThrowable(() -> leave("new")).getMessage().split("run: ")[1];
            assertThat(outbox.status(database).getRows()).isOne();
            jdbc.update(cure);
            Nodes.await(() -> outbox.status(database).getRows() == 0);
        }
    }

    /** It sends in the broker's transaction. */
    record Forwarder(JmsTemplate jms) {
        @JmsListener(destination = "${queue}.in")
        void on(Message message) {
            send(jms, Nodes.text(message), "of a listener");
        }
    }

    /** Nobody wakes the other process's relay, so a send that does not wait for it would be the first. */
    @Test
    void directSendsWaitForTheRowsOfTheirGroup() {
        application.withBean(Forwarder.class).withPropertyValues("oncemq.outbox.relay-enabled=false").run(context -> {
            JmsTemplate jms = context.getBean(JmsTemplate.class);
            var ofBroker = new TransactionTemplate(new JmsTransactionManager(jms.getConnectionFactory()));
            try (var relay = outbox.startRelay(database, new OncemqConnectionFactory(CLUSTER.uri()))) {
                commit(context, 1);
                send(context, 2);
                commit(context, 3);
                ofBroker.executeWithoutResult(status -> send(context, 4));
                commit(context, 5);
                jms.convertAndSend(queue + ".in", queue);
                assertReceives(context, 1, 2, 3, 4, 5, "of a listener");
            }
        });
    }

    @Test
    void directSendWaitsForARowOfAnEarlierRun() {
        var withoutRelay = application.withPropertyValues("oncemq.outbox.relay-enabled=false");
        withoutRelay.run(context -> commit(context, 1));
        jdbc.update("UPDATE " + TABLE + " SET added_at = added_at - 60000");
        withoutRelay.run(context -> {
            context.getBean(JmsTemplate.class).convertAndSend(queue, "no group");
            try (var relay = outbox.startRelay(database, new OncemqConnectionFactory(CLUSTER.uri()))) {
                send(context, 2);
                assertReceives(context, "no group", 1, 2);
            }
        });
    }

    /** Nobody wakes the relay, and the second process has never sent through the outbox. */
    @Test
    void directSendWaitsForAFreshRowOfAnotherProcess() {
        var withoutRelay = application.withPropertyValues("oncemq.outbox.relay-enabled=false");
        withoutRelay.run(first -> withoutRelay.run(second -> {
            try (var relay = outbox.startRelay(database, new OncemqConnectionFactory(CLUSTER.uri()))) {
                for (int i = 0; i < 3; i++) {
                    commit(first, "row");
                    send(second, "direct");
                    assertReceives(first, "row", "direct");
                }
            }
        }));
    }

    @Test
    void directSendDoesNotPassAnOldRowWhileTheDatabaseIsDown() throws SQLException {
        AtomicBoolean isDown = new AtomicBoolean();
        DataSource failing = new DriverManagerDataSource() {
            @Override
            public Connection getConnection() throws SQLException {
                if (isDown.get()) {
                    throw new SQLException("the database is down", "08001");
                }
                return database.getConnection();
            }
        };
        leave("old");
        application.withPropertyValues("oncemq.outbox.relay-enabled=false").withBean(DataSource.class, () -> failing)
                .run(context -> {
                    RelayRunner runner = context.getBean(RelayRunner.class);
                    Nodes.await(runner::hasBacklog);
                    isDown.set(true);
                    runner.runOnce();
                    assertThatThrownBy(() -> send(context, "new")).hasStackTraceContaining("the database is down");
                });
    }

    @Test
    void blockedRowDoesNotHoldUpAListenersOtherMessages() {
        application.withBean(Forwarder.class).run(context -> {
            JmsTemplate jms = context.getBean(JmsTemplate.class);
            String blocked = queue + ".blocked";
            context.getBean(TransactionTemplate.class).executeWithoutResult(status -> context
                    .getBean(OutboxTemplate.class).send("topic://" + blocked, "no reader", row -> row.group("g")));
            Nodes.await(() -> outbox.status(database).getBlockedRows() == 1);
            assertTimeout(Duration.ofSeconds(25), () -> {
                assertThatThrownBy(() -> send(jms, "topic://" + blocked, 2))
                        .hasRootCauseInstanceOf(RetryAfter.class);
                jms.convertAndSend(queue + ".in", "topic://" + blocked);
                jms.convertAndSend(queue + ".in", queue);
                assertReceives(context, "of a listener");
            });
            Nodes.await(() -> CLUSTER.depth(queue + ".in") == 1);
        });
    }

    /** A relay that is not woken polls every 250 ms. A few quick sends are enough, even under load. */
    @Test
    void sendAfterTheCommitDoesNotWaitForTheRelaysPoll() {
        List<Duration> waits = new ArrayList<>();
        application.run(context -> IntStream.range(0, 20).forEach(i ->
                context.getBean(TransactionTemplate.class).executeWithoutResult(status -> {
                    send(context, "row");
                    TransactionSynchronizationManager.registerSynchronization(new TransactionSynchronization() {
                        @Override
                        public void afterCommit() {
                            long began = System.nanoTime();
                            send(context, "direct");
                            waits.add(Duration.ofNanos(System.nanoTime() - began));
                        }
                    });
                })));
        assertThat(waits).filteredOn(wait -> wait.toMillis() < 150).hasSizeGreaterThan(4);
    }

    @Test
    void sendAfterTheCommitWaitsEvenIfItsThreadHoldsTheWholePool() {
        application.withPropertyValues("spring.datasource.hikari.maximum-pool-size=1").run(context -> {
            context.getBean(TransactionTemplate.class).executeWithoutResult(status -> {
                send(context, 1);
                TransactionSynchronizationManager.registerSynchronization(new TransactionSynchronization() {
                    @Override
                    public void afterCommit() {
                        send(context, 2);
                    }
                });
            });
            assertReceives(context, 1, 2);
        });
    }
}
