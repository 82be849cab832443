import jakarta.jms.JMSException;
import java.io.IOException;
import java.util.concurrent.CompletableFuture;
import org.apache.activemq.ActiveMQConnectionFactory;
import org.apache.activemq.command.TransactionInfo;
import org.apache.activemq.transport.Transport;
import org.apache.activemq.transport.TransportFilter;

/**
 * Can stall a committing thread, as a busy machine might, between the client's check for a failover and its write of
 * the commit. It changes nothing that the client sends or receives.
 */
@SuppressWarnings("serial") // it is never serialized
final class HoldingFactory extends ActiveMQConnectionFactory {
    private volatile CompletableFuture<Void> resumed = CompletableFuture.completedFuture(null);

    HoldingFactory(String url) {
        super(url);
    }

    /** Makes commits wait until the client has reconnected. */
    void holdNextCommit() {
        resumed = new CompletableFuture<>();
    }

    @Override
    protected Transport createTransport() throws JMSException {
        return new TransportFilter(super.createTransport()) {
            @Override
            public Object request(Object command) throws IOException {
                if (command instanceof TransactionInfo info && info.getType() == TransactionInfo.COMMIT_ONE_PHASE) {
                    resumed.join();
                }
                return super.request(command);
            }

            @Override
            public void transportResumed() {
                super.transportResumed();
                resumed.complete(null);
            }
        };
    }
}
