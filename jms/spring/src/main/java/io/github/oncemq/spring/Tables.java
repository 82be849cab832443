package io.github.oncemq.spring;

import io.github.oncemq.jms.Inbox;
import io.github.oncemq.jms.Outbox;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.Optional;
import java.util.Set;
import java.util.regex.Pattern;
import javax.sql.DataSource;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import org.springframework.boot.context.properties.bind.Bindable;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.core.env.Environment;
import org.springframework.jdbc.core.JdbcTemplate;

/** Creates the tables of the inbox and the outbox. An application that needs neither must start without them. */
final class Tables {
    static final String CRASH_LOSS = "crash-loss";

    private static final Logger LOG = LoggerFactory.getLogger(Tables.class);
    /** The SQLSTATEs of a lost connection, a deadlock and a shutdown. */
    private static final Pattern OUTAGE = Pattern.compile("(08|40|57)...");

    private final DataSource database;
    private final OncemqProperties properties;
    private final boolean acceptsCrashLoss;
    private volatile boolean isSettled;

    Tables(DataSource database, OncemqProperties properties, Environment environment) {
        this.database = database;
        this.properties = properties;
        isSettled = properties.jdbc().initializeSchema() == OncemqProperties.SchemaMode.NEVER;
        acceptsCrashLoss = Binder.get(environment).bind("oncemq.accept", Bindable.setOf(String.class)).orElse(Set.of())
                .stream().anyMatch(name -> name.split(":")[0].equals(CRASH_LOSS));
    }

    Inbox inbox(String name) {
        Inbox inbox = new Inbox(name, properties.inbox().table());
        return acceptsCrashLoss ? inbox.acceptCrashLoss() : inbox;
    }

    Outbox outbox() {
        Outbox outbox = new Outbox(properties.outbox().table());
        return acceptsCrashLoss ? outbox.acceptCrashLoss() : outbox;
    }

    /** Returns the database's product name if it cannot have the tables. It joins the thread's transaction. */
    Optional<String> unsupportedDatabase() {
        String product = new JdbcTemplate(database)
                .execute((Connection connection) -> connection.getMetaData().getDatabaseProductName());
        return Optional.of(product).filter(name -> !name.matches("(?i)postgresql|mysql|mariadb"));
    }

    /** Creates the missing tables, and logs a failure. Only after an outage does it return false, and try again. */
    boolean create() {
        try {
            if (!isSettled && unsupportedDatabase().isEmpty()) {
                outbox().createTable(database);
                inbox("").createTable(database);
            }
        } catch (SQLException | RuntimeException e) {
            String state = e instanceof SQLException refusal ? refusal.getSQLState() : null;
            if (state == null || OUTAGE.matcher(state).matches()) {
                LOG.warn("The tables of the inbox and the outbox cannot be created yet: {}", e.toString());
                return false;
            }
            LOG.warn("The tables of the inbox and the outbox cannot be created. Add them to your migrations, or set "
                    + "oncemq.jdbc.initialize-schema=never: {}", e.toString());
        }
        isSettled = true;
        return true;
    }
}
