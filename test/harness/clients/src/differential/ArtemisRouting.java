import jakarta.jms.Connection;
import jakarta.jms.MessageConsumer;
import jakarta.jms.Session;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.io.StringReader;
import java.nio.charset.StandardCharsets;
import java.nio.file.Path;
import java.util.Collections;
import java.util.StringJoiner;
import javax.xml.parsers.DocumentBuilderFactory;
import org.apache.activemq.artemis.api.core.QueueConfiguration;
import org.apache.activemq.artemis.api.core.RoutingType;
import org.apache.activemq.artemis.api.core.client.ClientConsumer;
import org.apache.activemq.artemis.api.core.client.ClientMessage;
import org.apache.activemq.artemis.api.core.client.ClientProducer;
import org.apache.activemq.artemis.api.core.client.ClientSession;
import org.apache.activemq.artemis.core.config.impl.ConfigurationImpl;
import org.apache.activemq.artemis.core.deployers.impl.FileConfigurationParser;
import org.apache.activemq.artemis.core.server.ActiveMQServer;
import org.apache.activemq.artemis.core.server.ActiveMQServers;
import org.apache.activemq.artemis.jms.client.ActiveMQConnectionFactory;
import org.apache.activemq.artemis.jms.client.ActiveMQSession;
import org.xml.sax.InputSource;

/**
 * Runs the same steps against Artemis and another broker. Each line of input has a core element, the other broker's
 * host:port and the steps, separated by tabs. For Artemis and then the other, it prints "result" and the outcomes.
 */
public final class ArtemisRouting {
    private static final String[] COLORS = {"red", "blue", null};
    private static final int MESSAGES = 6;

    private final Session jms;
    private final ClientSession core;
    private final ClientProducer producer;

    private ArtemisRouting(Connection connection) throws Exception {
        jms = connection.createSession(Session.SESSION_TRANSACTED);
        core = ((ActiveMQSession) jms).getCoreSession();
        producer = core.createProducer();
    }

    /** Runs until the input ends. The argument is a directory for Artemis. */
    public static void main(String[] args) throws Exception {
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = in.readLine(); line != null; line = in.readLine()) {
            String[] fields = line.split("\t", 3);
            ConfigurationImpl config = new ConfigurationImpl();
            new FileConfigurationParser().parseMainConfig(DocumentBuilderFactory.newDefaultNSInstance()
                .newDocumentBuilder().parse(new InputSource(new StringReader(fields[0]))).getDocumentElement(), config);
            config.setSecurityEnabled(false).setJMXManagementEnabled(false).setPersistenceEnabled(false)
                .addAcceptorConfiguration("local", "vm://0").setBrokerInstance(Path.of(args[0]).toFile());
            ActiveMQServer server = ActiveMQServers.newActiveMQServer(config);
            server.start();
            play("vm://0", fields[2]);
            server.stop();
            play("tcp://" + fields[1], fields[2]);
        }
    }

    private static void play(String url, String steps) throws Exception {
        try (ActiveMQConnectionFactory factory = new ActiveMQConnectionFactory(url);
            Connection connection = factory.createConnection()) {
            connection.setClientID("shop");
            connection.start();
            ArtemisRouting program = new ArtemisRouting(connection);
            StringJoiner outcomes = new StringJoiner("|", "result ", "");
            for (String step : steps.split("\t")) {
                try {
                    outcomes.add(program.step(step.split(" ")));
                } catch (Exception e) {
                    outcomes.add("failed: " + e);
                }
            }
            System.out.println(outcomes);
        }
    }

    private String step(String[] words) throws Exception {
        StringJoiner got = new StringJoiner(" ");
        switch (words[0]) {
            case "subscribe" -> core.createQueue(
                QueueConfiguration.of(words[2]).setAddress(words[1]).setRoutingType(RoutingType.MULTICAST));
            case "send" -> send(words[1], RoutingType.valueOf(words[2]));
            case "commit" -> core.commit();
            case "rollback" -> core.rollback();
            case "read" -> read(words[1], got);
            case "jms-send" -> jms.createProducer(jms.createQueue(words[1])).send(jms.createMessage());
            case "jms-read" -> read(jms.createConsumer(jms.createQueue(words[1])), got);
            case "jms-browse" -> got.add("seen " + Collections.list(browse(words[1])).size());
            case "jms-durable" -> read(jms.createDurableConsumer(jms.createTopic(words[1]), words[2]), got);
            default -> throw new IllegalArgumentException(words[0]);
        }
        return got.toString();
    }

    private java.util.Enumeration<?> browse(String queue) throws Exception {
        return jms.createBrowser(jms.createQueue(queue)).getEnumeration();
    }

    private void send(String address, RoutingType type) throws Exception {
        for (int n = 0; n < MESSAGES; n++) {
            ClientMessage message = core.createMessage(true);
            message.setRoutingType(type).putStringProperty("label", address + "/" + n).putIntProperty("n", n);
            message.setPriority((byte) (4 + n % 2));
            if (COLORS[n % COLORS.length] != null) {
                message.putStringProperty("color", COLORS[n % COLORS.length]);
            }
            producer.send(address, message);
        }
    }

    private void read(String queue, StringJoiner got) throws Exception {
        try (ClientConsumer consumer = core.createConsumer(queue)) {
            for (ClientMessage m = consumer.receiveImmediate(); m != null; m = consumer.receiveImmediate()) {
                got.add(m.getStringProperty("label"));
            }
        }
    }

    private void read(MessageConsumer consumer, StringJoiner got) throws Exception {
        try (consumer) {
            for (jakarta.jms.Message m = consumer.receiveNoWait(); m != null; m = consumer.receiveNoWait()) {
                got.add(m.getStringProperty("label"));
            }
            jms.commit();
        }
    }
}
