import jakarta.jms.Connection;
import jakarta.jms.JMSException;
import jakarta.jms.MessageProducer;
import jakarta.jms.Session;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;

/**
 * Makes three calls on a new connection, of which a relay interrupts the second.
 *
 * <p>The command "commit ADDRESS QUEUE" sends the numbers 1 to 3 in a transaction each, and "send ADDRESS QUEUE" sends
 * them outside transactions. Both answer "told" with the three outcomes. "drain ADDRESS QUEUE" answers "stored" with
 * the numbers in the queue.
 */
public final class LostReply {
    private static final int CALLS = 3;

    private LostReply() {
    }

    /** Follows the commands on standard input. */
    public static void main(String[] args) throws Exception {
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = in.readLine(); line != null; line = in.readLine()) {
            String[] words = line.split(" ");
            Connection connection = Clients.factory(words[1], Clients.failover(args)).createConnection();
            boolean transacted = words[0].equals("commit");
            Session session = connection.createSession(transacted, Session.AUTO_ACKNOWLEDGE);
            connection.start();
            String answer = words[0].equals("drain") ? "stored " + Attempts.drain(session, words[2])
                : "told" + calls(session, words[2]);
            connection.close();
            System.out.println(answer);
        }
    }

    private static String calls(Session session, String queue) throws JMSException {
        MessageProducer producer = session.createProducer(session.createQueue(queue));
        StringBuilder outcomes = new StringBuilder();
        for (int n = 1; n <= CALLS; n++) {
            Attempts.Outcome outcome = call(session, producer, n);
            if (n == CALLS && outcome == Attempts.Outcome.ROLLED_BACK) {
                outcome = call(session, producer, n); // it began before the failover was complete
            }
            outcomes.append(' ').append(outcome);
        }
        return outcomes.toString();
    }

    private static Attempts.Outcome call(Session session, MessageProducer producer, int number) {
        try {
            producer.send(Attempts.numbered(session, number));
            return session.getTransacted() ? Attempts.commit(session) : Attempts.Outcome.COMMITTED;
        } catch (JMSException e) {
            return Attempts.Outcome.UNKNOWN;
        }
    }
}
