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
import org.springframework.dao.DataAccessException;
import org.springframework.jdbc.core.JdbcTemplate;

/** Creates the tables of the inbox and the outbox. An application that needs neither must start without them. */
final class Tables {
    static final String CRASH_LOSS = "crash-loss";
    /** The SQLSTATEs of a missing table. */
    static final Set<String> MISSING = Set.of("42P01", "42S02");

    private static final Logger LOG = LoggerFactory.getLogger(Tables.class);
    private static final String IN_OWN_SCHEMA = "SELECT EXISTS (SELECT FROM pg_tables "
            + "WHERE schemaname = ('oncemq_' || current_schema())::name AND tablename = ?)";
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

    Tables(DataSource database, OncemqProperties properties, WiringCheck check) {
        this.database = database;
        this.properties = properties;
        isSettled = properties.jdbc().initializeSchema() == OncemqProperties.SchemaMode.NEVER;
        acceptsCrashLoss = check.acceptsAny(CRASH_LOSS);
        outbox = outboxIn(properties.outbox().table()).claimIn(inbox(""));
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
        return Optional.of(product()).filter(name -> !name.matches("(?i)postgresql|mysql|mariadb"));
    }

    private String product() {
        return new JdbcTemplate(database)
                .execute((Connection connection) -> connection.getMetaData().getDatabaseProductName());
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
                outboxIn(nameToCreate(properties.outbox().table(), "oncemq_outbox")).createTable(database);
                inboxIn(nameToCreate(properties.inbox().table(), "oncemq_inbox"), "").createTable(database);
            }
            isSettled = true;
        } catch (SQLException | RuntimeException e) {
            noteFailure(e);
        }
        return isSettled;
    }

    /**
     * Names a default table, which makes it a plain one: a second schema would break the database's backups. It returns
     * null if the table is in such a schema already. That restores a lost view; a plain table would hide the rows.
     */
    private String nameToCreate(String configured, String defaultName) {
        if (configured != null || !product().equalsIgnoreCase("postgresql")) {
            return configured;
        }
        boolean isInOwnSchema = new JdbcTemplate(database).queryForObject(IN_OWN_SCHEMA, Boolean.class, defaultName);
        return isInOwnSchema ? null : defaultName;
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
}
