package oncemq;

import io.github.oncemq.jms.OncemqConnectionFactory;
import jakarta.jms.Connection;
import jakarta.jms.MessageProducer;
import jakarta.jms.Session;
import jakarta.jms.TransactionRolledBackException;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStream;
import java.io.InputStreamReader;
import java.net.URI;
import java.nio.charset.StandardCharsets;

/**
 * Commits each line of its input through the JMS layer, and then prints "echo" and the line. The arguments are the
 * nodes, and either a user and a password or a URL that serves access tokens.
 */
public final class Logins {
    private Logins() {}

    public static void main(String[] args) throws Exception {
        OncemqConnectionFactory factory =
                new OncemqConnectionFactory("failover:(amqp://" + args[0].replace(",", ",amqp://") + ")");
        factory.setOutcomeTimeout(120_000);
        if (args.length == 2) {
            factory.setTokenSource(() -> download(args[1]));
        } else {
            factory.setUsername(args[1]);
            factory.setPassword(args[2]);
        }
        try (Connection connection = factory.createConnection()) {
            Session session = connection.createSession(Session.SESSION_TRANSACTED);
            MessageProducer producer = session.createProducer(session.createQueue("layer"));
            BufferedReader input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
            for (String line = input.readLine(); line != null; ) {
                try {
                    producer.send(session.createTextMessage(line));
                    session.commit();
                    System.out.println("echo " + line);
                    line = input.readLine();
                } catch (TransactionRolledBackException e) {
                    System.out.println("rolled back");
                }
            }
        }
    }

    private static String download(String url) throws IOException {
        try (InputStream body = URI.create(url).toURL().openStream()) {
            return new String(body.readAllBytes(), StandardCharsets.UTF_8);
        }
    }
}
