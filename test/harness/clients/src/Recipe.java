import jakarta.jms.Connection;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.MessageConsumer;
import jakarta.jms.MessageProducer;
import jakarta.jms.Session;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicLong;
import java.util.stream.IntStream;

/**
 * Follows HornetQ's advice for failover: repeat a transaction that was rolled back, and repeat one with an unknown
 * outcome under the same duplicate IDs. One session sends numbered orders, and another moves them to a second queue.
 *
 * <p>Every attempt also sends a witness without a duplicate ID, so the witnesses show which attempts really committed.
 *
 * <p>The argument is the address of one node. The commands on standard input are "run N", which answers "ran" once each
 * session has committed N transactions that began after it; "pause"; and "audit", which prints the result.
 */
public final class Recipe {
    private static final int BATCH = 3;
    private static final long RECEIVE_MILLIS = 20;
    private static final AtomicInteger ATTEMPTS = new AtomicInteger();
    private static final AtomicLong LONGEST_NANOS = new AtomicLong();
    private static final Object LOCK = new Object();

    // Guarded by LOCK.
    private static final Map<Integer, Attempts.Outcome> OUTCOMES = new TreeMap<>();
    private static boolean paused = true;
    private static boolean ending;

    private Recipe() {
    }

    /** Runs the sessions. */
    public static void main(String[] args) throws Exception {
        Thread.setDefaultUncaughtExceptionHandler((thread, e) -> {
            e.printStackTrace();
            Runtime.getRuntime().halt(1);
        });
        // No call may hang until its time-out. With this one, such a call stops the test.
        Connection connection = Clients.factory(args[0], Clients.failover("callTimeout=3600000")).createConnection();
        Orders orders = new Orders(connection);
        Shipping shipping = new Shipping(connection, orders);
        connection.start();
        orders.start();
        shipping.start();
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = in.readLine(); !line.equals("audit"); line = in.readLine()) {
            synchronized (LOCK) {
                paused = line.equals("pause");
                LOCK.notifyAll();
                if (!paused) {
                    awaitCommits(Integer.parseInt(line.split(" ")[1]), orders, shipping);
                    System.out.println("ran");
                }
            }
        }
        synchronized (LOCK) {
            ending = true;
            LOCK.notifyAll();
        }
        orders.join();
        shipping.join();
        audit(connection.createSession(false, Session.AUTO_ACKNOWLEDGE), orders.sent);
        connection.close();
    }

    private static void awaitCommits(int count, Worker... workers) throws InterruptedException {
        int first = ATTEMPTS.get();
        for (Worker w : workers) {
            while (w.committed.size() < count || w.committed.get(w.committed.size() - count) <= first) {
                LOCK.wait();
            }
        }
    }

    private static void audit(Session session, int sent) throws JMSException {
        List<Integer> shipped = Attempts.drain(session, "shipped");
        Set<Integer> distinct = new HashSet<>(shipped);
        Set<Integer> applied = new HashSet<>(Attempts.drain(session, "witnesses"));
        Map<String, Integer> counts = new TreeMap<>();
        OUTCOMES.forEach((attempt, outcome) ->
            counts.merge(outcome + (applied.contains(attempt) ? "/applied" : "/absent"), 1, Integer::sum));
        System.out.println("outcomes " + counts);
        System.out.println("longest " + LONGEST_NANOS.get() + "ns");
        System.out.println("audit lost=" + IntStream.range(0, sent).filter(n -> !distinct.contains(n)).count()
            + " duplicated=" + (shipped.size() - distinct.size())
            + " misordered=" + IntStream.range(1, shipped.size())
                .filter(i -> shipped.get(i) < shipped.get(i - 1)).count()
            + " false=" + (counts.getOrDefault("COMMITTED/absent", 0) + counts.getOrDefault("ROLLED_BACK/applied", 0)));
    }

    /** A session that repeats transactions. */
    private abstract static class Worker extends Thread {
        final Session session;
        final MessageProducer producer;
        /** The numbers of its attempts that were reported as committed. Guarded by LOCK. */
        final List<Integer> committed = new ArrayList<>();
        private final MessageProducer witnesses;

        Worker(Connection connection, String target) throws JMSException {
            session = connection.createSession(true, Session.SESSION_TRANSACTED);
            producer = session.createProducer(session.createQueue(target));
            witnesses = session.createProducer(session.createQueue("witnesses"));
        }

        /** Does the work of one transaction, and returns false if there was none. */
        abstract boolean work() throws JMSException;

        /** Hears what the application is told, and returns whether it may stop here. */
        abstract boolean conclude(Attempts.Outcome outcome);

        @Override
        public void run() {
            for (boolean mayStop = false; !(awaitTurn() && mayStop);) {
                int attempt = ATTEMPTS.incrementAndGet();
                long start = System.nanoTime();
                Attempts.Outcome outcome = attempt(attempt);
                LONGEST_NANOS.accumulateAndGet(System.nanoTime() - start, Math::max);
                synchronized (LOCK) {
                    mayStop = conclude(outcome);
                    if (outcome != null) {
                        OUTCOMES.put(attempt, outcome);
                    }
                    if (outcome == Attempts.Outcome.COMMITTED) {
                        committed.add(attempt);
                        LOCK.notifyAll();
                    }
                }
            }
        }

        /** Waits while the program is paused, and returns whether it is ending. */
        private static boolean awaitTurn() {
            synchronized (LOCK) {
                while (paused && !ending) {
                    try {
                        LOCK.wait();
                    } catch (InterruptedException e) {
                        throw new IllegalStateException(e);
                    }
                }
                return ending;
            }
        }

        /** Returns null if there was nothing to commit. */
        private Attempts.Outcome attempt(int number) {
            try {
                if (!work()) {
                    return null;
                }
                witnesses.send(Attempts.numbered(session, number));
                return Attempts.commit(session);
            } catch (JMSException e) {
                rollBack();
                return Attempts.Outcome.ROLLED_BACK;
            }
        }

        private void rollBack() {
            while (true) {
                try {
                    session.rollback();
                    return;
                } catch (jakarta.jms.IllegalStateException e) {
                    throw new IllegalStateException("the session did not survive", e);
                } catch (JMSException e) {
                    System.err.println("repeating an interrupted rollback: " + e);
                }
            }
        }
    }

    /** Sends batches of orders until each is known to have committed. */
    private static final class Orders extends Worker {
        private volatile int sent;

        Orders(Connection connection) throws JMSException {
            super(connection, "orders");
        }

        @Override
        boolean work() throws JMSException {
            for (int n = sent; n < sent + BATCH; n++) {
                Message m = Attempts.numbered(session, n);
                m.setStringProperty(Clients.family().equals("hornetq") ? "_HQ_DUPL_ID" : "_AMQ_DUPL_ID", "order-" + n);
                producer.send(m);
            }
            return true;
        }

        @Override
        boolean conclude(Attempts.Outcome outcome) {
            if (outcome == Attempts.Outcome.COMMITTED) {
                sent += BATCH;
            }
            return outcome == Attempts.Outcome.COMMITTED;
        }
    }

    /** Moves the orders. It needs no duplicate IDs, because an order comes back only if its move did not commit. */
    private static final class Shipping extends Worker {
        private final MessageConsumer consumer;
        private final Orders orders;
        private boolean finished;

        Shipping(Connection connection, Orders orders) throws JMSException {
            super(connection, "shipped");
            this.consumer = session.createConsumer(session.createQueue("orders"));
            this.orders = orders;
        }

        @Override
        boolean work() throws JMSException {
            boolean complete = !orders.isAlive();
            int moved = 0;
            for (Message m = consumer.receive(RECEIVE_MILLIS); m != null;) {
                producer.send(Attempts.numbered(session, m.getIntProperty(Attempts.NUMBER)));
                m = ++moved < BATCH ? consumer.receive(RECEIVE_MILLIS) : null;
            }
            finished = complete && moved == 0;
            return moved > 0;
        }

        @Override
        boolean conclude(Attempts.Outcome outcome) {
            return finished;
        }
    }
}
