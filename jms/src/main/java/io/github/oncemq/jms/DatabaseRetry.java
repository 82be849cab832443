package io.github.oncemq.jms;

import java.sql.Connection;
import java.sql.DatabaseMetaData;
import java.sql.SQLException;
import java.sql.SQLNonTransientConnectionException;
import java.sql.SQLNonTransientException;
import java.sql.SQLWarning;
import java.util.Collections;
import java.util.IdentityHashMap;
import java.util.List;
import java.util.Set;
import java.util.concurrent.ThreadLocalRandom;
import java.util.regex.Pattern;
import javax.sql.DataSource;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * Repeats a database transaction that fails through no fault of the message. Every JMS rollback counts towards the
 * redelivery limit, so without this an outage of the database would turn good messages into dead letters.
 */
public final class DatabaseRetry {
    /** A whole database transaction, from taking a connection to the commit or rollback. */
    @FunctionalInterface
    public interface Transaction<E extends Exception> {
        /** Runs the transaction once. */
        void run() throws E;
    }

    /** The statements of a transaction. */
    @FunctionalInterface
    public interface Work<E extends Exception> {
        /** Runs them once, and neither commits nor closes the connection. */
        void run(Connection connection) throws SQLException, E;
    }

    private static final Logger LOG = LoggerFactory.getLogger(DatabaseRetry.class);
    private static final int PING_SECONDS = 30;
    private static final long FIRST_PAUSE_MILLIS = 10;
    private static final long MAX_PAUSE_MILLIS = 1000;

    /** SQLSTATEs, and classes of them. All our languages agree on these; see testdata/sql-errors.json. */
    private static final List<String> TRANSIENT_STATES = List.of(
            "08", "28", // connection, login
            "25006", "25P03", "25P04", // read-only; time-outs of the transaction
            "26000", "42P05", // behind a pooler, a prepared statement is missing or belongs to another client
            "3D", "3F", "42P01", "42703", "42S02", "42S22", // missing database, schema, table or column
            "40000", "40001", "40003", "40P01", // serialization failure, deadlock
            "42501", // permission
            "53", "55", "HY001", // disk, memory, connections, locks
            "57", "58", "70100", "72", // shutdown, cancelled statement, I/O, snapshot too old
            "XX001", "XX002"); // corruption

    /** The errors for which MySQL and MariaDB have only a general SQLSTATE. */
    private static final Set<Integer> TRANSIENT_NUMBERS = Set.of(
            1020, 1205, 1206, 1412, 1615, // changed row, lock time-out, full lock table, changed table
            3, 1021, 1024, 1026, 1030, 1114, 1180, 1598, 1712, 1932, // disk and storage engine
            1041, 1135, 1203, 1226, 1461, 1637, // resources
            1044, 1049, 1142, 1143, 1227, 1370, // permission, missing database
            3024, 3100, 3101, 3572, 4031); // statement time-out, group replication, NOWAIT, idle connection

    private static final Set<Integer> READ_ONLY_NUMBERS = Set.of(1036, 1290, 1836);

    /** It has the state of a lost connection, but the same statement always fails. */
    private static final int PACKET_TOO_LARGE = 1153;

    /** MariaDB's driver writes such a value into the statement, where the server takes it for a missing column. */
    private static final Pattern NOT_A_NUMBER = Pattern.compile("'(NaN|Infinity)'");

    private DatabaseRetry() {}

    /**
     * Runs a transaction until it succeeds, or fails with an error that is not {@linkplain #isTransient transient}. It
     * logs each other failure, and pauses for up to 10 ms at first and up to 1 s later. It passes on a
     * {@link RetryLater} or {@link Reject}, whatever its cause.
     *
     * <p>Call it outside any database transaction. A commit whose answer was lost is repeated too, so the transaction
     * must recognize its own work, as by an {@link Inbox}.
     *
     * @throws E the last error. It is transient only if the thread was interrupted, and that status stays set.
     */
    public static <E extends Exception> void run(Transaction<E> transaction) throws E {
        for (long limit = FIRST_PAUSE_MILLIS; true; limit = Math.min(2 * limit, MAX_PAUSE_MILLIS)) {
            try {
                transaction.run();
                return;
            } catch (Exception e) {
                if (!awaitRetry(e, limit)) {
                    throw e;
                }
            }
        }
    }

    /**
     * Like {@link #run(Transaction)}, but also takes a connection, commits, and rolls back after any exception. It
     * waits out every failure to connect, and drops a connection that leads to a read-only server, as after a failover.
     */
    public static <E extends Exception> void run(DataSource database, Work<E> work) throws SQLException, E {
        for (long limit = FIRST_PAUSE_MILLIS; true; limit = Math.min(2 * limit, MAX_PAUSE_MILLIS)) {
            try (Connection connection = connect(database)) {
                Table.commit(connection, inside -> {
                    work.run(inside);
                    commitOnPostgres(inside);
                });
                return;
            } catch (Exception e) {
                if (!awaitRetry(e, limit)) {
                    throw e;
                }
            }
        }
    }

    /**
     * After an error that the work has caught, PostgreSQL would answer a bare commit with a silent rollback. The query
     * fails instead, and shares the commit's round trip.
     */
    private static void commitOnPostgres(Connection connection) throws SQLException {
        if (isProduct(connection, "PostgreSQL")) {
            try (var statement = connection.prepareStatement("SELECT " + Durability.WAIT_FOR_DISK + "; COMMIT")) {
                statement.execute();
                checkWarnings(connection, statement.getWarnings());
            }
        }
    }

    /**
     * Checks a connection that has just committed. A commit that waits for a synchronous standby can report success,
     * although a failover may undo it. PostgreSQL does that with a warning if the commit is cancelled. MySQL does it
     * when it shuts down, and then answers no ping. {@link #run(DataSource, Work)} makes this check by itself.
     *
     * @throws SQLException in those cases, after clearing the warnings. It is {@linkplain #isTransient transient}.
     */
    public static void checkCommit(Connection connection) throws SQLException {
        checkWarnings(connection, connection.getWarnings());
        if (isProduct(connection, "MySQL") && !connection.isValid(PING_SECONDS)) {
            throw new SQLException(
                    "the connection was lost right after the commit, so a failover may undo it", "08007");
        }
    }

    private static void checkWarnings(Connection connection, SQLWarning first) throws SQLException {
        for (SQLWarning warning = first; warning != null; warning = warning.getNextWarning()) {
            if (isCancelledWait(warning)) {
                connection.clearWarnings();
                throw new SQLException(
                        "the wait for the standby was cancelled, so a failover may undo the commit", "40003", warning);
            }
        }
    }

    private static boolean isProduct(Connection connection, String name) throws SQLException {
        DatabaseMetaData server = connection.getMetaData();
        return server != null && name.equals(server.getDatabaseProductName());
    }

    /** That warning has no SQLSTATE of its own, and its text is translated. PostgreSQL's driver shows its source. */
    private static boolean isCancelledWait(SQLWarning warning) {
        try {
            Object fields = warning.getClass().getMethod("getServerErrorMessage").invoke(warning);
            return "SyncRepWaitForLSN".equals(fields.getClass().getMethod("getRoutine").invoke(fields));
        } catch (ReflectiveOperationException e) { // another driver
            return String.valueOf(warning.getMessage()).contains("canceling wait for synchronous replication");
        }
    }

    private static Connection connect(DataSource database) throws SQLException {
        try {
            return database.getConnection();
        } catch (SQLException | RuntimeException e) { // no message is to blame
            throw new SQLException("cannot connect: " + e, "08001", e);
        }
    }

    private static boolean awaitRetry(Exception error, long limitMillis) {
        if (!isTransient(error) || Failures.choiceIn(error) != null) {
            return false;
        }
        LOG.warn("Trying the database again after {}", String.valueOf(sqlCause(error)));
        try {
            // The jitter separates the parties to a deadlock.
            Thread.sleep(ThreadLocalRandom.current().nextLong(limitMillis / 2, limitMillis));
            return true;
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
            return false;
        }
    }

    /**
     * Reports whether an error is caused by an SQLException that is no message's fault: a conflict, a time-out, a lost
     * connection, a read-only or full database, or a missing permission, table or column. That includes an SQLException
     * without an SQLSTATE, because connection pools report their errors so, unless its class says otherwise.
     */
    public static boolean isTransient(Throwable error) {
        SQLException cause = sqlCause(error);
        if (cause == null || cause.getErrorCode() == PACKET_TOO_LARGE) {
            return false;
        }
        String state = cause.getSQLState();
        if ("S1009".equals(state)) { // MySQL's driver refuses a write itself, with its state for any wrong argument
            return String.valueOf(cause.getMessage()).contains("Connection is read-only");
        }
        if (state == null) {
            return cause instanceof SQLNonTransientConnectionException || !(cause instanceof SQLNonTransientException);
        }
        if ("42S22".equals(state) && NOT_A_NUMBER.matcher(String.valueOf(cause.getMessage())).find()) {
            return false;
        }
        return isReadOnly(cause) || TRANSIENT_NUMBERS.contains(cause.getErrorCode())
                || TRANSIENT_STATES.stream().anyMatch(state::startsWith);
    }

    /**
     * Reports whether an error says that the database is read-only. After a failover, a pooled connection can still
     * lead to the old server. Abort it then, so that the pool opens a new one.
     */
    public static boolean isReadOnly(Throwable error) {
        SQLException cause = sqlCause(error);
        return cause != null
                && ("25006".equals(cause.getSQLState()) || READ_ONLY_NUMBERS.contains(cause.getErrorCode()));
    }

    /** Returns the first SQLException that has a state, or else the last, or else null. */
    private static SQLException sqlCause(Throwable error) {
        Set<Throwable> seen = Collections.newSetFromMap(new IdentityHashMap<>());
        SQLException found = null;
        for (Throwable cause = error; cause != null && seen.add(cause); cause = cause.getCause()) {
            if (cause instanceof SQLException && (found == null || found.getSQLState() == null)) {
                found = (SQLException) cause;
            }
        }
        return found;
    }
}
