import jakarta.jms.Connection;
import jakarta.jms.ConnectionFactory;
import jakarta.jms.MessageConsumer;
import jakarta.jms.MessageProducer;
import jakarta.jms.Session;
import java.util.Map;

/**
 * Does one operation for each empty line of input, and prints "ready" in between. The arguments are ADDRESS OPERATION
 * QUEUE. The operation is "send", "transaction" (10 sends), "worker" (a receive, a send to "out" and a commit) or
 * "acknowledge" (a receive without a transaction).
 * The system property "factory" can name a factory's class, which then gets ADDRESS as its URI.
 */
public final class Repeat {
    private static final int BATCH = 10;

    private Repeat() {
    }

    /** Runs the program. */
    public static void main(String[] args) throws Exception {
        String type = System.getProperty("factory");
        ConnectionFactory factory = type == null ? Clients.factory(args[0])
            : (ConnectionFactory) Class.forName(type).getConstructor(String.class).newInstance(args[0]);
        String operation = args[1];
        boolean transacted = operation.equals("transaction") || operation.equals("worker");
        boolean receives = operation.equals("acknowledge") || operation.equals("worker");
        int sends = Map.of("transaction", BATCH, "acknowledge", 0).getOrDefault(operation, 1);

        Connection connection = factory.createConnection();
        connection.start();
        Session session = connection.createSession(transacted, Session.AUTO_ACKNOWLEDGE);
        MessageConsumer consumer = receives ? session.createConsumer(Clients.queue(args[2])) : null;
        MessageProducer producer = session.createProducer(Clients.queue("out"));
        for (System.out.println("ready"); System.in.read() >= 0; System.out.println("ready")) {
            if (receives) {
                consumer.receive();
            }
            for (int i = 0; i < sends; i++) {
                producer.send(session.createTextMessage("x"));
            }
            if (transacted) {
                session.commit();
            }
        }
    }
}
