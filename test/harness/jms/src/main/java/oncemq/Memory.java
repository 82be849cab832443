package oncemq;

import io.github.oncemq.jms.OncemqConnectionFactory;
import jakarta.jms.Connection;
import jakarta.jms.JMSException;
import jakarta.jms.MessageConsumer;
import jakarta.jms.MessageProducer;
import jakarta.jms.Session;
import java.lang.management.ManagementFactory;
import org.apache.qpid.jms.JmsConnection;
import org.apache.qpid.jms.JmsSendTimedOutException;

/**
 * Makes calls through our factory, and prints the live heap in bytes after a warm-up and at the end. The arguments are
 * a URI and the number of calls between the two. The queue "work" must give up a message at its first failure, and
 * "full" must hold its senders after one message.
 */
public final class Memory {
    private static final int BATCH = 10;
    private static final int CALLS_PER_ROUND = 7 * BATCH + 8;
    private static final int WARM_UP_ROUNDS = 400;

    /** A call that must fail. */
    private interface Call {
        void run() throws JMSException;
    }

    private final Connection connection;
    private final Session session;
    private final MessageProducer producer;
    private final MessageConsumer consumer;
    private final MessageProducer held;

    private Memory(Connection connection, Connection impatient) throws JMSException {
        this.connection = connection;
        session = connection.createSession(Session.SESSION_TRANSACTED);
        producer = session.createProducer(session.createQueue("work"));
        consumer = session.createConsumer(session.createQueue("work"));
        connection.start();

        session.createProducer(session.createQueue("full")).send(session.createMessage());
        session.commit();
        held = impatient.createSession().createProducer(session.createQueue("full"));
        ((JmsConnection) impatient).setSendTimeout(1);
    }

    /** Fails if a call has another result than expected. */
    public static void main(String[] args) throws JMSException {
        OncemqConnectionFactory factory = new OncemqConnectionFactory(args[0]);
        try (Connection connection = factory.createConnection(); Connection impatient = factory.createConnection()) {
            Memory program = new Memory(connection, impatient);
            System.out.println(program.heapAfter(WARM_UP_ROUNDS));
            System.out.println(program.heapAfter(Integer.parseInt(args[1]) / CALLS_PER_ROUND + 1));
        }
    }

    private long heapAfter(int rounds) throws JMSException {
        for (int i = 0; i < rounds; i++) {
            moveBatch();
            session.commit();
            moveBatch();
            session.rollback();
            abandonWaits();
            useShortSession();
        }
        System.gc();
        return ManagementFactory.getMemoryMXBean().getHeapMemoryUsage().getUsed();
    }

    private void moveBatch() throws JMSException {
        for (int i = 0; i < BATCH; i++) {
            producer.send(session.createTextMessage("work"));
        }
        session.commit();
        for (int i = 0; i < BATCH; i++) {
            consumer.receive();
        }
    }

    private void abandonWaits() throws JMSException {
        for (int i = 0; i < BATCH; i++) {
            if (consumer.receive(1) != null) {
                throw new AssertionError("a message has come back");
            }
            mustThrow(JmsSendTimedOutException.class, () -> held.send(session.createMessage()));
            Thread.currentThread().interrupt();
            mustThrow(JMSException.class, consumer::receive);
            Thread.interrupted();
        }
    }

    private void useShortSession() throws JMSException {
        try (Session brief = connection.createSession(Session.SESSION_TRANSACTED)) {
            brief.createConsumer(brief.createQueue("empty")).receiveNoWait();
        }
    }

    private static void mustThrow(Class<? extends JMSException> type, Call call) throws JMSException {
        try {
            call.run();
            throw new AssertionError("no " + type.getSimpleName());
        } catch (JMSException e) {
            if (!type.isInstance(e)) {
                throw e;
            }
        }
    }
}
