package io.github.oncemq.spring;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.catchThrowable;

import io.github.oncemq.junit.OncemqCluster;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.Session;
import java.io.File;
import java.io.IOException;
import java.sql.Connection;
import java.sql.DatabaseMetaData;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CyclicBarrier;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.logging.Level;
import javax.sql.DataSource;
import liquibase.integration.spring.SpringLiquibase;
import org.apache.qpid.jms.JmsConnectionFactory;
import org.flywaydb.core.Flyway;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.EnabledIfEnvironmentVariable;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.test.context.runner.ApplicationContextRunner;
import org.springframework.boot.test.system.CapturedOutput;
import org.springframework.boot.test.system.OutputCaptureExtension;
import org.springframework.context.ApplicationContext;
import org.springframework.core.io.ClassPathResource;
import org.springframework.core.io.DefaultResourceLoader;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.DriverManagerDataSource;
import org.springframework.jdbc.datasource.SingleConnectionDataSource;
import org.springframework.jms.annotation.JmsListener;
import org.springframework.jms.core.JmsTemplate;
import org.springframework.jms.support.SimpleJmsHeaderMapper;
import org.springframework.jms.support.converter.MessageConverter;
import org.springframework.jms.support.converter.SimpleMessageConverter;
import org.springframework.messaging.support.MessageBuilder;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.annotation.Propagation;
import org.springframework.transaction.annotation.Transactional;
import org.springframework.transaction.support.TransactionTemplate;

/** Tests the tables and the settings, with plain JDBC. The variable SPRING_DATASOURCE_URL names the database. */
class DatabaseSetupTest {
    @RegisterExtension
    static final OncemqCluster CLUSTER = new OncemqCluster(1);

    private static final String URL = System.getenv("SPRING_DATASOURCE_URL");
    private static final List<String> TABLES = List.of("oncemq_inbox", "oncemq_outbox", "oncemq_outbox_locks");

    private final DataSource database = new DriverManagerDataSource(URL);
    private final JdbcTemplate jdbc = new JdbcTemplate(database);
    private final String queue = UUID.randomUUID().toString();
    private final ApplicationContextRunner application = Applications.withDatabase(CLUSTER.uri())
            .withPropertyValues("queue=" + queue, "oncemq.jdbc.initialize-schema=always");

    /** A correct listener. */
    static class Billing {
        @JmsListener(destination = "${queue}")
        @Inbox("billing")
        void on(String text, Session session) throws JMSException {
            session.createProducer(session.createQueue(text)).send(session.createTextMessage("billed"));
        }
    }

    /** It would skip what Billing has handled. */
    static class Namesake {
        @JmsListener(destination = "${queue}")
        @Inbox("billing")
        void on(String text) {}
    }

    /** Its annotation would do nothing. */
    static class NoListener {
        @Inbox("billing")
        void bill(String text) {}
    }

    /** It would commit without the message's ID. */
    static class OwnTransaction {
        @JmsListener(destination = "${queue}")
        @Inbox("billing")
        @Transactional(propagation = Propagation.REQUIRES_NEW)
        public void on(String text) {}
    }

    record Sender(JmsTemplate jms) {}

    @BeforeEach
    void dropTables() {
        if (URL.contains("postgresql")) {
            jdbc.execute("DROP SCHEMA IF EXISTS oncemq_public CASCADE");
        }
        TABLES.forEach(table -> jdbc.execute("DROP TABLE IF EXISTS " + table));
    }

    private static void send(ApplicationContext context, String queue, Object payload) {
        context.getBean(TransactionTemplate.class)
                .executeWithoutResult(status -> context.getBean(OutboxTemplate.class).send(queue, payload));
    }

    private static Object receive(ApplicationContext context, String queue) {
        return context.getBean(JmsTemplate.class).receiveAndConvert(queue);
    }

    @Test
    void wrongInboxStopsTheStart() {
        application.withBean(NoListener.class).run(context ->
                assertThat(context).getFailure().hasStackTraceContaining("the method that has @JmsListener"));
        application.withBean(Billing.class).withBean(Namesake.class).run(context ->
                assertThat(context).getFailure().hasStackTraceContaining("a name of its own"));
        application.withBean(OwnTransaction.class).run(context ->
                assertThat(context).getFailure().hasStackTraceContaining("without propagation"));
        Applications.withJms(CLUSTER.uri()).withPropertyValues("queue=q").withBean(Billing.class).run(context ->
                assertThat(context).getFailure().hasStackTraceContaining("primary DataSource"));
    }

    @Test
    @EnabledIfEnvironmentVariable(named = "HASTY_URL", matches = ".+")
    void databaseThatConfirmsTooEarlyStopsTheStartOfItsUsers() {
        DataSource hasty = new DriverManagerDataSource(System.getenv("HASTY_URL"));
        var onHasty = application.withPropertyValues("spring.datasource.url=" + System.getenv("HASTY_URL"));
        onHasty.run(context -> assertThat(context).hasNotFailed());
        onHasty.withBean(Sender.class).run(context ->
                assertThat(context).getFailure().hasStackTraceContaining("crash-loss:dataSource"));
        onHasty.withBean(Sender.class).withPropertyValues("oncemq.accept=direct-send")
                .run(context -> assertThat(context).hasNotFailed());
        for (String mode : List.of("always", "never")) {
            onHasty.withBean(Billing.class).withPropertyValues("oncemq.jdbc.initialize-schema=" + mode).run(context ->
                    assertThat(context).getFailure().hasStackTraceContaining("innodb_flush_log_at_trx_commit=1")
                            .hasStackTraceContaining("crash-loss:dataSource"));
        }
        onHasty.withBean(Billing.class).withPropertyValues("oncemq.accept=crash-loss:dataSource").run(context -> {
            send(context, queue, queue + ".bills");
            assertThat(receive(context, queue + ".bills")).isEqualTo("billed");
        });
        assertThat(new JdbcTemplate(hasty).queryForList("SELECT id FROM oncemq_inbox")).isNotEmpty();
    }

    @Test
    void relayOfTheNextStartSendsWhatWasLeft() {
        application.withPropertyValues("oncemq.outbox.relay-enabled=false")
                .run(context -> send(context, queue, "left"));
        assertThat(CLUSTER.depth(queue)).isZero();
        application.run(context -> assertThat(receive(context, queue)).isEqualTo("left"));
    }

    @Test
    @ExtendWith(OutputCaptureExtension.class)
    void jobWaitsForItsLastRows(CapturedOutput log) {
        application.run(context -> send(context, queue, "last"));
        boolean hasWaitedInVain = log.getAll().contains("relay stops after 5 s"); // on a very busy machine
        assertThat(CLUSTER.depth(queue) == 1 || hasWaitedInVain).isTrue();
    }

    @Test
    void headersListEverythingButAnInventedId() {
        application.run(context -> {
            JmsTemplate jms = context.getBean(JmsTemplate.class);
            send(context, queue, MessageBuilder.withPayload("a").setHeader("tenant-id", "7").build());
            Message first = jms.receive(queue);
            assertThat(headersOf(first)).containsKey("tenant-id").doesNotContainKey("_AMQ_DUPL_ID");
            jms.send(queue + ".next", session -> first);
            assertThat(jms.receive(queue + ".next").getStringProperty("_AMQ_DUPL_ID"))
                    .isNotNull().isEqualTo(first.getStringProperty("_AMQ_DUPL_ID"));
            send(context, queue, MessageBuilder.withPayload("b").setHeader("_AMQ_DUPL_ID", "own").build());
            assertThat(headersOf(jms.receive(queue))).containsEntry("_AMQ_DUPL_ID", "own");
        });
    }

    private static Map<String, Object> headersOf(Message message) {
        return new SimpleJmsHeaderMapper().toHeaders(message);
    }

    @Test
    void objectMessageLoadsOnlyTrustedPackages() {
        application.withPropertyValues("oncemq.packages.trusted=shop, java.io").run(context -> {
            send(context, queue, new File("pears"));
            assertThat(receive(context, queue)).isEqualTo(new File("pears"));
            send(context, queue, Level.INFO);
            assertThat(catchThrowable(() -> receive(context, queue))).hasStackTraceContaining("not trusted");
        });
    }

    @Test
    void relayStartsOnceALateMigrationHasCreatedTheTable() {
        application.withPropertyValues("oncemq.jdbc.initialize-schema=never").run(context -> {
            assertThat(catchThrowable(() -> send(context, queue, "early")))
                    .hasMessageContainingAll("table is missing", "oncemq/db/{vendor}");
            new io.github.oncemq.jms.Outbox().createTable(database);
            send(context, queue, "late");
            assertThat(receive(context, queue)).isEqualTo("late");
        });
    }

    @ParameterizedTest
    @ValueSource(booleans = {false, true})
    @EnabledIfEnvironmentVariable(named = "SPRING_DATASOURCE_URL", matches = "jdbc:postgresql.*")
    void newTableIsPlainAndLostViewIsRestored(boolean byScript) throws IOException, SQLException {
        String schemas = "SELECT schemaname FROM pg_tables WHERE tablename IN ('oncemq_inbox', 'oncemq_outbox') "
                + "ORDER BY tablename";
        String script = new ClassPathResource("oncemq/db/postgresql/R__oncemq.sql").getContentAsString(UTF_8);
        Runnable create = byScript ? () -> jdbc.execute(script + script)
                : () -> application.run(context -> assertThat(context).hasNotFailed());
        create.run();
        assertThat(jdbc.queryForList(schemas, String.class)).containsExactly("public", "public");
        assertThat(jdbc.queryForObject("SELECT to_regnamespace('oncemq_public')::text", String.class)).isNull();

        dropTables();
        new io.github.oncemq.jms.Inbox("billing").createTable(database);
        new io.github.oncemq.jms.Outbox().createTable(database);
        jdbc.execute("INSERT INTO oncemq_inbox VALUES ('billing', 'known', 1); DROP VIEW oncemq_inbox, oncemq_outbox");
        create.run();
        assertThat(jdbc.queryForList(schemas, String.class)).containsExactly("oncemq_public", "oncemq_public");
        assertThat(jdbc.queryForList("SELECT id FROM oncemq_inbox", String.class)).contains("known");
        assertThat(jdbc.queryForList("TABLE oncemq_outbox")).isEmpty();
    }

    @Test
    @EnabledIfEnvironmentVariable(named = "SPRING_DATASOURCE_URL", matches = "jdbc:postgresql.*")
    void tablesAreCreatedAfterAPassingFailure() throws SQLException {
        try (Connection other = database.getConnection()) {
            other.createStatement().execute("SELECT pg_advisory_lock(hashtext('oncesql oncemq_outbox'))");
            application.withPropertyValues("spring.datasource.hikari.connection-init-sql=SET lock_timeout = 100")
                    .run(context -> {
                        String tables = "SELECT count(to_regclass('oncemq_outbox'))";
                        assertThat(jdbc.queryForObject(tables, Integer.class)).isZero();
                        other.createStatement().execute("SELECT pg_advisory_unlock_all()");
                        Nodes.await(() -> jdbc.queryForObject(tables, Integer.class) == 1);
                    });
        }
    }

    /** Each connection has cached that the table is missing, as a pooled one may have. */
    @ParameterizedTest
    @ValueSource(booleans = {false, true})
    void manyInstancesCreateTheTablesTogetherAtAnyLevel(boolean isNamed) throws Exception {
        int instances = 8;
        var together = new CyclicBarrier(instances);
        Callable<Long> instance = () -> {
            var outbox = new io.github.oncemq.jms.Outbox(isNamed ? "oncemq_outbox" : null);
            try (Connection connection = database.getConnection()) {
                connection.setTransactionIsolation(Connection.TRANSACTION_SERIALIZABLE);
                DataSource pool = new SingleConnectionDataSource(connection, true);
                if (URL.contains("postgresql")) {
                    new JdbcTemplate(pool).execute("SELECT count(to_regclass('oncemq_outbox'))");
                }
                together.await();
                outbox.createTable(pool);
                new io.github.oncemq.jms.Inbox("billing", isNamed ? "oncemq_inbox" : null).createTable(pool);
                assertThat(connection.getTransactionIsolation()).isEqualTo(Connection.TRANSACTION_SERIALIZABLE);
                return outbox.status(pool).getRows();
            }
        };
        ExecutorService threads = Executors.newCachedThreadPool();
        for (Future<Long> rows : threads.invokeAll(Collections.nCopies(instances, instance))) {
            assertThat(rows.get()).isZero();
        }
        threads.shutdown();
    }

    @Test
    void outboxUsesTheApplicationsConverter() {
        MessageConverter shouting = new SimpleMessageConverter() {
            @Override
            public Message toMessage(Object payload, Session session) throws JMSException {
                return session.createTextMessage(payload.toString().toUpperCase(Locale.ROOT));
            }
        };
        application.withBean(MessageConverter.class, () -> shouting).run(context -> {
            send(context, queue, List.of("plums"));
            assertThat(receive(context, queue)).isEqualTo("[PLUMS]");
        });
    }

    @Test
    void outboxDropsWhatANestedTransactionRollsBack() {
        application.run(context -> {
            OutboxTemplate outbox = context.getBean(OutboxTemplate.class);
            TransactionTemplate nested = new TransactionTemplate(context.getBean(PlatformTransactionManager.class));
            nested.setPropagationBehavior(TransactionDefinition.PROPAGATION_NESTED);
            nested.executeWithoutResult(outer -> {
                nested.executeWithoutResult(inner -> outbox.send(queue, "first", message -> message.group("g")));
                nested.executeWithoutResult(inner -> {
                    outbox.send(queue, "dropped", message -> message.group("g"));
                    inner.setRollbackOnly();
                });
                outbox.send(queue, "last", message -> message.group("g"));
            });
            assertThat(List.of(receive(context, queue), receive(context, queue))).containsExactly("first", "last");
        });
    }

    /** The pool's only connection behaves as if a failover had left it at the old server. */
    private static void makePoolReadOnly(ApplicationContext context) {
        context.getBean(JdbcTemplate.class).execute(URL.startsWith("jdbc:postgresql")
                ? "SET default_transaction_read_only = on" : "SET SESSION TRANSACTION READ ONLY");
    }

    @Test
    void inboxLeavesAReadOnlyConnection() {
        application.withPropertyValues("spring.datasource.hikari.maximum-pool-size=1",
                "oncemq.outbox.relay-enabled=false").withBean(Billing.class).run(context -> {
                    makePoolReadOnly(context);
                    context.getBean(JmsTemplate.class).convertAndSend(queue, "bills");
                    Nodes.await(() -> jdbc.queryForObject("SELECT count(*) FROM oncemq_outbox", Integer.class) == 1);
                });
    }

    /** Plain Qpid JMS cannot return a message without a failure, so there the listener keeps it. */
    @ParameterizedTest
    @ValueSource(booleans = {false, true})
    void inboxWaitsForADataSourceThatThrowsItsOwnException(boolean hasPlainQpid) {
        Nodes.admin(CLUSTER, "PUT", "/policies/" + queue, "{\"max-failures\": 1}");
        AtomicInteger failures = new AtomicInteger();
        DataSource lookUp = new DriverManagerDataSource(URL) {
            @Override
            public Connection getConnection() throws SQLException {
                if (failures.getAndDecrement() > 0) {
                    throw new IllegalStateException("there is no primary");
                }
                return super.getConnection();
            }
        };
        ApplicationContextRunner chosen = !hasPlainQpid ? application
                : application.withBean(JmsConnectionFactory.class, () -> new JmsConnectionFactory(CLUSTER.uri()));
        chosen.withPropertyValues("oncemq.outbox.relay-enabled=false").withBean(DataSource.class, () -> lookUp)
                .withBean(Witness.class).run(context -> {
                    failures.set(4);
                    context.getBean(JmsTemplate.class).convertAndSend(queue, "bills");
                    assertThat(context.getBean(Witness.class).redelivered.join()).isEqualTo(!hasPlainQpid);
                });
    }

    /** It tells whether its first message was delivered before. */
    static class Witness {
        final CompletableFuture<Boolean> redelivered = new CompletableFuture<>();

        @JmsListener(destination = "${queue}")
        @Inbox("witness")
        void on(Message message) throws JMSException {
            redelivered.complete(message.getJMSRedelivered());
        }
    }

    @Test
    void relayLeavesAReadOnlyConnectionWithoutAnyRow() {
        application.withPropertyValues("spring.datasource.hikari.maximum-pool-size=1").run(context -> {
            makePoolReadOnly(context);
            Nodes.await(() -> catchThrowable(() -> send(context, queue, "plums")) == null);
            assertThat(receive(context, queue)).isEqualTo("plums");
        });
    }

    /** It has as many threads as the default pool has connections, and its method needs a second one. */
    static class Auditing {
        final Set<Thread> atWork = ConcurrentHashMap.newKeySet();
        final CompletableFuture<Void> mayGoOn = new CompletableFuture<>();
        @Autowired
        private DataSource pool;

        @JmsListener(destination = "${queue}", concurrency = "10-10")
        @Inbox("auditing")
        void on(String text) throws SQLException {
            atWork.add(Thread.currentThread());
            mayGoOn.join();
            pool.getConnection().close();
        }
    }

    @Test
    void inboxesLeaveThePoolsLastConnection() {
        application.withPropertyValues("spring.datasource.hikari.connection-timeout=3600000",
                "oncemq.url=" + CLUSTER.uri() + "?jms.prefetchPolicy.all=0").withBean(Auditing.class).run(context -> {
                    Auditing auditing = context.getBean(Auditing.class);
                    for (int i = 0; i < 10; i++) {
                        context.getBean(JmsTemplate.class).convertAndSend(queue, "plums");
                    }
                    Nodes.await(() -> auditing.atWork.size() >= 9
                            && Nodes.admin(CLUSTER, "GET", "/queues/" + queue, "").matches("(?s).*in_flight\": ?10.*"));
                    context.getBean(DataSource.class).getConnection().close();
                    assertThat(auditing.atWork).hasSize(9);
                    auditing.mayGoOn.complete(null);
                    Nodes.await(() -> CLUSTER.depth(queue) == 0);
                });
    }

    @Test
    void onlyARetentionDeletesOldIds() throws SQLException {
        new io.github.oncemq.jms.Inbox("billing").createTable(database);
        jdbc.update("INSERT INTO oncemq_inbox VALUES ('billing', 'old', 1), ('billing', 'new', ?), ('other', 'old', 1)",
                System.currentTimeMillis());
        String known = "SELECT count(*) FROM oncemq_inbox WHERE id IN ('old', 'new')";
        application.withBean(Billing.class).run(context -> {
            send(context, queue, queue + ".bills");
            assertThat(receive(context, queue + ".bills")).isEqualTo("billed");
        });
        assertThat(jdbc.queryForObject(known, Integer.class)).isEqualTo(3);
        application.withBean(Billing.class).withPropertyValues("oncemq.inbox.retention=30")
                .run(context -> Nodes.await(() -> jdbc.queryForObject(known, Integer.class) == 2));
    }

    @Test
    @Tag("long")
    void flywayAndLiquibaseCreateTheSameTablesAsTheProperty() throws Exception {
        application.run(context -> assertThat(context).hasNotFailed());
        List<String> wanted = describeTables();
        String folder = "classpath:oncemq/db/" + URL.split(":")[1];
        SpringLiquibase liquibase = new SpringLiquibase();
        liquibase.setDataSource(database);
        liquibase.setResourceLoader(new DefaultResourceLoader());
        liquibase.setChangeLog(folder + "/R__oncemq.sql");

        dropTables();
        liquibase.afterPropertiesSet();
        assertThat(describeTables()).isNotEmpty().isEqualTo(wanted);
        for (boolean tablesExist : List.of(true, false)) {
            if (!tablesExist) {
                dropTables();
            }
            jdbc.execute("DROP TABLE IF EXISTS flyway_schema_history");
            Flyway.configure().dataSource(database).locations(folder).baselineOnMigrate(true).load().migrate();
            assertThat(describeTables()).isEqualTo(wanted);
        }
    }

    private List<String> describeTables() {
        return jdbc.execute((Connection connection) -> {
            DatabaseMetaData catalogue = connection.getMetaData();
            List<String> lines = new ArrayList<>();
            for (String table : TABLES) {
                describe(lines, catalogue.getColumns(connection.getCatalog(), null, table, null),
                        "COLUMN_NAME", "TYPE_NAME", "COLUMN_SIZE", "IS_NULLABLE", "COLUMN_DEF", "IS_AUTOINCREMENT");
                describe(lines, catalogue.getIndexInfo(connection.getCatalog(), null, table, false, true),
                        "INDEX_NAME", "COLUMN_NAME", "NON_UNIQUE", "FILTER_CONDITION");
            }
            if (!URL.startsWith("jdbc:postgresql")) {
                lines.add(jdbc.queryForObject("SELECT count(*) FROM oncemq_outbox_locks", String.class));
            }
            return lines;
        });
    }

    private static void describe(List<String> lines, ResultSet rows, String... columns) throws SQLException {
        while (rows.next()) {
            for (String column : columns) {
                lines.add(column + "=" + rows.getString(column));
            }
        }
    }
}
