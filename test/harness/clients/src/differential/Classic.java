import jakarta.jms.ConnectionFactory;
import jakarta.jms.JMSException;
import jakarta.jms.XAConnectionFactory;
import java.io.IOException;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import org.apache.activemq.ActiveMQConnectionFactory;
import org.apache.activemq.ActiveMQXAConnectionFactory;
import org.apache.activemq.broker.BrokerPlugin;
import org.apache.activemq.broker.BrokerPluginSupport;
import org.apache.activemq.broker.BrokerService;
import org.apache.activemq.broker.ConnectionContext;
import org.apache.activemq.broker.region.Subscription;
import org.apache.activemq.broker.region.policy.PolicyEntry;
import org.apache.activemq.broker.region.policy.PolicyMap;
import org.apache.activemq.command.ConsumerInfo;
import org.apache.activemq.command.RemoveInfo;
import org.apache.activemq.command.TransactionInfo;
import org.apache.activemq.store.kahadb.KahaDBPersistenceAdapter;
import org.apache.activemq.transport.Transport;
import org.apache.activemq.transport.TransportFilter;

/** ActiveMQ Classic with KahaDB. Its destinations honour priorities, which they do not by default. */
final class Classic extends Vendor {
    /** Advisories are off, because timing decides when they tell a connection of another's temporary destination. */
    private static final String OPTIONS = "?jms.alwaysSyncSend=true&jms.sendAcksAsync=false"
        + "&jms.watchTopicAdvisories=false&jms.redeliveryPolicy.initialRedeliveryDelay=0"
        + "&jms.redeliveryPolicy.redeliveryDelay=0&jms.redeliveryPolicy.maximumRedeliveries=-1";

    private final Path data;

    /** Waits for the broker at a close, and at the start of an XA branch. The client has no setting for that. */
    private static final class Awaiting extends TransportFilter {
        Awaiting(Transport next) {
            super(next);
        }

        @Override
        public void oneway(Object command) throws IOException {
            if (command instanceof RemoveInfo
                || command instanceof TransactionInfo step && step.getTransactionId().isXATransaction()) {
                next.request(command);
            } else {
                next.oneway(command);
            }
        }
    }

    /** Widens a small prefetch in the real broker, which would stop dispatching after a rollback. */
    private static final class WidePrefetch extends BrokerPluginSupport {
        @Override
        public Subscription addConsumer(ConnectionContext context, ConsumerInfo info) throws Exception {
            if (info.getPrefetchSize() > 0) {
                info.setPrefetchSize(Math.max(info.getPrefetchSize(), 1000));
            }
            return super.addConsumer(context, info);
        }
    }

    Classic(Path data) {
        this.data = data;
    }

    @Override
    void start(int port) throws Exception {
        KahaDBPersistenceAdapter store = new KahaDBPersistenceAdapter();
        store.setDirectory(data.toFile());
        store.setJournalDiskSyncStrategy("never");
        store.setConcurrentStoreAndDispatchQueues(false);
        PolicyEntry policy = new PolicyEntry();
        policy.setPrioritizedMessages(true);
        policy.setExpireMessagesPeriod(0);
        PolicyMap policies = new PolicyMap();
        policies.setDefaultEntry(policy);

        BrokerService broker = new BrokerService();
        broker.setDataDirectoryFile(data.toFile());
        broker.setPersistenceAdapter(store);
        broker.setDestinationPolicy(policies);
        broker.setPlugins(new BrokerPlugin[] {new WidePrefetch()});
        broker.setUseJmx(false);
        broker.setAdvisorySupport(false);
        broker.addConnector("tcp://127.0.0.1:" + port);
        broker.start();
    }

    private static String url(String address, String settings) {
        return "tcp://" + address + OPTIONS + (settings.isEmpty() ? "" : "&" + settings);
    }

    @Override
    ConnectionFactory newFactory(String address, String settings) {
        return new ActiveMQConnectionFactory(url(address, settings)) {
            private static final long serialVersionUID = 1;

            @Override
            protected Transport createTransport() throws JMSException {
                return new Awaiting(super.createTransport());
            }
        };
    }

    /** This client's XA connections have only XA sessions, so they need a factory of their own. */
    @Override
    XAConnectionFactory xaFactory(String address, String settings) {
        return new ActiveMQXAConnectionFactory(url(address, settings)) {
            private static final long serialVersionUID = 1;

            @Override
            protected Transport createTransport() throws JMSException {
                return new Awaiting(super.createTransport());
            }
        };
    }

    @Override
    String settings(Dice dice) {
        return dice.of("", "", "", "jms.prefetchPolicy.queuePrefetch=0", "jms.prefetchPolicy.all=1",
            "jms.prefetchPolicy.all=4", "jms.useCompression=true", "jms.transactedIndividualAck=true",
            "wireFormat.version=10", "wireFormat.version=11");
    }

    @Override
    List<Map.Entry<String, Integer>> extraModes() {
        return List.of(Map.entry("individual", 4));
    }

    @Override
    List<String> subscriptionKinds() {
        return List.of("plain", "durable", "durable");
    }
}
