package io.github.oncemq.jms;

import static org.junit.jupiter.api.Assertions.assertArrayEquals;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNotEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.junit.jupiter.api.Assumptions.assumeTrue;

import com.google.gson.Gson;
import com.google.gson.JsonArray;
import com.google.gson.JsonElement;
import com.google.gson.JsonObject;
import com.zaxxer.hikari.HikariDataSource;
import io.github.oncemq.junit.OncemqCluster;
import io.github.oncemq.junit.OncemqNode;
import jakarta.jms.JMSConsumer;
import jakarta.jms.JMSContext;
import jakarta.jms.JMSRuntimeException;
import jakarta.jms.MapMessage;
import jakarta.jms.Message;
import jakarta.jms.MessageFormatRuntimeException;
import java.io.IOException;
import java.lang.reflect.Proxy;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.sql.Connection;
import java.sql.SQLException;
import java.time.Duration;
import java.time.Instant;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.Callable;
import java.util.concurrent.FutureTask;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.stream.Collectors;
import java.util.stream.IntStream;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;

/** What the shared scenarios leave out. test/guarantees/database runs it, and sets the properties that it reads. */
class DatabaseTest {
    @RegisterExtension
    static final OncemqCluster CLUSTER = new OncemqCluster(1);

    private static final AtomicInteger NAMES = new AtomicInteger();
    private static final long PATIENCE_MILLIS = 120_000;

    private final String name = "t" + NAMES.incrementAndGet();
    private final Inbox inbox = new Inbox(name);
    private final Outbox outbox = new Outbox();
    private final HikariDataSource pool = new HikariDataSource();
    // A relay must not use the client ID, which the test's own connection has.
    private final OncemqConnectionFactory factory = new OncemqConnectionFactory(
            CLUSTER.uri() + "?jms.clientID=" + name + "&failover.nested.amqp.idleTimeout=" + PATIENCE_MILLIS);
    private Connection db;
    private JMSContext jms;
    private OutboxRelay relay;

    @BeforeEach
    void open() throws SQLException {
        pool.setJdbcUrl(System.getProperty("database"));
        pool.setMinimumIdle(0);
        inbox.createTable(pool);
        outbox.createTable(pool);
        db = pool.getConnection();
        db.setAutoCommit(false);
        jms = factory.createContext();
    }

    @AfterEach
    void close() throws SQLException {
        if (relay != null) {
            relay.close();
        }
        jms.close();
        db.close();
        pool.close();
    }

    private static List<JsonObject> examples(String file) throws IOException {
        String text = Files.readString(Path.of(System.getProperty("testdata"), file));
        return List.of(new Gson().fromJson(text, JsonObject[].class));
    }

    private static String text(JsonObject object, String key) {
        return object.has(key) ? object.get(key).getAsString() : "";
    }

    private void commitAndRelay() throws SQLException {
        db.commit();
        relay = outbox.startRelay(pool, factory);
    }

    private Message receive(String queue) {
        try (JMSConsumer consumer = jms.createConsumer(jms.createQueue(queue))) {
            return Objects.requireNonNull(consumer.receive(PATIENCE_MILLIS));
        }
    }

    private Message deliver() {
        jms.createProducer().send(jms.createQueue(name), "plums");
        return receive(name);
    }

    private static void says(String advice, Exception error) {
        assertTrue(error.getMessage().contains(advice), error.getMessage());
    }

    @Test
    void errorsCountAsInAllLanguages() throws IOException {
        for (JsonObject example : examples("sql-errors.json")) {
            if (!text(example, "database").equals("sqlite")) {
                int number = Integer.parseInt("0" + text(example, "number"));
                SQLException error = new SQLException("", text(example, "state"), number);
                Exception wrapped = new RuntimeException(new SQLException("from a pool", error));
                assertEquals(example.get("counts").getAsBoolean(), !DatabaseRetry.isTransient(wrapped), "" + example);
            }
        }
    }

    @Test
    void tablesAndClaimAreThoseOfAllLanguages() throws IOException {
        int compared = 0;
        for (JsonObject example : examples("sql-ddl.json")) {
            String database = text(example, "database");
            String table = text(example, "table").isEmpty() ? null : text(example, "table");
            if (text(example, "of").matches("inbox|outbox") && !database.equals("sqlite")) {
                List<String> ours = text(example, "of").equals("inbox")
                        ? new Inbox(name, table).ddl(database) : new Outbox(table).ddl(database);
                assertEquals(spaced(List.of(new Gson().fromJson(example.get("statements"), String[].class))),
                        spaced(ours));
                compared++;
            }
        }
        assertTrue(compared >= 6);
        String file = Files.readString(Path.of(System.getProperty("testdata"), "sql-limits.json"));
        JsonObject limits = new Gson().fromJson(file, JsonObject.class);
        assertEquals(text(limits.getAsJsonObject("place"), "postgresql"), ClaimRows.PLACE.get(Dialect.POSTGRESQL));
        assertEquals(text(limits.getAsJsonObject("place"), "mysql"), ClaimRows.PLACE.get(Dialect.MYSQL));
        JsonObject times = limits.getAsJsonObject("times_ms");
        assertEquals(times.get("claim_check").getAsLong(), OutboxClaim.CHECK_MILLIS);
        assertEquals(times.get("claim_owner_wait").getAsLong(), OutboxClaim.OWNER_WAIT_MILLIS);
    }

    private static List<String> spaced(List<String> statements) {
        return statements.stream().map(each -> each.replaceAll("\\s+", " ")).collect(Collectors.toList());
    }

    /** Returns why a new program of that cluster is refused, or "". */
    private String refusalOf(long cluster) throws Exception {
        return refusalOf(new OutboxClaim(name + "_outbox"), cluster);
    }

    private String refusalOf(OutboxClaim claim, long cluster) throws Exception {
        claim.take(new RelayDatabase(pool), cluster);
        try {
            claim.check();
            return "";
        } catch (SQLException e) {
            return e.getMessage();
        }
    }

    private void commit(String statement) throws SQLException {
        new Table(db, name + "_inbox").execute(statement);
        db.commit();
    }

    @Test
    void onlyACopyOfTheDatabaseFreesAnOutbox() throws Exception {
        Outbox own = new Outbox(name + "_outbox");
        own.createTable(pool);
        new Inbox(name, name + "_inbox").createTable(pool);
        String move = "UPDATE {table} SET handled_at = 1 WHERE id LIKE '%@%'"; // as in a copy, or after a restart
        assertEquals(List.of("", "", "", ""), List.of(refusalOf(-1), refusalOf(-2), refusalOf(7), refusalOf(7)));
        OutboxClaim refused = new OutboxClaim(name + "_outbox");
        assertTrue(refusalOf(refused, 8).contains("serves another cluster"));
        assertTrue(refusalOf(-1).contains("serves another cluster"));

        commit(move);
        assertTrue(refusalOf(refused, 8).contains("serves another cluster"));
        assertEquals("", refusalOf(7));
        assertTrue(refusalOf(8).contains("serves another cluster"));

        commit(move);
        own.add(db, OutboxMessage.to(name));
        db.commit();
        commit(refusalOf(8).split("cluster, run: ")[1]);
        assertEquals("", refusalOf(8));
        assertEquals(1, own.status(pool).getRows());

        commit(move);
        commit(refusalOf(9).split("copy, run: |\n")[2]);
        assertEquals("", refusalOf(9));
        assertTrue(refusalOf(8).contains("serves another cluster"));
    }

    @Test
    void copyThatWasEmptyAtTheStartTakesTheProgramsOwnRows() throws Exception {
        Outbox own = new Outbox(name + "_outbox");
        own.createTable(pool);
        new Inbox(name, name + "_inbox").createTable(pool);
        assertEquals("", refusalOf(7));
        commit("UPDATE {table} SET handled_at = 1 WHERE id LIKE '%@7'");
        OutboxClaim started = new OutboxClaim(name + "_outbox");
        assertTrue(started.exists(new RelayDatabase(pool)));
        own.add(db, OutboxMessage.to(name));
        db.commit();
        assertEquals("", refusalOf(started, 8));
    }

    @Test
    void tableThatIsBeingRestoredGetsNoClaim() throws Exception {
        assumeTrue(pool.getJdbcUrl().contains("postgresql"));
        new Outbox(name + "_outbox").createTable(pool);
        commit("CREATE TABLE {table} (consumer TEXT, id TEXT, handled_at BIGINT)");
        assertEquals("42P10", assertThrows(SQLException.class, () -> refusalOf(7)).getSQLState());
        commit("ALTER TABLE {table} ADD PRIMARY KEY (consumer, id)");
        assertEquals("", refusalOf(7));
    }

    /** The owner's commit may be waiting for a standby. */
    @Test
    void renewalThatHasBegunKeepsTheClaim() throws Exception {
        assumeTrue(pool.getJdbcUrl().contains("postgresql"));
        new Outbox(name + "_outbox").createTable(pool);
        new Inbox(name, name + "_inbox").createTable(pool);
        assertEquals("", refusalOf(7));
        commit("UPDATE {table} SET handled_at = 1 WHERE id LIKE '%@7'");
        Table table = new Table(db, name + "_inbox");
        table.execute("UPDATE {table} SET handled_at = 2 WHERE id LIKE '%@7'");
        FutureTask<String> other = new FutureTask<>(() -> refusalOf(8));
        new Thread(other).start();
        String waiting = "SELECT count(*) FROM pg_locks WHERE pg_backend_pid() = ANY (pg_blocking_pids(pid))";
        while (table.number(waiting) == 0 && !other.isDone()) {
            table.execute("SELECT pg_sleep(0.05)");
        }
        db.commit();
        assertTrue(other.get().contains("serves another cluster"));
    }

    /** The inbox sees a message only after Qpid has decoded it, which keeps just the last section of a body. */
    @Test
    void bodiesHaveTheHashesOfAllLanguages() throws IOException {
        for (JsonObject example : examples("body-hashes.json")) {
            JsonArray messages = example.has("beyondJms") ? new JsonArray() : example.getAsJsonArray("messages");
            for (JsonElement sections : messages) {
                var message = org.apache.qpid.proton.message.Message.Factory.create();
                byte[] sent = HexFormat.of().parseHex(sections.getAsString());
                message.decode(sent, 0, sent.length);
                byte[] again = new byte[1000];
                int length = message.encode(again, 0, again.length);
                assertEquals(text(example, "hash"), BodyHash.of(ByteBuffer.wrap(again, 0, length)), "" + example);
            }
        }
    }

    /** Another language's worker handles each example's message, and sends it on. It returns from a retry queue. */
    @Test
    void returningMessageIsNewOnlyWithANewId() throws Exception {
        for (JsonObject example : examples("identity.json")) {
            JsonObject place = example.getAsJsonObject("place");
            JsonObject onward = example.getAsJsonObject("want");
            Identity message = new Identity();
            message.id = text(example, "id");
            message.address = text(place, "address");
            message.first = text(place, "first");
            message.here = text(place, "here");
            message.position = place.get("position").getAsLong();
            Callable<Boolean> claim = () -> new InboxEntry(new Table(db, "oncemq_inbox"), name, message).claim();
            assertTrue(claim.call());
            assertFalse(claim.call());

            message.id = Identity.either(text(onward, "id"), "from an outbox");
            message.notes = text(onward, "notes");
            message.address = "retry";
            message.first = "retry";
            message.expired = true;
            if (!message.id.startsWith(text(example, "id"))) {
                assertTrue(claim.call(), text(example, "name"));
            } else if (place.has("address") && !place.has("notes")) { // otherwise the suffix does not name this place
                assertThrows(MessageFormatRuntimeException.class, claim::call, text(example, "name"));
            }
            db.rollback();
        }
    }

    @Test
    void workThatCatchesAnErrorIsCommittedOrFails() throws Exception {
        Message message = deliver();
        DatabaseRetry.Work<RuntimeException> careless = own -> {
            inbox.record(own, message);
            assertThrows(SQLException.class, () -> own.createStatement().execute("SELECT * FROM missing"));
        };
        if (pool.getJdbcUrl().contains("postgresql")) {
            SQLException failure = assertThrows(SQLException.class, () -> DatabaseRetry.run(pool, careless));
            assertEquals("25P02", failure.getSQLState());
        } else {
            DatabaseRetry.run(pool, careless);
            assertFalse(inbox.record(db, message));
        }
    }

    @Test
    void mistakesGetAdvice() throws Exception {
        Message message = deliver();
        says("_AMQ_DUPL_ID", assertThrows(JMSRuntimeException.class, () -> inbox.record(db, jms.createMessage())));
        SQLException missing = assertThrows(SQLException.class, () -> new Inbox(name, "missing").record(db, message));
        says("createTable", missing);
        assertTrue(DatabaseRetry.isTransient(missing));
        db.rollback();
        OutboxMessage order = OutboxMessage.to(name);
        says("createTable", assertThrows(SQLException.class, () -> new Outbox("missing").add(db, order)));
        db.rollback();
        OutboxMessage late = OutboxMessage.to(name).timeToLive(Duration.ofHours(1)).deliveryDelay(Duration.ofDays(1));
        says("before it is due", assertThrows(IllegalArgumentException.class, () -> outbox.add(db, late)));
        db.setAutoCommit(true);
        says("auto-commit", assertThrows(IllegalStateException.class, () -> inbox.record(db, message)));
        says("auto-commit", assertThrows(IllegalStateException.class, () -> outbox.add(db, order)));
        says("lower-case", assertThrows(IllegalArgumentException.class, () -> new Outbox("my outbox")));
    }

    @Test
    void interruptEndsTheRetry() {
        AtomicInteger attempts = new AtomicInteger();
        assertThrows(SQLException.class, () -> DatabaseRetry.run(() -> {
            if (attempts.incrementAndGet() == 3) {
                Thread.currentThread().interrupt();
            }
            throw new SQLException("the pool has no connection");
        }));
        assertTrue(Thread.interrupted());
        assertEquals(3, attempts.get());
    }

    @Test
    void badValueIsNoOutage() throws SQLException {
        try (var select = db.prepareStatement("SELECT 3000000000"); var row = select.executeQuery()) {
            row.next();
            assertFalse(DatabaseRetry.isTransient(assertThrows(SQLException.class, () -> row.getInt(1))));
        }
        assertFalse(DatabaseRetry.isTransient(new SQLException("Unknown column 'NaN' in 'VALUES'", "42S22", 1054)));
    }

    @Test
    void readOnlySessionIsAnOutage() throws SQLException {
        Message message = deliver();
        Table table = new Table(db, "oncemq_inbox");
        table.execute(table.isPostgres() ? "SET TRANSACTION READ ONLY" : "SET SESSION TRANSACTION READ ONLY");
        assertTrue(DatabaseRetry.isTransient(assertThrows(SQLException.class, () -> inbox.record(db, message))));
    }

    @Test
    void messageIsKnownUntilItIsCleanedEvenIfItIsSentOn() throws SQLException {
        Message message = deliver();
        assertTrue(inbox.record(db, message));
        db.commit();
        jms.createProducer().send(jms.createQueue("audit"), message); // changes its ID and its destination
        assertEquals(0, inbox.clean(pool, Instant.now().minus(Duration.ofDays(1))));
        assertFalse(inbox.record(db, message));
        db.commit();
        assertEquals(1, inbox.clean(pool, Instant.now().plus(Duration.ofDays(1))));
        assertTrue(inbox.record(db, message));
    }

    @Test
    void committedMessagesArriveAsTheyWereBuilt() throws Exception {
        JMSConsumer consumer = jms.createSharedDurableConsumer(jms.createTopic(name), name);
        OutboxMessage message = OutboxMessage.to("topic://" + name).group("g");
        outbox.add(db, message.text("rolled back"));
        db.rollback();
        outbox.add(db, message.bytes(new byte[1 << 20]));
        outbox.add(db, message.map(Map.of("n", 7)));
        outbox.add(db, message.text("größe").type("order").priority(3).property("n", 7L).duplicateId("d")
                .correlationId("ID:AMQP_ULONG:7").replyTo("answers")
                .timeToLive(Duration.ofHours(1)).deliveryDelay(Duration.ofMillis(1)));
        commitAndRelay();
        assertArrayEquals(new byte[1 << 20], consumer.receive(PATIENCE_MILLIS).getBody(byte[].class));
        assertEquals(7, ((MapMessage) consumer.receive(PATIENCE_MILLIS)).getInt("n"));
        Message last = consumer.receive(PATIENCE_MILLIS);
        assertEquals(List.of("größe", "order", 3, 7L, "d", "g", "ID:AMQP_ULONG:7", jms.createQueue("answers")),
                List.of(last.getBody(String.class), last.getJMSType(), last.getJMSPriority(),
                        last.getObjectProperty("n"), last.getStringProperty("_AMQ_DUPL_ID"),
                        last.getStringProperty("JMSXGroupID"), last.getJMSCorrelationID(), last.getJMSReplyTo()));
        assertNotEquals(0, last.getJMSExpiration());
    }

    @Test
    void delayThatHasPassedMeansNow() throws Exception {
        outbox.add(db, OutboxMessage.to(name).text("due").deliveryDelay(Duration.ofMillis(-5)));
        commitAndRelay();
        assertEquals("due", receive(name).getBody(String.class));
    }

    @Test
    void oneTransactionMayHaveMoreAddressesThanASessionHasLinks() throws SQLException {
        for (int i = 0; i < 600; i++) {
            outbox.add(db, OutboxMessage.to(name + "." + i).group("g"));
        }
        Table table = new Table(db, "oncemq_outbox");
        if (table.isPostgres()) {
            assertTrue(table.number("SELECT count(*) FROM pg_locks WHERE pid = pg_backend_pid()") > 600);
        }
        commitAndRelay();
        receive(name + ".599");
    }

    @Test
    void manyMessagesTakeFewStatementsAndKeepTheirOrder() throws Exception {
        AtomicInteger statements = new AtomicInteger();
        Connection counted = (Connection) Proxy.newProxyInstance(getClass().getClassLoader(),
                new Class<?>[] {Connection.class}, (proxy, method, arguments) -> {
                    statements.addAndGet(method.getName().equals("prepareStatement") ? 1 : 0);
                    return method.invoke(db, arguments);
                });
        String padding = "x".repeat(6000); // so that the size of a statement ends it too
        List<OutboxMessage> messages = IntStream.range(0, 2001)
                .mapToObj(i -> OutboxMessage.to(name).group("g" + i).text(i + (i < 1000 ? "" : padding)))
                .collect(Collectors.toList());
        List<String> ids = outbox.addAll(counted, messages);
        assertTrue(statements.get() <= 15, statements + " statements");
        Table table = new Table(db, "oncemq_outbox");
        if (table.isPostgres()) {
            assertTrue(table.number("SELECT count(*) FROM pg_locks WHERE pid = pg_backend_pid()") > 2000);
        }
        List<byte[]> rows = table.query("SELECT message FROM {table} ORDER BY seq DESC LIMIT 2001", r -> r.getBytes(1));
        for (int i = 0; i < ids.size(); i++) {
            assertTrue(new String(rows.get(2000 - i), StandardCharsets.ISO_8859_1).contains(ids.get(i)), "row " + i);
        }
        db.rollback();
    }

    @Test
    void relayReplacesAConnectionThatCannotFailOver() throws SQLException {
        OncemqNode node = CLUSTER.leader();
        relay = outbox.startRelay(pool, new OncemqConnectionFactory("amqp://" + node.address()));
        outbox.add(db, OutboxMessage.to(name));
        db.commit();
        receive(name);
        node.kill();
        outbox.add(db, OutboxMessage.to(name + ".later"));
        db.commit();
        node.start();
        receive(name + ".later");
    }

    @Test
    void relayStartsAndStopsWhileTheBrokerIsDown() throws SQLException {
        CLUSTER.nodes().forEach(OncemqNode::kill);
        outbox.add(db, OutboxMessage.to(name));
        commitAndRelay();
        relay.close();
        assertTrue(Thread.getAllStackTraces().keySet().stream().noneMatch(each -> each.getName().contains("relay")));
        commitAndRelay();
        CLUSTER.nodes().forEach(OncemqNode::start);
        receive(name);
    }
}
