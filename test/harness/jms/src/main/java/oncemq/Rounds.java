package oncemq;

import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.MessageConsumer;
import jakarta.jms.MessageProducer;
import jakarta.jms.Session;
import jakarta.jms.TransactionRolledBackException;
import java.net.URI;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import org.apache.qpid.jms.JmsConnection;
import org.apache.qpid.jms.JmsConnectionListener;
import org.apache.qpid.jms.message.JmsInboundMessageDispatch;

/**
 * Moves numbered messages from "in" to "out" in transactions while the test kills the connection's node, once in each
 * round. It fails at a wrong order, a wrong redelivered flag, a stall, or more than one rollback for one kill.
 */
final class Rounds implements JmsConnectionListener {
    private static final int MESSAGES = 200;
    private static final long PATIENCE = 100_000;

    private final JmsConnection connection;
    private final Runnable kill;
    private final Session session;
    private final MessageConsumer in;
    private final MessageProducer out;
    private final Semaphore prefetched = new Semaphore(0);
    private final Semaphore restored = new Semaphore(0);
    private volatile int last; // the last number of this round
    private int committed;
    private int highestSeen;
    private int killAt;
    private boolean racing; // the kill is requested, and may come at any moment
    private int rollbacks;

    Rounds(JmsConnection connection, Runnable kill) throws JMSException {
        this.connection = connection;
        this.kill = kill;
        connection.addConnectionListener(this);
        session = connection.createSession(Session.SESSION_TRANSACTED);
        in = session.createConsumer(session.createQueue("in"));
        out = session.createProducer(session.createQueue("out"));
    }

    /** Plays one round, and returns its number of rollbacks. */
    String play(int round) throws JMSException, InterruptedException {
        int first = last + 1;
        last += MESSAGES;
        killAt = first + round * 37 % (MESSAGES / 2);
        rollbacks = 0;
        restored.drainPermits();
        fill(first);
        // In two rounds of three, the transaction waits for the failover. In the third, the kill races the commits.
        Style style = Style.values()[round % Style.values().length];
        int batch = 1 + round / Style.values().length % 4;
        while (committed < last) {
            transact(batch, style);
        }
        if (rollbacks > 1) {
            throw new JMSException(rollbacks + " rollbacks for one kill");
        }
        checkOutput(first);
        return Integer.toString(rollbacks);
    }

    private enum Style { RECEIVE_AND_COMMIT, ROLL_BACK, RACE }

    /** Waits for the prefetch too: the client cannot tell who has seen a message that was lost on its way. */
    private void fill(int first) throws JMSException, InterruptedException {
        try (Session filler = connection.createSession(Session.SESSION_TRANSACTED)) {
            MessageProducer producer = filler.createProducer(filler.createQueue("in"));
            for (int n = first; n <= last; n++) {
                Message message = filler.createMessage();
                message.setIntProperty("n", n);
                producer.send(message);
            }
            prefetched.drainPermits();
            filler.commit();
        }
        await(prefetched, "the prefetch");
    }

    private void transact(int batch, Style style) throws JMSException, InterruptedException {
        int previous = committed;
        boolean restarted = false;
        for (int taken = 0; taken < batch && previous < last; taken++) {
            int n = move();
            if (taken > 0 && n == committed + 1) {
                restarted = true; // the failover has returned what this transaction had
            } else if (n != previous + 1) {
                throw new JMSException("wrong order: " + n + " after " + previous);
            }
            previous = n;
            if (n == killAt) {
                kill.run();
                killAt = 0;
                racing = style == Style.RACE;
                if (style != Style.RACE) {
                    await(restored, "the failover");
                }
                if (style == Style.ROLL_BACK) {
                    session.rollback();
                    rollbacks++;
                    return;
                } else if (style == Style.RECEIVE_AND_COMMIT) {
                    taken = Math.min(taken, batch - 2); // at least one more, on the new connection
                    previous = committed;
                    restarted = true;
                }
            } else if (racing && n == last) { // the race must not outlast its round
                racing = false;
                await(restored, "the failover");
            }
        }
        commit(previous, restarted);
    }

    private void commit(int through, boolean restarted) throws JMSException {
        try {
            session.commit();
        } catch (TransactionRolledBackException e) {
            rollbacks++;
            return;
        }
        if (restarted) {
            throw new JMSException("a transaction committed although a failover had interrupted it");
        }
        committed = through;
    }

    private int move() throws JMSException {
        Message message = receive(in, "in");
        int n = message.getIntProperty("n");
        if (message.getJMSRedelivered() != n <= highestSeen) {
            throw new JMSException("wrong flag: " + n + " has redelivered " + message.getJMSRedelivered());
        }
        highestSeen = Math.max(highestSeen, n);
        out.send(message);
        return n;
    }

    private void checkOutput(int first) throws JMSException {
        try (Session reader = connection.createSession(Session.SESSION_TRANSACTED)) {
            MessageConsumer results = reader.createConsumer(reader.createQueue("out"));
            for (int n = first; n <= last; n++) {
                int got = receive(results, "out").getIntProperty("n");
                if (got != n) {
                    throw new JMSException("the output has " + got + " in place of " + n);
                }
            }
            if (results.receiveNoWait() != null || in.receiveNoWait() != null) {
                throw new JMSException("a message is left after " + last);
            }
            reader.commit();
        }
    }

    private Message receive(MessageConsumer consumer, String queue) throws JMSException {
        Message message = consumer.receive(PATIENCE);
        if (message == null) {
            throw new JMSException("stall: nothing came from " + queue + " with " + committed + " committed");
        }
        return message;
    }

    private static void await(Semaphore event, String what) throws JMSException, InterruptedException {
        if (!event.tryAcquire(PATIENCE, TimeUnit.MILLISECONDS)) {
            throw new JMSException("stall: waited in vain for " + what);
        }
    }

    @Override
    public void onConnectionRestored(URI node) {
        restored.release();
    }

    @Override
    public void onInboundMessage(JmsInboundMessageDispatch envelope) {
        try {
            if (envelope.getMessage().getIntProperty("n") == last) {
                prefetched.release();
            }
        } catch (JMSException e) {
            throw new IllegalStateException(e);
        }
    }

    @Override
    public void onConnectionEstablished(URI node) {}

    @Override
    public void onConnectionInterrupted(URI node) {}

    @Override
    public void onConnectionFailure(Throwable cause) {}

    @Override
    public void onSessionClosed(Session closed, Throwable cause) {}

    @Override
    public void onConsumerClosed(MessageConsumer closed, Throwable cause) {}

    @Override
    public void onProducerClosed(MessageProducer closed, Throwable cause) {}
}
