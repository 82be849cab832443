package io.github.oncemq.spring;

import com.zaxxer.hikari.HikariDataSource;
import java.sql.SQLException;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import javax.sql.DataSource;
import org.springframework.util.ClassUtils;

/**
 * Has connections for a thread that may already hold one: after a commit, in a read-only or suspended transaction, or
 * with JPA's open session in view. If all threads asked their own pool for a second one, they would deadlock.
 * Safe for use by several threads.
 */
final class SparePools implements AutoCloseable {
    private static final boolean HAS_HIKARI =
            ClassUtils.isPresent("com.zaxxer.hikari.HikariDataSource", SparePools.class.getClassLoader());
    private static final int CONNECTIONS = 4;

    private final Hikari hikari = HAS_HIKARI ? new Hikari() : null;

    /**
     * Returns a small copy of the Hikari pool behind a data source, which connects only when it is used. Any other data
     * source is returned as it is.
     */
    DataSource of(DataSource database) throws SQLException {
        return hikari == null ? database : hikari.of(database);
    }

    @Override
    public void close() {
        if (hikari != null) {
            hikari.close();
        }
    }

    /** In the outer class, this code would make the JVM load Hikari, which an application may lack. */
    private static final class Hikari {
        private final Map<DataSource, HikariDataSource> copies = new ConcurrentHashMap<>();

        DataSource of(DataSource database) throws SQLException {
            if (!database.isWrapperFor(HikariDataSource.class)) {
                return database;
            }
            HikariDataSource pool = database.unwrap(HikariDataSource.class);
            HikariDataSource copy = copies.computeIfAbsent(pool, key -> copyOf(pool));
            copy.setUsername(pool.getUsername()); // a login can change while the application runs
            copy.setPassword(pool.getPassword());
            return copy;
        }

        void close() {
            copies.values().forEach(HikariDataSource::close);
        }

        private static HikariDataSource copyOf(HikariDataSource pool) {
            HikariDataSource copy = new HikariDataSource();
            pool.copyStateTo(copy);
            copy.setPoolName(pool.getPoolName() + "-oncemq");
            copy.setMaximumPoolSize(CONNECTIONS);
            copy.setMinimumIdle(0);
            return copy;
        }
    }
}
