import com.sun.messaging.ConnectionFactory;
import jakarta.jms.Connection;
import jakarta.jms.JMSException;
import jakarta.jms.MessageConsumer;
import jakarta.jms.Queue;
import jakarta.jms.Session;
import jakarta.jms.TextMessage;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.util.logging.LogManager;

/**
 * Reads lines of address, user and password, separated by tabs. For each it connects, passes a message through a
 * transaction, and prints "result" with "ok" or the exception.
 */
public final class OpenMqLogin {
    private OpenMqLogin() {
    }

    /** Runs until the input ends. */
    public static void main(String[] args) throws IOException {
        LogManager.getLogManager().reset();
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = in.readLine(); line != null; line = in.readLine()) {
            String[] fields = line.split("\t");
            try {
                System.out.println("result " + use(fields[0], fields[1], fields[2]));
            } catch (JMSException e) {
                System.out.println("result " + e.toString().replace('\n', ' '));
            }
        }
    }

    private static String use(String address, String user, String password) throws JMSException {
        ConnectionFactory factory = new ConnectionFactory();
        factory.setProperty("imqAddressList", address);
        factory.setProperty("imqSSLIsHostTrusted", "false");
        Connection connection = factory.createConnection(user, password);
        try {
            Session session = connection.createSession(true, Session.SESSION_TRANSACTED);
            Queue queue = session.createTemporaryQueue();
            MessageConsumer consumer = session.createConsumer(queue);
            connection.start();
            session.createProducer(queue).send(session.createTextMessage("ok"));
            session.commit(); // fails if the connection was lost meanwhile
            String text = ((TextMessage) consumer.receive()).getText();
            session.commit();
            return ((com.sun.messaging.jms.Connection) connection).isConnectedToHABroker() ? text : "not in HA mode";
        } finally {
            connection.close();
        }
    }
}
