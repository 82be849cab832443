import java.io.File;
import java.io.StringReader;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import javax.xml.parsers.DocumentBuilderFactory;
import org.apache.activemq.artemis.api.core.Message;
import org.apache.activemq.artemis.core.config.impl.ConfigurationImpl;
import org.apache.activemq.artemis.core.deployers.impl.FileConfigurationParser;
import org.apache.activemq.artemis.core.filter.Filter;
import org.apache.activemq.artemis.core.filter.impl.FilterImpl;
import org.apache.activemq.artemis.core.postoffice.QueueBinding;
import org.apache.activemq.artemis.core.server.ActiveMQServer;
import org.apache.activemq.artemis.core.server.ActiveMQServers;
import org.apache.activemq.artemis.core.server.Queue;
import org.xml.sax.InputSource;

/** Artemis, with all protocols on one port. */
final class OldArtemis implements OldBroker {
    private final ActiveMQServer server;

    /** Starts a broker from the core element of a broker.xml. */
    OldArtemis(String xml, File directory) throws Exception {
        ConfigurationImpl config = new ConfigurationImpl();
        new FileConfigurationParser().parseMainConfig(DocumentBuilderFactory.newDefaultNSInstance()
            .newDocumentBuilder().parse(new InputSource(new StringReader(xml))).getDocumentElement(), config);
        config.setSecurityEnabled(false).setJMXManagementEnabled(false).setPersistenceEnabled(false);
        // The scan would delete unused queues at times that no seed decides.
        config.setAddressQueueScanPeriod(-1).setMaxDiskUsage(-1).setBrokerInstance(directory);
        config.setThreadPoolMaxSize(4).setScheduledThreadPoolMaxSize(1).setCriticalAnalyzer(false);
        config.addAcceptorConfiguration("all",
            "tcp://127.0.0.1:0?supportAdvisory=false&remotingThreads=1&quietPeriod=0");
        server = ActiveMQServers.newActiveMQServer(config);
        server.start();
    }

    @Override
    public Map<String, String> ports() {
        String port = "127.0.0.1:" + server.getRemotingService().getAcceptor("all").getActualPort();
        return Map.of("core", port, "amqp", port, "openwire", port, "stomp", port);
    }

    @Override
    public List<Held> queues() {
        return server.getPostOffice().getAllBindings().filter(QueueBinding.class::isInstance)
            .map(binding -> settled(((QueueBinding) binding).getQueue()))
            .filter(q -> !q.isTemporary())
            .map(q -> new Held(q.getAddress().toString(), q.getName().toString(),
                q.getMessageCount(), q.getConsumerCount() + q.getDeliveringCount() > 0))
            .toList();
    }

    @Override
    public int count(String name, String selector) throws Exception {
        Queue queue = server.locateQueue(name);
        if (queue == null) {
            return 0;
        }
        Filter filter = FilterImpl.createFilter(selector);
        int count = 0;
        try (var all = settled(queue).browserIterator()) {
            while (all.hasNext()) {
                Message message = all.next().getMessage();
                count += filter == null || filter.match(message) ? 1 : 0;
            }
        }
        return count;
    }

    /** Lifts max-delivery-attempts if a bridge would refuse it, and returns whether it has. */
    boolean allowRedelivery() {
        var all = server.getAddressSettingsRepository();
        var settings = all.getMatch("#");
        boolean refused = settings.getMaxDeliveryAttempts() == 1 && settings.getDeadLetterAddress() == null;
        if (refused) {
            all.addMatch("#", settings.setMaxDeliveryAttempts(-1));
        }
        return refused;
    }

    /**
     * Rolls back the STOMP sessions that have a consumer, as the end of their connection does. Artemis 2.44 sometimes
     * leaves a message in delivery for ever, without a consumer, if it closes the session at the same time.
     */
    boolean rollBackStomp() throws Exception {
        for (var session : server.getSessions()) {
            if (session.getRemotingConnection().getProtocolName().equals("STOMP") && session.getConsumerCount() > 0) {
                session.stop();
                session.rollback(true);
            }
        }
        return true;
    }

    /** Waits for the queue's thread, which adds new messages. flushExecutor can return before that has begun. */
    private static Queue settled(Queue queue) {
        return CompletableFuture.supplyAsync(() -> queue, queue.getExecutor()).join();
    }

    @Override
    public void stop() throws Exception {
        server.stop();
    }
}
