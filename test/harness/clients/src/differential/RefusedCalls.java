import jakarta.jms.Connection;
import jakarta.jms.JMSException;
import jakarta.jms.JMSSecurityException;
import jakarta.jms.MessageProducer;
import jakarta.jms.Session;
import java.io.File;
import java.io.StringReader;
import java.util.ArrayList;
import java.util.List;
import javax.xml.parsers.DocumentBuilderFactory;
import org.apache.activemq.artemis.core.config.impl.ConfigurationImpl;
import org.apache.activemq.artemis.core.config.impl.SecurityConfiguration;
import org.apache.activemq.artemis.core.deployers.impl.FileConfigurationParser;
import org.apache.activemq.artemis.core.server.ActiveMQServer;
import org.apache.activemq.artemis.core.server.impl.ActiveMQServerImpl;
import org.apache.activemq.artemis.jms.client.ActiveMQConnectionFactory;
import org.apache.activemq.artemis.spi.core.security.ActiveMQJAASSecurityManager;
import org.apache.activemq.artemis.spi.core.security.jaas.InVMLoginModule;
import org.xml.sax.InputSource;

/** Prints for each user which calls on the topic "news" Artemis refuses, and which a node refuses. */
public final class RefusedCalls {
    private RefusedCalls() {
    }

    /** Takes the core element of a broker.xml, a directory, the node's address, the users, and their password. */
    public static void main(String[] args) throws Exception {
        String[] users = args[3].split(",");
        String password = args[4];
        SecurityConfiguration logins = new SecurityConfiguration();
        for (String user : users) {
            logins.addUser(user, password);
            for (String role : user.split("[+]")) {
                logins.addRole(user, role);
            }
        }
        ConfigurationImpl config = new ConfigurationImpl();
        new FileConfigurationParser().parseMainConfig(DocumentBuilderFactory.newDefaultNSInstance()
            .newDocumentBuilder().parse(new InputSource(new StringReader(args[0]))).getDocumentElement(), config);
        config.setJMXManagementEnabled(false).setPersistenceEnabled(false);
        config.setMaxDiskUsage(-1).setBrokerInstance(new File(args[1]));
        config.addAcceptorConfiguration("local", "vm://0");
        ActiveMQServer artemis =
            new ActiveMQServerImpl(config, new ActiveMQJAASSecurityManager(InVMLoginModule.class.getName(), logins));
        artemis.start();
        try {
            for (String user : users) {
                System.out.println("user " + user + ": " + refused("vm://0", user, password) + " "
                    + refused("tcp://" + args[2], user, password));
            }
        } finally {
            artemis.stop();
        }
        System.exit(0); // the connector's idle threads would last for a minute
    }

    private static List<String> refused(String url, String user, String password) throws JMSException {
        List<String> calls = new ArrayList<>();
        try (ActiveMQConnectionFactory factory = new ActiveMQConnectionFactory(url);
                Connection connection = factory.createConnection(user, password)) {
            Session session = connection.createSession();
            MessageProducer producer = null;
            try {
                producer = session.createProducer(session.createTopic("news"));
                producer.send(session.createMessage());
            } catch (JMSSecurityException e) {
                calls.add(producer == null ? "createProducer" : "send");
            }
            try {
                session.createConsumer(session.createTopic("news"));
            } catch (JMSSecurityException e) {
                calls.add("createConsumer");
            }
        }
        return calls;
    }
}
