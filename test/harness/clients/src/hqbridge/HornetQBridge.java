import jakarta.jms.Connection;
import jakarta.jms.MessageProducer;
import jakarta.jms.Session;
import java.util.Map;
import org.hornetq.api.core.SimpleString;
import org.hornetq.api.core.TransportConfiguration;
import org.hornetq.api.jms.HornetQJMSClient;
import org.hornetq.api.jms.JMSFactoryType;
import org.hornetq.core.config.Configuration;
import org.hornetq.core.config.impl.ConfigurationImpl;
import org.hornetq.core.server.HornetQServer;
import org.hornetq.core.server.HornetQServers;
import org.hornetq.jms.bridge.QualityOfServiceMode;
import org.hornetq.jms.bridge.impl.JMSBridgeImpl;
import org.hornetq.jms.client.HornetQConnectionFactory;

/**
 * Runs a HornetQ server with numbered messages in its queue "orders", and HornetQ's JMS bridge from there to the queue
 * of the same name at another broker. The arguments are that broker's host and port, the number of messages, and the
 * bridge's quality of service. It prints "started", and ends with its standard input.
 */
public final class HornetQBridge {
    private static final String IN_VM = "org.hornetq.core.remoting.impl.invm.InVM";

    private HornetQBridge() {
    }

    /** Runs the server and the bridge. */
    public static void main(String[] args) throws Exception {
        Configuration config = new ConfigurationImpl();
        config.setPersistenceEnabled(false);
        config.setSecurityEnabled(false);
        config.getAcceptorConfigurations().add(new TransportConfiguration(IN_VM + "AcceptorFactory"));
        HornetQServer server = HornetQServers.newHornetQServer(config);
        server.start();
        SimpleString queue = new SimpleString("jms.queue.orders");
        server.createQueue(queue, queue, null, true, false);

        QualityOfServiceMode quality = QualityOfServiceMode.valueOf(args[3]);
        JMSFactoryType type =
            quality == QualityOfServiceMode.ONCE_AND_ONLY_ONCE ? JMSFactoryType.XA_CF : JMSFactoryType.CF;
        HornetQConnectionFactory source = HornetQJMSClient.createConnectionFactoryWithoutHA(type,
            new TransportConfiguration(IN_VM + "ConnectorFactory"));
        HornetQConnectionFactory target = HornetQJMSClient.createConnectionFactoryWithoutHA(type,
            new TransportConfiguration("org.hornetq.core.remoting.impl.netty.NettyConnectorFactory",
                Map.of("host", args[0], "port", args[1])));
        try (Connection connection = source.createConnection()) {
            Session session = connection.createSession(false, Session.AUTO_ACKNOWLEDGE);
            MessageProducer producer = session.createProducer(HornetQJMSClient.createQueue("orders"));
            for (int n = 0; n < Integer.parseInt(args[2]); n++) {
                producer.send(session.createTextMessage(Integer.toString(n)));
            }
        }

        JMSBridgeImpl bridge = new JMSBridgeImpl();
        bridge.setSourceConnectionFactoryFactory(() -> source);
        bridge.setTargetConnectionFactoryFactory(() -> target);
        bridge.setSourceDestinationFactory(() -> HornetQJMSClient.createQueue("orders"));
        bridge.setTargetDestinationFactory(() -> HornetQJMSClient.createQueue("orders"));
        bridge.setQualityOfServiceMode(quality);
        bridge.setFailureRetryInterval(500);
        bridge.setMaxRetries(-1);
        bridge.setMaxBatchSize(10);
        bridge.setMaxBatchTime(100);
        bridge.setTransactionManager(com.arjuna.ats.jta.TransactionManager.transactionManager());
        bridge.start();
        System.out.println("started");
        System.in.readAllBytes();
        System.exit(0);
    }
}
