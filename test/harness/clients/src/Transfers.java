import jakarta.jms.Connection;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.MessageConsumer;
import jakarta.jms.MessageProducer;
import jakarta.jms.Session;
import jakarta.jms.TransactionRolledBackException;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.List;
import java.util.TreeSet;

/**
 * Moves numbered messages from one queue to another, one in each transaction, on many connections at once. It believes
 * what commit says, so the next message shows whether that was true.
 *
 * <p>The arguments are the nodes, and then NAME=ADDRESS for each connection, which uses the queues NAME.in and
 * NAME.out. For each it prints "moved NAME" and the errors that it has met. After a line of input it prints
 * "left NAME" and the contents of both queues.
 */
public final class Transfers {
    private static final int MESSAGES = 5;
    private static final long PATIENCE_MILLIS = 90_000;
    private static final String NUMBER = "number";

    private Transfers() {
    }

    /** Runs the transfers. */
    public static void main(String[] args) throws Exception {
        Connection direct = Clients.factory(args[0], Clients.failover()).createConnection();
        Session session = direct.createSession(true, Session.SESSION_TRANSACTED);
        List<String> names = new ArrayList<>();
        List<Thread> threads = new ArrayList<>();
        for (int i = 1; i < args.length; i++) {
            String[] parts = args[i].split("=", 2);
            MessageProducer in = session.createProducer(session.createQueue(parts[0] + ".in"));
            for (int n = 1; n <= MESSAGES; n++) {
                in.send(numbered(session.createMessage(), n));
            }
            in.close();
            names.add(parts[0]);
            threads.add(new Thread(() -> System.out.println("moved " + parts[0] + " " + move(parts[0], parts[1]))));
        }
        session.commit();
        threads.forEach(Thread::start);
        for (Thread thread : threads) {
            thread.join();
        }
        new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8)).readLine();
        for (String name : names) {
            System.out.println("left " + name + " in=" + contents(session, name + ".in")
                + " out=" + contents(session, name + ".out"));
        }
        direct.close();
    }

    private static Message numbered(Message m, int n) throws JMSException {
        m.setIntProperty(NUMBER, n);
        return m;
    }

    /** Returns the kinds of error that the application has met. */
    private static TreeSet<String> move(String name, String address) {
        TreeSet<String> errors = new TreeSet<>();
        try {
            Connection connection = Clients.factory(address, Clients.failover()).createConnection();
            Session session = connection.createSession(true, Session.SESSION_TRANSACTED);
            MessageConsumer in = session.createConsumer(session.createQueue(name + ".in"));
            MessageProducer out = session.createProducer(session.createQueue(name + ".out"));
            connection.start();
            int next = 1;
            while (next <= MESSAGES) {
                String error = transfer(session, in, out, next);
                if (error == null) {
                    next++;
                } else {
                    errors.add(error);
                }
            }
            connection.close();
        } catch (JMSException | IllegalStateException e) {
            e.printStackTrace();
            errors.add("FAILED: " + e.toString().replace('\n', ' '));
        }
        return errors;
    }

    /** Returns null after a commit, and otherwise why there was none. It throws if the outcome is unknown. */
    private static String transfer(Session session, MessageConsumer in, MessageProducer out, int next)
            throws JMSException {
        try {
            Message m = in.receive(PATIENCE_MILLIS);
            if (m == null || m.getIntProperty(NUMBER) != next) {
                throw new IllegalStateException("expected message " + next + ", got "
                    + (m == null ? "none" : m.getIntProperty(NUMBER)));
            }
            out.send(numbered(session.createBytesMessage(), next)); // a relay can tell the two types apart
        } catch (JMSException e) {
            session.rollback();
            return "interrupted";
        }
        try {
            session.commit();
            return null;
        } catch (TransactionRolledBackException e) {
            return "rolled back";
        }
    }

    private static List<Integer> contents(Session session, String queue) throws JMSException {
        List<Integer> numbers = new ArrayList<>();
        var browser = session.createBrowser(session.createQueue(queue));
        for (var all = browser.getEnumeration(); all.hasMoreElements();) {
            numbers.add(((Message) all.nextElement()).getIntProperty(NUMBER));
        }
        browser.close();
        return numbers;
    }
}
