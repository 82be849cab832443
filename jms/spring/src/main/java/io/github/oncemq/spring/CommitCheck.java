package io.github.oncemq.spring;

import io.github.oncemq.jms.DatabaseRetry;
import java.sql.Connection;
import java.sql.SQLException;
import javax.sql.DataSource;
import org.springframework.dao.TransientDataAccessResourceException;
import org.springframework.jdbc.datasource.DataSourceUtils;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/** Calls {@link DatabaseRetry#checkCommit} before a transaction's connection returns to its pool. */
final class CommitCheck implements TransactionSynchronization {
    private final DataSource database;
    private Connection connection;
    private Connection behindPool; // the driver's own connection, only on MySQL
    private SQLException failure;

    private CommitCheck(DataSource database) {
        this.database = database;
    }

    /** Returns a check of the current transaction. It finds nothing if the manager's synchronization is off. */
    static CommitCheck register(DataSource database) {
        CommitCheck check = new CommitCheck(database);
        if (TransactionSynchronizationManager.isSynchronizationActive()) {
            TransactionSynchronizationManager.registerSynchronization(check);
        }
        return check;
    }

    @Override
    public void beforeCommit(boolean readOnly) {
        connection = DataSourceUtils.getConnection(database);
        DataSourceUtils.releaseConnection(connection, database); // the transaction still holds it
        try {
            if ("MySQL".equals(connection.getMetaData().getDatabaseProductName())) {
                Connection own = connection.unwrap(Connection.class);
                behindPool = own == connection ? null : own;
            }
        } catch (SQLException e) {
            behindPool = null; // a pool may hide it, and a lost connection fails the commit
        }
    }

    /** An exception from here would skip the application's own callbacks, which a repeat does not register again. */
    @Override
    public void afterCommit() {
        try {
            if (!connection.isClosed()) { // some managers give it back with the commit
                DatabaseRetry.checkCommit(connection);
            } else if (behindPool != null && behindPool.isClosed()) {
                // Hibernate has ignored the failure of its next statement, after which the pool dropped the connection.
                throw new SQLException(
                        "the connection was lost right after the commit, so a failover may undo it", "08007");
            }
        } catch (SQLException e) {
            failure = e;
        }
    }

    /** Throws a transient exception if a failover may undo the commit. */
    void requireConfirmed() {
        if (failure != null) {
            throw new TransientDataAccessResourceException(failure.getMessage(), failure);
        }
    }
}
