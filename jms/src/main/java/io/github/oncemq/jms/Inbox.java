package io.github.oncemq.jms;

import jakarta.jms.JMSException;
import jakarta.jms.JMSRuntimeException;
import jakarta.jms.Message;
import jakarta.jms.MessageFormatRuntimeException;
import java.sql.Connection;
import java.sql.SQLException;
import java.time.Instant;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.function.Consumer;
import javax.sql.DataSource;

/**
 * Stores each message's ID in the same database transaction as the message's work, and so detects a repeat. It works
 * with PostgreSQL, MySQL and MariaDB, and shares its table with our other languages. Safe for use by several threads.
 *
 * <p>With {@link OncemqConnectionFactory}, two messages are the same if they have the same ID, were sent to the same
 * address, and were first stored in the same queue or subscription. With any other factory, only IDs are compared. The
 * ID is the string property {@code _AMQ_DUPL_ID}, or else the message ID.
 */
public final class Inbox {
    private static final String CREATE = "CREATE TABLE IF NOT EXISTS {table} (consumer {key} NOT NULL, "
            + "id {key} NOT NULL, handled_at BIGINT NOT NULL, PRIMARY KEY (consumer, id)";
    private static final String INDEX = "CREATE INDEX IF NOT EXISTS {index}_age ON {table} (consumer, handled_at)";
    private static final Map<Dialect, List<String>> DDL = Map.of(
            Dialect.POSTGRESQL, List.of(CREATE + ")", INDEX),
            Dialect.MYSQL, List.of(CREATE + ", INDEX {index}_age (consumer, handled_at)) ENGINE=InnoDB"));
    /** MySQL's form has the same result, but our other libraries print this one. */
    private static final List<String> MARIADB_DDL = List.of(CREATE + ") ENGINE=InnoDB", INDEX);

    private static final String OLD = " FROM {table} WHERE consumer = ? AND handled_at < ? "
            + "ORDER BY handled_at LIMIT 1000";
    private static final Map<Dialect, String> DELETE_OLD = Map.of(
            Dialect.POSTGRESQL, "DELETE FROM {table} WHERE (consumer, id) IN (SELECT consumer, id" + OLD + ")",
            Dialect.MYSQL, "DELETE" + OLD);

    final String tableName;
    private final String consumer;
    private final boolean isNamed;
    private final Durability durability = new Durability();

    /**
     * Creates an inbox on oncemq_inbox. The consumer is a namespace for IDs. All workers of a queue or subscription
     * must use the same one.
     *
     * <p>On PostgreSQL, oncemq_inbox is created as a view of a table in a schema of its own, such as oncemq_public.
     * Generated migrations leave both alone.
     */
    public Inbox(String consumer) {
        this(consumer, null);
    }

    /**
     * Creates an inbox on another table: up to 50 lower-case letters, digits and _, optionally after a schema. Null
     * selects the default.
     */
    public Inbox(String consumer, String table) {
        this.consumer = Objects.requireNonNull(consumer, "consumer");
        isNamed = table != null;
        tableName = isNamed ? Table.checkName(table) : "oncemq_inbox";
    }

    /**
     * Allows a MySQL or MariaDB server that confirms commits before they are on its disk, and returns this inbox. A
     * crash can then lose the work of consumed messages. Otherwise createTable and record throw on such a server.
     */
    public Inbox acceptCrashLoss() {
        durability.acceptLoss();
        return this;
    }

    /** Creates the table if it is missing. Otherwise it needs no permission to create tables, and blocks no worker. */
    public void createTable(DataSource database) throws SQLException {
        Table.inTransaction(database, tableName, SilenceLimit.NONE, table -> {
            durability.check(table);
            return table.create("", Table.sheltered(table.dialect, isNamed, DDL.get(table.dialect)));
        });
    }

    /** Returns the statements that create the table on "postgresql", "mysql" or "mariadb", without semicolons. */
    public List<String> ddl(String database) {
        Dialect dialect = Dialect.of(database);
        List<String> templates = database.equalsIgnoreCase("mariadb") ? MARIADB_DDL : DDL.get(dialect);
        return dialect.expand(Table.sheltered(dialect, isNamed, templates), tableName);
    }

    /**
     * Stores a received message's ID in the connection's transaction, and reports whether the message is new. Do its
     * work only then, in the same transaction, and acknowledge it after the commit. Roll back after any exception. If
     * another open transaction has recorded the same ID, this call waits for it.
     *
     * <p>Commit for a repeat too. That waits until a synchronous standby has the earlier work.
     *
     * @throws MessageFormatRuntimeException if the message has no ID, or the inbox cannot tell whether it is a repeat,
     *     as with a handled ID and another body. Let such a message fail. With our factory, it then becomes a
     *     dead letter at once, with that text.
     * @throws IllegalStateException if the connection is in auto-commit mode
     */
    public boolean record(Connection connection, Message message) throws SQLException {
        Identity identity = identify(message);
        try {
            return claim(connection, identity);
        } catch (MessageFormatRuntimeException refusal) {
            if (identity.hasPlace()) { // a program with another client may lack Qpid's classes
                Failures.report(message, refusal);
            }
            throw refusal;
        }
    }

    private boolean claim(Connection connection, Identity identity) throws SQLException {
        if (identity.id.isEmpty()) {
            throw InboxEntry.refusalWith("the message has no ID of its own by which to detect a repeat: "
                    + "its sender must set a message ID, or the string property " + Identity.DUPLICATE_ID);
        }
        Table table = new Table(connection, tableName);
        durability.check(table);
        return new InboxEntry(table, consumer, identity).claim();
    }

    /**
     * Returns a function that derives the IDs of the messages that the work for a received message sends. If the
     * database is restored and the work is done again, equal messages then count as repeats. A message keeps a
     * duplicate ID of its own. It gets a random one unless the received message came through our factory. The
     * function also names the received message as the cause, which {@code oncemq trace} follows.
     *
     * <p>Get a new function for each transaction in which {@link #record} has returned true. Pass it each complete
     * message that you then add to an outbox in that transaction. It is not safe for use by several threads.
     */
    public Consumer<OutboxMessage> derivedIds(Message received) {
        Identity identity = identify(received);
        return identity.hasPlace() ? new DerivedIds(tableName, consumer, identity) : message -> { };
    }

    private static Identity identify(Message message) {
        try {
            return Identity.of(message);
        } catch (JMSException e) {
            throw new JMSRuntimeException("reading the message's ID: " + e.getMessage(), e.getErrorCode(), e);
        }
    }

    /**
     * Deletes the consumer's IDs that were handled before that time, 1,000 in each transaction, and returns their
     * number. A message with a deleted ID would be handled again, so the time must precede every waiting message, every
     * dead letter that you might retry, and all history that you might replay.
     */
    public long clean(DataSource database, Instant before) throws SQLException {
        long forgotten = deleteOld(database, InboxEntry.key(consumer), before);
        deleteOld(database, InboxEntry.placesOf(consumer), before); // last, because an ID without places looks old
        return forgotten;
    }

    private long deleteOld(DataSource database, String owner, Instant before) throws SQLException {
        long total = 0;
        int deleted;
        do {
            deleted = Table.inTransaction(database, tableName, Table.SLOW_WORK_MILLIS,
                    table -> table.execute(DELETE_OLD.get(table.dialect), owner, before.toEpochMilli()));
            total += deleted;
        } while (deleted > 0);
        return total;
    }
}
