import jakarta.jms.BytesMessage;
import jakarta.jms.Connection;
import jakarta.jms.ConnectionFactory;
import jakarta.jms.JMSException;
import jakarta.jms.MessageConsumer;
import jakarta.jms.MessageProducer;
import jakarta.jms.Session;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.ThreadLocalRandom;
import org.apache.activemq.ActiveMQConnectionFactory;

/**
 * Measures commits per second with ActiveMQ's client and persistent messages of 1 KiB. Each line of input has a URL,
 * "transaction" or "transfer", a number of connections and a time in ms. The answer is "rate" and the result.
 *
 * <p>A transaction sends ten messages to a queue that all connections share. A transfer receives one message from the
 * connection's own queue and sends one to it, so that the input never runs out. The queues are emptied afterwards,
 * which fails if a message is missing.
 */
public final class CommitRate {
    private static final int BATCH = 10;
    private static final int STOCK = 200;
    // Less than the 200 messages that Classic pages in at a time.
    private static final int DRAIN_BATCH = 100;
    private static final long PATIENCE_MILLIS = 60_000;

    private final Connection connection;
    private final Session session;
    private final MessageProducer out;
    private final byte[] body = new byte[1024];
    private MessageConsumer in;
    private int stored;

    private CommitRate(ConnectionFactory factory, String queue) throws JMSException {
        ThreadLocalRandom.current().nextBytes(body);
        connection = factory.createConnection();
        connection.start();
        session = connection.createSession(true, Session.SESSION_TRANSACTED);
        out = session.createProducer(session.createQueue(queue));
    }

    /** Serves the standard input. */
    public static void main(String[] args) throws Exception {
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = input.readLine(); line != null; line = input.readLine()) {
            String[] words = line.split(" ");
            System.out.println("rate " + measure(new ActiveMQConnectionFactory(words[0]), words[1].equals("transfer"),
                Integer.parseInt(words[2]), Long.parseLong(words[3])));
        }
    }

    private static double measure(ConnectionFactory factory, boolean transfers, int connections, long millis)
            throws Exception {
        List<CommitRate> workers = new ArrayList<>();
        List<Callable<Integer>> tasks = new ArrayList<>();
        for (int i = 0; i < connections; i++) {
            CommitRate worker = new CommitRate(factory, transfers ? "transfers" + i : "transactions");
            if (transfers) {
                worker.commit(0, STOCK);
                worker.commit(1, 1);
            }
            workers.add(worker);
            tasks.add(() -> worker.repeat(transfers, millis));
        }
        ExecutorService threads = Executors.newFixedThreadPool(connections);
        long start = System.nanoTime();
        int commits = 0;
        for (Future<Integer> result : threads.invokeAll(tasks)) {
            commits += result.get();
        }
        double rate = commits * 1e9 / (System.nanoTime() - start);
        threads.shutdown();
        for (CommitRate worker : workers) {
            while (worker.stored > 0) {
                worker.commit(Math.min(worker.stored, DRAIN_BATCH), 0);
            }
            worker.connection.close();
        }
        return rate;
    }

    private int repeat(boolean transfers, long millis) throws JMSException {
        long end = System.nanoTime() + millis * 1_000_000;
        int commits = 0;
        while (System.nanoTime() < end) {
            commit(transfers ? 1 : 0, transfers ? 1 : BATCH);
            commits++;
        }
        return commits;
    }

    private void commit(int receives, int sends) throws JMSException {
        if (receives > 0 && in == null) {
            in = session.createConsumer(out.getDestination());
        }
        for (int i = 0; i < receives; i++) {
            if (in.receive(PATIENCE_MILLIS) == null) {
                throw new IllegalStateException("a committed message is missing");
            }
        }
        for (int i = 0; i < sends; i++) {
            BytesMessage m = session.createBytesMessage();
            m.writeBytes(body);
            out.send(m);
        }
        session.commit();
        stored += sends - receives;
    }
}
