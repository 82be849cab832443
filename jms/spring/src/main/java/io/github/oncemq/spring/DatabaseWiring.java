package io.github.oncemq.spring;

import java.sql.SQLException;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import javax.sql.DataSource;
import org.springframework.jdbc.datasource.DelegatingDataSource;
import org.springframework.jdbc.datasource.lookup.AbstractRoutingDataSource;
import org.springframework.jms.config.MethodJmsListenerEndpoint;
import org.springframework.jms.connection.JmsTransactionManager;
import org.springframework.jms.core.JmsMessageOperations;
import org.springframework.jms.core.JmsOperations;
import org.springframework.transaction.PlatformTransactionManager;

/** The rules of {@link WiringCheck} for the database of the inboxes and the outbox. */
final class DatabaseWiring {
    static final String SOCKET_TIMEOUT = "socket-timeout";

    private static final String JMS_CLIENT = "org.springframework.jms.core.JmsClient"; // Boot 3 lacks it
    private static final Pattern KNOWN_DRIVER = Pattern.compile("jdbc:(postgresql|mysql|mariadb):");
    private static final Pattern MYSQL = Pattern.compile("jdbc:(\\w+:)*(mysql|mariadb):");
    private static final Pattern TIME_LIMIT = Pattern.compile("(?i)socketTimeout=0*[1-9]");
    /** The getters in which pools and drivers show their settings. */
    private static final List<String> SETTINGS =
            List.of("jdbcUrl", "url", "dataSourceProperties", "connectionProperties");

    private final Beans beans;
    private final Inboxes inboxes;
    private final List<Finding> findings = new ArrayList<>();

    DatabaseWiring(Beans beans, Inboxes inboxes) {
        this.beans = beans;
        this.inboxes = inboxes;
    }

    List<Finding> findings(boolean divertsTemplates) {
        inboxes.managers.forEach(this::checkManager);
        boolean hasInbox = !inboxes.managers.isEmpty();
        if (hasInbox || isOutboxInjected()) {
            routing(beans, inboxes.database).ifPresent(findings::add);
            checkDurable();
        } else if (divertsTemplates && usersOfTemplates(beans).findAny().isPresent()) {
            checkDurable();
        }
        if (hasInbox && targetsOf(inboxes.database).anyMatch(DatabaseWiring::lacksTimeLimit)) {
            String name = beans.nameOf(inboxes.database);
            findings.add(new Finding(SOCKET_TIMEOUT, name, "has no socketTimeout, so an @Inbox listener can hang if "
                    + "the database falls silent just before or after its transaction",
                    "Add socketTimeout=30000 to its URL, or set "
                    + "spring.datasource.hikari.data-source-properties.socketTimeout"));
        }
        return findings;
    }

    /** Returns a finding if the outbox's rows can be in a database that its relay does not read. */
    static Optional<Finding> routing(Beans beans, DataSource database) {
        long targets = targetsOf(database).distinct().count();
        if (targets <= 1) {
            return Optional.empty();
        }
        return Optional.of(new Finding("routing-data-source", beans.nameOf(database), "routes to " + targets + " data "
                + "sources, but the relay reads only the default one, so outbox messages in the others are never sent",
                "Call Outbox.startRelay for each other database that takes writes, and then accept this finding"));
    }

    /** It connects only to MySQL and MariaDB. If that fails, the inboxes and the outbox check at their first use. */
    private void checkDurable() {
        try {
            if (targetsOf(inboxes.database).anyMatch(source -> MYSQL.matcher(settingsOf(source)).find())) {
                inboxes.tables.outbox.checkDurable(inboxes.database);
            }
        } catch (SQLException e) {
            if ("55000".equals(e.getSQLState())) {
                findings.add(new Finding(Tables.CRASH_LOSS, beans.nameOf(inboxes.database), "confirms commits before "
                        + "they are on its disk, so a crash can lose the work of consumed messages",
                        "Give the server innodb_flush_log_at_trx_commit=1, and with a binary log sync_binlog=1"));
            }
        }
    }

    private void checkManager(MethodJmsListenerEndpoint endpoint, PlatformTransactionManager manager) {
        Object managed = Beans.property(manager, "dataSource");
        if (manager instanceof JmsTransactionManager
                || managed != null && !Beans.shareTransactions(managed, inboxes.database)) {
            findings.add(new Finding("transaction-manager", beans.nameOfMethod(endpoint), "has @Inbox, but "
                    + beans.nameOf(manager) + " does not manage the primary DataSource, so every message becomes a "
                    + "dead letter", "Name the manager of " + beans.nameOf(inboxes.database) + " in @Transactional"));
        }
    }

    private boolean isOutboxInjected() {
        return Stream.of(beans.factory().getDependentBeans(OncemqDatabaseAutoConfiguration.OUTBOX))
                .anyMatch(user -> !OncemqDatabaseAutoConfiguration.OWN_USERS.contains(user));
    }

    /** Returns the names of the beans with a template. Boot always creates templates, and gives them to each other. */
    static Stream<String> usersOfTemplates(Beans beans) {
        List<String> templates = Stream.of(beans.factory().getSingletonNames())
                .filter(name -> isTemplate(beans.finished(name))).toList();
        return templates.stream().flatMap(name -> Stream.of(beans.factory().getDependentBeans(name)))
                .filter(user -> !templates.contains(user));
    }

    private static boolean isTemplate(Object bean) {
        return bean instanceof JmsOperations || bean instanceof JmsMessageOperations || bean != null
                && Stream.of(bean.getClass().getInterfaces()).anyMatch(type -> type.getName().equals(JMS_CLIENT));
    }

    private static Stream<DataSource> targetsOf(DataSource source) {
        if (source instanceof DelegatingDataSource delegating) {
            return targetsOf(delegating.getTargetDataSource());
        }
        if (source instanceof AbstractRoutingDataSource routing) {
            List<DataSource> targets = new ArrayList<>(routing.getResolvedDataSources().values());
            targets.add(routing.getResolvedDefaultDataSource());
            return targets.stream().flatMap(DatabaseWiring::targetsOf);
        }
        return Stream.ofNullable(source);
    }

    static boolean hasKnownDriver(DataSource database) {
        return targetsOf(database).anyMatch(source -> KNOWN_DRIVER.matcher(settingsOf(source)).find());
    }

    /** The result may hold a password: never log it. */
    private static String settingsOf(DataSource source) {
        return SETTINGS.stream().map(getter -> Beans.property(source, getter)).toList().toString();
    }

    /**
     * The drivers of MySQL and MariaDB ask the server for each change of auto-commit, which is beyond the reach of a
     * {@link SilenceLimit}. It is false for a data source that does not show its URL.
     */
    private static boolean lacksTimeLimit(DataSource source) {
        String settings = settingsOf(source);
        return MYSQL.matcher(settings).find() && !TIME_LIMIT.matcher(settings).find();
    }
}
