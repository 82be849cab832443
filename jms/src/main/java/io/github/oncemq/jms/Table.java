package io.github.oncemq.jms;

import java.nio.charset.StandardCharsets;
import java.sql.Connection;
import java.sql.PreparedStatement;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Statement;
import java.util.ArrayList;
import java.util.List;
import java.util.regex.Pattern;
import javax.sql.DataSource;

/** An inbox's or an outbox's table, within one transaction. Its statements are templates for {@link Dialect}. */
final class Table {
    /** A function that uses the database. */
    interface Use<A, R> {
        R apply(A argument) throws SQLException;
    }

    /** The limit of silence for work on very many rows, or behind a busy PgBouncer, whose clients wait up to 120 s. */
    static final int SLOW_WORK_MILLIS = 130_000;

    /** With a stricter level, a statement after the wait for a lock would miss what its holder has committed. */
    private static final String OWN_LEVEL = "SET TRANSACTION ISOLATION LEVEL READ COMMITTED; ";

    /** These names leave space for a suffix within PostgreSQL's 63 bytes. */
    private static final Pattern NAME = Pattern.compile("([a-z_][a-z0-9_]*\\.)?[a-z_][a-z0-9_]{0,49}");

    /**
     * Creates a table, moves it to a schema of its own, and leaves a view in its place. Here and in {@link #exists},
     * pg_type takes a new lock, without which to_regclass could miss what another process has just created.
     */
    private static final String SHELTER = String.join("\n",
            "DO $$ DECLARE home text := quote_ident('oncemq_' || current_schema()); BEGIN",
            "PERFORM pg_advisory_xact_lock(hashtext('oncesql oncemq'));",
            "IF EXISTS (SELECT FROM pg_type WHERE typrelid = to_regclass('{table}')) THEN RETURN; END IF;",
            "IF to_regnamespace(home) IS NULL THEN BEGIN",
            "EXECUTE 'CREATE SCHEMA ' || home;",
            "EXCEPTION WHEN insufficient_privilege THEN RAISE insufficient_privilege USING MESSAGE = "
                    + "'cannot create the schema ' ||",
            "home || ', which keeps {table} out of generated migrations. "
                    + "Create it for this user, or name the table yourself';",
            "END; END IF;",
            "IF to_regclass(home || '.{table}') IS NULL THEN",
            "%s;",
            "EXECUTE 'ALTER TABLE {table} SET SCHEMA ' || home;",
            "END IF;",
            "EXECUTE 'CREATE VIEW {table} AS TABLE ' || home || '.{table}';",
            "END $$");

    final String name;
    final Dialect dialect;
    private final Connection connection;
    private final List<String> undo; // see changeSession
    private boolean lacksLevel; // the first statement brings it, which saves a round trip

    /** Joins the connection's transaction. */
    Table(Connection connection, String name) throws SQLException {
        this(connection, name, List.of());
        lacksLevel = false;
    }

    private Table(Connection connection, String name, List<String> undo) throws SQLException {
        if (connection.getAutoCommit()) {
            throw new IllegalStateException("the connection is in auto-commit mode, so " + name + " would not be "
                    + "committed together with your work: call setAutoCommit(false), or use @Transactional");
        }
        this.connection = connection;
        this.name = name;
        this.undo = undo;
        dialect = Dialect.of(connection.getMetaData().getDatabaseProductName());
        lacksLevel = isPostgres();
    }

    static String checkName(String name) {
        if (!NAME.matcher(name).matches()) {
            throw new IllegalArgumentException("the table's name is \"" + name
                    + "\": want up to 50 lower-case letters, digits and _, optionally after a schema and a dot");
        }
        return name;
    }

    /** Returns templates that keep PostgreSQL's table out of generated migrations, unless it was named. */
    static List<String> sheltered(Dialect dialect, boolean isNamed, List<String> templates) {
        if (isNamed || dialect != Dialect.POSTGRESQL) {
            return templates;
        }
        return List.of(String.format(SHELTER, String.join(";\n", templates)));
    }

    /**
     * Does some work in a transaction of its own, and commits unless that throws. The connection is closed if the
     * server is silent for silenceMillis, as after a failover. A limit that the connection already has applies instead.
     */
    @SuppressWarnings("try") // the limit is only there to be closed
    static <R> R inTransaction(DataSource database, String name, int silenceMillis, Use<Table, R> work)
            throws SQLException {
        try (Connection connection = database.getConnection();
                SilenceLimit limit = new SilenceLimit(connection, silenceMillis)) {
            List<R> result = new ArrayList<>();
            List<String> undo = new ArrayList<>();
            try {
                commit(connection, inside -> result.add(work.apply(new Table(inside, name, undo))));
            } finally {
                restoreSession(connection, undo);
            }
            return result.get(0);
        }
    }

    /** Does some work in a transaction, and commits unless that throws. */
    static <E extends Exception> void commit(Connection connection, DatabaseRetry.Work<E> work) throws SQLException, E {
        boolean autoCommit = connection.getAutoCommit(); // not every pool restores it
        connection.setAutoCommit(false);
        try {
            work.run(connection);
            connection.commit();
            DatabaseRetry.checkCommit(connection);
            connection.setAutoCommit(autoCommit);
        } catch (Exception | Error e) {
            try {
                if (DatabaseRetry.isReadOnly(e)) {
                    connection.abort(Runnable::run); // the rollback fails, and so the pool drops the connection
                }
                connection.rollback();
                connection.setAutoCommit(autoCommit);
            } catch (SQLException undoing) {
                e.addSuppressed(undoing);
            }
            throw e;
        }
    }

    /** Runs a statement that outlasts the transaction, and another after its end. Only for {@link #inTransaction}. */
    void changeSession(String change, String undoing) throws SQLException {
        execute(change);
        undo.add(undoing);
    }

    private static void restoreSession(Connection connection, List<String> undo) throws SQLException {
        for (String sql : undo) {
            try (Statement statement = connection.createStatement()) {
                statement.execute(sql);
            } catch (SQLException e) {
                connection.abort(Runnable::run); // the pool must not lend it out with the setting
            }
        }
    }

    boolean isPostgres() {
        return dialect == Dialect.POSTGRESQL;
    }

    /**
     * Runs the statements unless the table with that suffix exists, and reports whether it did. It asks the catalogue,
     * because DDL with IF NOT EXISTS still needs a permission, and takes a lock that blocks all workers.
     */
    boolean create(String suffix, List<String> templates) throws SQLException {
        if (isPostgres()) { // which refuses the second of two concurrent CREATEs
            execute("SELECT pg_advisory_xact_lock(hashtext('oncesql {table}'))");
        }
        if (exists(suffix)) {
            return false;
        }
        for (String template : templates) {
            execute(template);
        }
        return true;
    }

    private boolean exists(String suffix) throws SQLException {
        if (isPostgres()) {
            return number("SELECT count(*) FROM pg_type WHERE typrelid = to_regclass('{table}" + suffix + "')") > 0;
        }
        String schema = name.contains(".") ? "'" + name.substring(0, name.indexOf('.')) + "'" : "DATABASE()";
        return number("SELECT count(*) FROM information_schema.tables WHERE table_schema = " + schema
                + " AND table_name = '{base}" + suffix + "'") > 0;
    }

    /** Runs a statement, and returns the number of rows that it has changed. */
    int execute(String template, Object... arguments) throws SQLException {
        return run(template, arguments, Statement::getUpdateCount);
    }

    /**
     * Reports whether commits wait for a synchronous standby or a semi-synchronous replica. MySQL's wait only if they
     * add to the binary log, which an undone write does not.
     */
    boolean hasStandby() throws SQLException {
        String question = isPostgres() ? "SELECT 1 WHERE current_setting('synchronous_standby_names') <> ''"
                : "SHOW GLOBAL VARIABLES WHERE Value = 'ON' " // a plug-in may define the variable
                        + "AND Variable_name IN ('rpl_semi_sync_master_enabled', 'rpl_semi_sync_source_enabled')";
        return !query(question, row -> true).isEmpty();
    }

    /** Changes nothing. PostgreSQL's commit waits for its standby only after a write, even an undone one. */
    void writeAndUndo(String template, Object... arguments) throws SQLException {
        execute("SAVEPOINT oncemq_write; " + template + "; ROLLBACK TO oncemq_write; RELEASE oncemq_write", arguments);
    }

    <R> List<R> query(String template, Use<ResultSet, R> reader, Object... arguments) throws SQLException {
        return run(template, arguments, statement -> {
            List<R> all = new ArrayList<>();
            try (ResultSet rows = statement.getResultSet()) {
                while (rows.next()) {
                    all.add(reader.apply(rows));
                }
            }
            return all;
        });
    }

    /** Returns the first value that a query finds, or 0 if it finds none. */
    long number(String template, Object... arguments) throws SQLException {
        List<Long> found = query(template, row -> row.getLong(1), arguments);
        return found.isEmpty() ? 0 : found.get(0);
    }

    private <R> R run(String template, Object[] arguments, Use<Statement, R> result) throws SQLException {
        boolean setsLevel = lacksLevel;
        lacksLevel = false;
        return prepare(setsLevel ? OWN_LEVEL + template : template, statement -> {
            bind(statement, arguments);
            statement.execute();
            if (setsLevel) {
                statement.getMoreResults();
            }
            return result.apply(statement);
        });
    }

    <R> R prepare(String template, Use<PreparedStatement, R> use) throws SQLException {
        try (PreparedStatement statement = connection.prepareStatement(dialect.expand(template, name))) {
            return use.apply(statement);
        } catch (SQLException e) {
            throw explain(e);
        }
    }

    private void bind(PreparedStatement statement, Object... arguments) throws SQLException {
        for (int i = 0; i < arguments.length; i++) {
            if (arguments[i] instanceof String && !isPostgres()) { // the connection's character set must not matter
                statement.setBytes(i + 1, ((String) arguments[i]).getBytes(StandardCharsets.UTF_8));
            } else {
                statement.setObject(i + 1, arguments[i]);
            }
        }
    }

    private SQLException explain(SQLException e) {
        String state = String.valueOf(e.getSQLState());
        String advice;
        if (state.equals("42P01") || state.equals("42S02")) {
            advice = " is missing: call createTable at start-up, run the statements of ddl in a migration, "
                    + "or give the Spring Boot starter oncemq.jdbc.initialize-schema=always: ";
        } else if (state.equals("42703") || state.equals("42S22")) {
            advice = " lacks a column: if v0.5.0 has created it, upgrade it with today's Go or Python library: ";
        } else {
            return e;
        }
        return new SQLException("the table " + name + advice + e.getMessage(), state, e.getErrorCode(), e);
    }
}
