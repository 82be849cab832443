package io.github.oncemq.jms;

import java.sql.Connection;
import java.sql.SQLException;
import java.sql.SQLFeatureNotSupportedException;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * Limits how long a borrowed connection waits for its server, until it is closed. By default, drivers wait for ever on
 * a connection whose host is gone or whose address has moved.
 */
final class SilenceLimit implements AutoCloseable {
    static final int NONE = 0;

    private static final Logger LOG = LoggerFactory.getLogger(SilenceLimit.class);

    private final Connection connection;
    private boolean isSet;

    /** Sets a limit in ms, unless the connection has one. */
    SilenceLimit(Connection connection, int millis) throws SQLException {
        this.connection = connection;
        try {
            if (millis != NONE && connection.getNetworkTimeout() == NONE) {
                connection.setNetworkTimeout(Runnable::run, millis);
                isSet = true;
            }
        } catch (SQLFeatureNotSupportedException e) {
            LOG.debug("The driver cannot limit its waits", e);
        }
    }

    /** Removes the limit, because not every pool does. */
    @Override
    public void close() throws SQLException {
        if (isSet && !connection.isClosed()) {
            connection.setNetworkTimeout(Runnable::run, NONE);
        }
    }
}
