package io.github.oncemq.spring;

import io.github.oncemq.jms.Inbox;
import io.github.oncemq.jms.Outbox;
import java.sql.Connection;
import java.sql.SQLException;
import java.time.Duration;
import java.util.Optional;
import java.util.Set;
import java.util.regex.Pattern;
import javax.sql.DataSource;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import org.springframework.boot.context.properties.bind.Bindable;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.core.env.Environment;
import org.springframework.dao.DataAccessException;
import org.springframework.jdbc.core.JdbcTemplate;

/** Creates the tables of the inbox and the outbox. An application that needs neither must start without them. */
final class Tables {
    static final String CRASH_LOSS = "crash-loss";
    /** The SQLSTATEs of a missing table. */
    static final Set<String> MISSING = Set.of("42P01", "42S02");

    private static final Logger LOG = LoggerFactory.getLogger(Tables.class);
    private static final String NO_PRIVILEGE = "42501";
    /** The SQLSTATEs that last until someone acts: a missing right, a missing schema, and a setting of the server. */
    private static final Pattern REFUSAL = Pattern.compile("42...|3F000|55000");
    private static final Duration PAUSE_AFTER_REFUSAL = Duration.ofMinutes(1);

    /** The application's only one, so that the database's durability is checked once. */
    final Outbox outbox;

    private final DataSource database;
    private final OncemqProperties properties;
    private final boolean acceptsCrashLoss;
    private boolean isSettled;
    private boolean wasRefused;
    private boolean hasLooked;
    private String unsupported; // null unless a look has found such a database
    private long nextAttempt = System.nanoTime();

    Tables(DataSource database, OncemqProperties properties, Environment environment) {
        this.database = database;
        this.properties = properties;
        isSettled = properties.jdbc().initializeSchema() == OncemqProperties.SchemaMode.NEVER;
        Set<String> accepted = Binder.get(environment).bind("oncemq.accept", Bindable.setOf(String.class))
                .orElse(Set.of());
        acceptsCrashLoss = accepted.stream().anyMatch(name -> name.split(":")[0].equals(CRASH_LOSS));
        outbox = outboxIn(properties.outbox().table());
    }

    Inbox inbox(String name) {
        return inboxIn(properties.inbox().table(), name);
    }

    private Inbox inboxIn(String table, String name) {
        Inbox inbox = new Inbox(name, table);
        return acceptsCrashLoss ? inbox.acceptCrashLoss() : inbox;
    }

    private Outbox outboxIn(String table) {
        return acceptsCrashLoss ? new Outbox(table).acceptCrashLoss() : new Outbox(table);
    }

    /** Returns the database's product name if it cannot have the tables. It joins the thread's transaction. */
    Optional<String> unsupportedDatabase() {
        String product = new JdbcTemplate(database)
                .execute((Connection connection) -> connection.getMetaData().getDatabaseProductName());
        return Optional.of(product).filter(name -> !name.matches("(?i)postgresql|mysql|mariadb"));
    }

    /** Like {@link #unsupportedDatabase}, but empty if it cannot connect. It tries once, unless the URL tells. */
    synchronized Optional<String> visiblyUnsupportedDatabase() {
        if (!hasLooked && !DatabaseWiring.hasKnownDriver(database)) {
            try {
                unsupported = unsupportedDatabase().orElse(null);
            } catch (DataAccessException e) {
                LOG.debug("The kind of the database is unknown", e);
            }
        }
        hasLooked = true;
        return Optional.ofNullable(unsupported);
    }

    /** Creates the missing tables, and reports whether this call has succeeded in it. It only logs a failure. */
    synchronized boolean create() {
        if (isSettled || System.nanoTime() - nextAttempt < 0) {
            return false;
        }
        try {
            if (unsupportedDatabase().isEmpty()) {
                create(properties.outbox().table(), "oncemq_outbox", table -> outboxIn(table).createTable(database));
                create(properties.inbox().table(), "oncemq_inbox", table -> inboxIn(table, "").createTable(database));
            }
            isSettled = true;
        } catch (SQLException | RuntimeException e) {
            noteFailure(e);
        }
        return isSettled;
    }

    /** On PostgreSQL, a table without a name needs a schema of its own, which not every user may create. */
    private static void create(String table, String defaultName, Creation creation) throws SQLException {
        try {
            creation.create(table);
        } catch (SQLException e) {
            if (table != null || !NO_PRIVILEGE.equals(e.getSQLState())) {
                throw e;
            }
            creation.create(defaultName);
        }
    }

    private void noteFailure(Exception e) {
        String state = e instanceof SQLException failure ? String.valueOf(failure.getSQLState()) : "";
        if (!REFUSAL.matcher(state).matches()) {
            LOG.warn("The tables of the inbox and the outbox cannot be created yet: {}", e.toString());
            return;
        }
        nextAttempt = System.nanoTime() + PAUSE_AFTER_REFUSAL.toNanos();
        if (!wasRefused) {
            LOG.warn("The tables of the inbox and the outbox cannot be created. Add them to your migrations, or set "
                    + "oncemq.jdbc.initialize-schema=never: {}", e.toString());
        }
        wasRefused = true;
    }

    private interface Creation {
        void create(String table) throws SQLException;
    }
}
