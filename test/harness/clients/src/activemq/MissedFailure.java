import java.io.IOException;
import org.apache.activemq.ActiveMQConnection;
import org.apache.activemq.transport.DefaultTransportListener;
import org.apache.activemq.transport.InactivityMonitor;
import org.apache.activemq.transport.Transport;
import org.apache.activemq.transport.failover.FailoverTransport;

/**
 * Tells the client of a socket that has failed just after the last write of a replay. The client ignores that failure,
 * because it does not count as connected yet. It then waits without a socket, so no broker can help it.
 */
final class MissedFailure extends DefaultTransportListener {
    private final FailoverTransport failover;

    /** Takes a started connection. */
    MissedFailure(ActiveMQConnection connection) {
        failover = connection.getTransport().narrow(FailoverTransport.class);
    }

    @Override
    public void transportResumed() {
        Transport socket = failover.getConnectedTransport();
        if (socket == null || socket.narrow(InactivityMonitor.class).isMonitorStarted()) {
            return;
        }
        try {
            failover.handleTransportFailure(new IOException("the socket has failed during the replay"));
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        }
    }
}
