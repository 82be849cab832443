package io.github.oncemq.jms;

import jakarta.jms.JMSException;
import java.sql.Connection;
import java.sql.SQLException;
import java.time.Duration;
import java.util.List;
import java.util.Objects;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import javax.sql.DataSource;
import org.apache.qpid.jms.exceptions.JmsExceptionSupport;

/**
 * Stores messages in the same database transaction as the change that they describe, until a relay sends them. It works
 * with PostgreSQL, MySQL and MariaDB, and shares its table with our other languages. Safe for use by several threads.
 */
public final class Outbox {
    private static final List<String> POSTGRES_TABLE = List.of(
            "CREATE TABLE IF NOT EXISTS {table} (seq BIGINT GENERATED ALWAYS AS IDENTITY PRIMARY KEY, "
                    + "order_key BIGINT NOT NULL, message BYTEA NOT NULL)",
            "ALTER TABLE {table} ADD added_at BIGINT NOT NULL DEFAULT {now}, ADD blocked_address {key} NOT NULL "
                    + "DEFAULT '', ADD blocked_reason {key} NOT NULL DEFAULT '', ADD blocked_group BIGINT",
            "CREATE INDEX {base}_blocked ON {table} (blocked_address, seq)",
            "CREATE INDEX {base}_groups ON {table} (blocked_group, seq) WHERE blocked_group IS NOT NULL");
    private static final String MYSQL_TABLE = "CREATE TABLE IF NOT EXISTS {table} ("
            + "seq BIGINT AUTO_INCREMENT PRIMARY KEY, order_key BIGINT NOT NULL, message LONGBLOB NOT NULL, "
            + "added_at BIGINT NOT NULL DEFAULT {now}, blocked_address {key} NOT NULL DEFAULT '', "
            + "blocked_reason {key} NOT NULL DEFAULT '', blocked_group BIGINT, "
            + "INDEX {base}_blocked (blocked_address, seq), INDEX {base}_groups (blocked_group, seq)) ENGINE=InnoDB";
    /** It gets all its rows at once: transactions that wait for a row whose insert is rolled back would deadlock. */
    private static final String MYSQL_LOCKS = "CREATE TABLE IF NOT EXISTS {table}_locks (slot INT PRIMARY KEY) "
            + "ENGINE=InnoDB WITH RECURSIVE bytes (n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM bytes WHERE n < 255) "
            + "SELECT -1 AS slot UNION ALL SELECT a.n * 256 + b.n FROM bytes AS a, bytes AS b ORDER BY slot";
    /** With its two halves, it reads no blocked row of another group. */
    private static final String LAST_OF_GROUP = "SELECT MAX(seq) FROM (SELECT seq FROM {table} {by address} "
            + "WHERE blocked_address = '' AND order_key = ? AND seq <= ? "
            + "UNION ALL SELECT seq FROM {table} {by group} WHERE blocked_group = ? AND seq <= ?) AS waiting";
    private static final String BLOCKED_OF_GROUP =
            "SELECT MIN(seq) FROM {table} {by group} WHERE blocked_group = ? AND seq <= ?";

    private static final long MAX_PAUSE_MILLIS = 100;
    private static final long ANSWER_SECONDS = 5;

    private final String tableName;
    private final boolean isNamed;
    private final Durability durability = new Durability();
    private final OutboxClaim claim;

    /** Creates an outbox on oncemq_outbox, which PostgreSQL stores as for an {@link Inbox#Inbox(String) inbox}. */
    public Outbox() {
        this(null);
    }

    /**
     * Creates an outbox on another table: up to 50 lower-case letters, digits and _, optionally after a schema. Null
     * selects the default.
     */
    public Outbox(String table) {
        isNamed = table != null;
        tableName = isNamed ? Table.checkName(table) : "oncemq_outbox";
        claim = new OutboxClaim(tableName);
    }

    /** Like {@link Inbox#acceptCrashLoss}. A crash can then undo a transaction whose messages were sent. */
    public Outbox acceptCrashLoss() {
        durability.acceptLoss();
        return this;
    }

    /**
     * Lets that inbox's table note {@linkplain #checkCluster which cluster this outbox serves}, if no inbox has the
     * outbox's name with "inbox" for its final "outbox". Call it before any other use. It returns this outbox.
     */
    public Outbox claimIn(Inbox inbox) {
        claim.fallBackOn(inbox.tableName);
        return this;
    }

    /**
     * Creates the table if it is missing. Otherwise it needs no permission to create tables, and blocks no writer. On
     * MySQL and MariaDB there is a second table, with the suffix _locks and 65,537 rows.
     */
    public void createTable(DataSource database) throws SQLException {
        Table.inTransaction(database, tableName, SilenceLimit.NONE, table -> {
            durability.check(table);
            if (table.isPostgres()) {
                return table.create("", Table.sheltered(table.dialect, isNamed, POSTGRES_TABLE));
            }
            table.create("", List.of(MYSQL_TABLE));
            return table.create("_locks", List.of(MYSQL_LOCKS));
        });
    }

    /**
     * Makes the first check of {@link #createTable} alone, for a program whose migrations create the table.
     *
     * @throws SQLException with the SQLSTATE 55000 if a crash can undo commits; see {@link #acceptCrashLoss}
     */
    public void checkDurable(DataSource database) throws SQLException {
        Table.inTransaction(database, tableName, Table.SLOW_WORK_MILLIS, table -> {
            durability.check(table);
            return null;
        });
    }

    /**
     * Makes a relay's first check alone. A table serves the cluster of its first relay, unless that is a development
     * node. A relay of another cluster sends nothing, logs the cure, and makes {@link #add} throw. In a copy of the
     * database, it takes an empty table over after 3 s. All that needs the inbox's table beside this one.
     *
     * @throws SQLException with the SQLSTATE 55000 if the table serves another cluster
     * @throws JMSException if the database and the broker have not both answered within 5 s
     */
    public void checkCluster(DataSource database, OncemqConnectionFactory broker)
            throws SQLException, JMSException, InterruptedException {
        RelayDatabase limited = new RelayDatabase(database);
        var question = new FutureTask<>(() -> claim.exists(limited) ? RelayConnection.clusterOf(broker) : 0L);
        Thread thread = new Thread(question, "oncemq-outbox-check");
        thread.setDaemon(true); // a driver may ignore an interrupt while it connects
        thread.start();
        try {
            claim.take(limited, question.get(ANSWER_SECONDS, TimeUnit.SECONDS));
            claim.check();
        } catch (ExecutionException | TimeoutException e) {
            if (e.getCause() instanceof SQLException) {
                throw (SQLException) e.getCause();
            }
            throw JmsExceptionSupport.create("the outbox's cluster is not checked: " + e, e);
        } finally {
            question.cancel(true);
        }
    }

    /** Returns the statements that create the table on "postgresql", "mysql" or "mariadb", without semicolons. */
    public List<String> ddl(String database) {
        Dialect dialect = Dialect.of(database);
        List<String> templates = dialect == Dialect.MYSQL ? List.of(MYSQL_TABLE, MYSQL_LOCKS) : POSTGRES_TABLE;
        return dialect.expand(Table.sheltered(dialect, isNamed, templates), tableName);
    }

    /**
     * Arranges for a message to be sent if the connection's transaction commits, and returns its duplicate ID. It needs
     * no broker, and neither changes nor keeps the message. Roll back after any exception.
     *
     * <p>Messages with the same address and group arrive in commit order. This call locks that pair until the
     * transaction ends, so it can block or deadlock. Messages without a group have no guaranteed order.
     *
     * @throws IllegalArgumentException if the message has more than 64 MiB, or on MySQL and MariaDB does not fit into
     *     half of max_allowed_packet
     * @throws IllegalStateException if the connection is in auto-commit mode
     */
    public String add(Connection connection, OutboxMessage message) throws SQLException {
        return addAll(connection, List.of(message)).get(0);
    }

    /**
     * Like {@link #add} for each message in turn, but in a few statements, and returns their duplicate IDs. It locks
     * all their groups first, in an order that is the same for every caller. So transactions that end with this call do
     * not deadlock over groups.
     */
    public List<String> addAll(Connection connection, List<OutboxMessage> messages) throws SQLException {
        Table table = new Table(connection, tableName);
        durability.check(table);
        claim.check();
        NewRows rows = new NewRows(messages);
        rows.store(table);
        return rows.ids();
    }

    /**
     * Starts a thread that sends the table's messages until you close the relay. It returns at once, even if the
     * database or the broker is down. Several relays may run, in any language, and take turns.
     *
     * @param database a pool, from which the relay borrows a connection for each batch, and one for a query each second
     * @param broker the factory for the relay's own connection, which does not use the factory's client ID
     */
    public OutboxRelay startRelay(DataSource database, OncemqConnectionFactory broker) {
        OutboxRelay relay = new OutboxRelay(Objects.requireNonNull(database, "database"), tableName,
                Objects.requireNonNull(broker, "broker"), claim);
        relay.start();
        return relay;
    }

    /**
     * Waits until relays have sent the rows that a group has now, so that a direct send cannot pass them. It returns
     * false if the limit passes first, or as soon as one of them is blocked. It borrows a connection for each look.
     */
    public boolean awaitGroup(DataSource database, String address, String group, Duration limit)
            throws SQLException, InterruptedException {
        long order = NewRows.orderOf(address, group);
        long began = System.nanoTime();
        long last = Long.MAX_VALUE;
        while (true) {
            long upTo = last;
            last = Table.inTransaction(database, tableName, Table.SLOW_WORK_MILLIS,
                    table -> table.number(LAST_OF_GROUP, order, upTo, order, upTo));
            Duration waited = Duration.ofNanos(System.nanoTime() - began);
            if (last == 0 || waited.compareTo(limit) >= 0 || isBlocked(database, order, last)) {
                return last == 0;
            }
            Thread.sleep(Math.min(waited.toMillis() / 2 + 1, MAX_PAUSE_MILLIS));
        }
    }

    private boolean isBlocked(DataSource database, long order, long upTo) throws SQLException {
        return Table.inTransaction(database, tableName, Table.SLOW_WORK_MILLIS,
                table -> table.number(BLOCKED_OF_GROUP, order, upTo)) != 0;
    }

    /** Reports on the table, from any process. It reads every row, so call it at the pace of a metrics scrape. */
    public OutboxStatus status(DataSource database) throws SQLException {
        return Table.inTransaction(database, tableName, Table.SLOW_WORK_MILLIS, OutboxStatus::read);
    }
}
