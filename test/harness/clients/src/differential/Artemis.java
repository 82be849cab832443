import jakarta.jms.ConnectionFactory;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import org.apache.activemq.artemis.core.config.Configuration;
import org.apache.activemq.artemis.core.config.impl.ConfigurationImpl;
import org.apache.activemq.artemis.core.server.ActiveMQServers;
import org.apache.activemq.artemis.core.settings.impl.AddressSettings;
import org.apache.activemq.artemis.jms.client.ActiveMQXAConnectionFactory;

/** ActiveMQ Artemis without a journal. As after "artemis create", it creates destinations and never deletes them. */
final class Artemis extends Vendor {
    private final Path data;

    Artemis(Path data) {
        this.data = data;
    }

    @Override
    void start(int port) throws Exception {
        Configuration config = new ConfigurationImpl().setSecurityEnabled(false).setJMXManagementEnabled(false)
            .setPersistenceEnabled(false).setGlobalMaxSize(-1).setMessageExpiryScanPeriod(-1)
            .setAddressQueueScanPeriod(-1).addAcceptorConfiguration("core", "tcp://127.0.0.1:" + port)
            .addAddressSetting("#", new AddressSettings().setAutoDeleteQueues(false).setAutoDeleteAddresses(false));
        config.setBrokerInstance(data.toFile());
        ActiveMQServers.newActiveMQServer(config).start();
    }

    @Override
    ConnectionFactory newFactory(String address, String settings) {
        return new ActiveMQXAConnectionFactory("tcp://" + address
            + "?blockOnNonDurableSend=true&blockOnAcknowledge=true" + (settings.isEmpty() ? "" : "&" + settings));
    }

    @Override
    String settings(Dice dice) {
        return dice.of("", "", "", "consumerWindowSize=0", "consumerWindowSize=3000", "minLargeMessageSize=1000",
            "minLargeMessageSize=1000&compressLargeMessage=true", "confirmationWindowSize=10000",
            "producerWindowSize=2000", "cacheDestinations=true");
    }

    @Override
    List<Map.Entry<String, Integer>> extraModes() {
        return List.of(Map.entry("none", 100), Map.entry("individual", 101));
    }
}
