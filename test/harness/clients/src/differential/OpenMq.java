import com.sun.messaging.XAConnectionFactory;
import com.sun.messaging.jmq.jmsclient.runtime.BrokerInstance;
import com.sun.messaging.jmq.jmsclient.runtime.ClientRuntime;
import com.sun.messaging.jmq.jmsservice.BrokerEvent;
import com.sun.messaging.jmq.jmsservice.BrokerEventListener;
import jakarta.jms.ConnectionFactory;
import jakarta.jms.JMSException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import java.util.Properties;

/** Open Message Queue, as one broker with its file store. */
final class OpenMq extends Vendor implements BrokerEventListener {
    private final Path data;

    OpenMq(Path data) {
        this.data = data;
    }

    @Override
    void start(int port) throws Exception {
        Path jar = Path.of(ClientRuntime.class.getProtectionDomain().getCodeSource().getLocation().toURI());
        BrokerInstance broker = ClientRuntime.getRuntime().createBrokerInstance();
        Properties settings = broker.parseArgs(new String[] {
            "-imqhome", jar.resolveSibling("mq").toString(), "-varhome", Files.createDirectories(data).toString(),
            "-port", String.valueOf(port), "-loglevel", "NONE", "-silent",
        });
        settings.putAll(Map.of("imq.hostname", "127.0.0.1", "imq.jmx.enabled", "false",
            "imq.service.activelist", "jms", "imq.persist.file.destination.message.initial_size", "4k"));
        broker.init(settings, this);
        broker.start();
    }

    @Override
    public void brokerEvent(BrokerEvent event) {
    }

    @Override
    public boolean exitRequested(BrokerEvent event, Throwable cause) {
        return true;
    }

    @Override
    ConnectionFactory newFactory(String address, String settings) throws JMSException {
        XAConnectionFactory factory = new XAConnectionFactory();
        factory.setProperty("imqAddressList", address);
        factory.setProperty("imqAckOnProduce", "true");
        factory.setProperty("imqAckOnAcknowledge", "true");
        for (String setting : settings.isEmpty() ? new String[0] : settings.split("&")) {
            factory.setProperty(setting.split("=")[0], setting.split("=")[1]);
        }
        return factory;
    }

    @Override
    String settings(Dice dice) {
        return dice.of("", "", "", "imqConsumerFlowLimit=1", "imqConsumerFlowLimit=4", "imqConnectionFlowCount=2",
            "imqSetJMSXUserID=true&imqSetJMSXAppID=true", "imqQueueBrowserMaxMessagesPerRetrieve=2");
    }

    @Override
    List<Map.Entry<String, Integer>> extraModes() {
        return List.of(Map.entry("none", 32768));
    }
}
