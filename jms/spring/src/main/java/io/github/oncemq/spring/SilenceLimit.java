package io.github.oncemq.spring;

import java.sql.Connection;
import java.sql.SQLException;
import javax.sql.DataSource;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import org.springframework.jdbc.datasource.ConnectionHolder;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/** Limits how long a transaction waits for each answer. By default, drivers wait for ever for a host that is gone. */
record SilenceLimit(Connection connection) implements TransactionSynchronization {
    private static final Logger LOG = LoggerFactory.getLogger(SilenceLimit.class);
    private static final int DEFAULT_MILLIS = 30_000;
    /** A transaction's own time-out cancels its statement, and the server needs a moment to answer that. */
    private static final int GRACE_MILLIS = 5000;

    /** Applies to the thread's transaction until its end, unless the connection has a limit of its own. */
    static void register(DataSource database) {
        if (!TransactionSynchronizationManager.isSynchronizationActive()
                || !(TransactionSynchronizationManager.getResource(database) instanceof ConnectionHolder holder)) {
            return;
        }
        long millis = holder.hasTimeout() ? holder.getTimeToLiveInMillis() + GRACE_MILLIS : DEFAULT_MILLIS;
        Connection connection = holder.getConnection();
        try {
            if (connection.getNetworkTimeout() == 0) {
                connection.setNetworkTimeout(Runnable::run, (int) Math.min(millis, Integer.MAX_VALUE));
                TransactionSynchronizationManager.registerSynchronization(new SilenceLimit(connection));
            }
        } catch (SQLException e) { // a lost connection also fails the next statement
            LOG.debug("The driver cannot limit its waits", e);
        }
    }

    /** Removes the limit, because not every pool does. */
    @Override
    public void afterCompletion(int status) {
        try {
            connection.setNetworkTimeout(Runnable::run, 0);
        } catch (SQLException e) {
            LOG.debug("The connection has ended with its transaction", e);
        }
    }
}
