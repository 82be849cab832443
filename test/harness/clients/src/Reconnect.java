import jakarta.jms.Connection;
import jakarta.jms.ConnectionFactory;
import jakarta.jms.JMSException;
import jakarta.jms.MessageConsumer;
import jakarta.jms.MessageProducer;
import jakarta.jms.Session;
import jakarta.jms.TextMessage;
import java.io.BufferedReader;
import java.io.InputStreamReader;

/**
 * Keeps one connection with failover to the address in the first argument. It sends each line of its input through a
 * queue, and prints "echo" and the line when it comes back. It prints "refused" if it cannot connect. A user and a
 * password may follow the address.
 */
public final class Reconnect {
    private Reconnect() {
    }

    public static void main(String[] args) throws Exception {
        Connection connection;
        try {
            ConnectionFactory factory = Clients.factory(args[0], Clients.failover());
            connection = args.length > 1 ? factory.createConnection(args[1], args[2]) : factory.createConnection();
        } catch (JMSException e) {
            System.out.println("refused " + e);
            System.exit(0);
            return;
        }
        connection.start();
        Session session = connection.createSession(false, Session.AUTO_ACKNOWLEDGE);
        MessageProducer producer = session.createProducer(Clients.queue(Clients.family()));
        MessageConsumer consumer = session.createConsumer(Clients.queue(Clients.family()));
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = input.readLine()) != null; ) {
            while (!echoes(session, producer, consumer, line)) {
                System.out.println("interrupted by a failover");
            }
            System.out.println("echo " + line);
        }
        connection.close();
        System.exit(0);
    }

    private static boolean echoes(Session session, MessageProducer producer, MessageConsumer consumer, String text) {
        try {
            producer.send(session.createTextMessage(text));
            for (TextMessage m; (m = (TextMessage) consumer.receive()) != null; ) {
                if (m.getText().equals(text)) { // an earlier message may come again
                    return true;
                }
            }
        } catch (JMSException e) {
            if (e instanceof jakarta.jms.IllegalStateException) {
                throw new IllegalStateException("the client gave up", e);
            }
        }
        return false;
    }
}
