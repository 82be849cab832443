import jakarta.jms.BytesMessage;
import jakarta.jms.Connection;
import jakarta.jms.Destination;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.MessageConsumer;
import jakarta.jms.MessageProducer;
import jakarta.jms.Session;
import java.util.BitSet;
import java.util.Random;

/**
 * Runs one step of an outage, for test/bench/compare. The arguments are "host:port", the step, a number of messages,
 * and a delay in milliseconds. The last line of output is "done N", with the number of messages that it has handled.
 */
public final class Backlog {
    private static final int BATCH = 500;
    /** How long a step may make no progress, in ms, besides the delay. */
    private static final long PATIENCE = 60_000;
    private static final Destination ORDERS = Clients.queue("orders");
    private static final Destination INVOICES = Clients.queue("invoices");

    private static volatile int done;

    private final Session session;
    private final int count;

    private Backlog(Session session, int count) {
        this.session = session;
        this.count = count;
    }

    /** Runs the step. */
    public static void main(String[] args) throws InterruptedException {
        long delay = Long.parseLong(args[3]);
        Thread step = new Thread(() -> run(args[0], args[1], Integer.parseInt(args[2]), delay));
        step.start();
        int before = -1;
        while (step.isAlive() && done > before) {
            before = done;
            step.join(args[1].equals("work") ? PATIENCE + delay : PATIENCE);
        }
        System.out.println("done " + done);
        Runtime.getRuntime().halt(0);
    }

    private static void run(String address, String step, int count, long delay) {
        try (Connection connection = Clients.factory(address, "consumerWindowSize=65536").createConnection()) {
            connection.setClientID(step);
            connection.start();
            Backlog backlog = new Backlog(connection.createSession(true, Session.SESSION_TRANSACTED), count);
            switch (step) {
                case "send" -> backlog.send(ORDERS, 0);
                case "schedule" -> backlog.send(ORDERS, delay);
                case "publish" -> backlog.publish();
                case "fail" -> backlog.fail();
                case "work" -> backlog.work();
                default -> throw new IllegalArgumentException(step);
            }
        } catch (JMSException e) {
            e.printStackTrace();
        }
    }

    private void publish() throws JMSException {
        session.createDurableSubscriber(Clients.topic("events"), "audit", "region = 'EU'", false).close();
        send(Clients.topic("events"), 0);
    }

    private void send(Destination to, long delay) throws JMSException {
        MessageProducer producer = session.createProducer(to);
        producer.setDeliveryDelay(delay);
        Random random = new Random(1);
        byte[] body = new byte[100];
        while (done < count) {
            int end = Math.min(count, done + BATCH);
            for (int number = done; number < end; number++) {
                BytesMessage message = session.createBytesMessage();
                random.nextBytes(body);
                message.writeBytes(body);
                message.setIntProperty("number", number);
                message.setStringProperty("region", "EU");
                producer.send(message);
            }
            session.commit();
            done = end;
        }
    }

    /** Rolls transactions back until every message has failed. */
    private void fail() throws JMSException {
        MessageConsumer orders = session.createConsumer(ORDERS);
        BitSet seen = new BitSet();
        while (done < count) {
            int end = Math.min(count, done + BATCH);
            for (int i = done; i < end; i++) {
                receiveNew(orders, seen);
            }
            session.rollback();
            done = end;
        }
    }

    /** Turns each order into an invoice, and consumes the invoices. */
    private void work() throws JMSException {
        MessageConsumer orders = session.createConsumer(ORDERS);
        MessageConsumer invoices = session.createConsumer(INVOICES);
        MessageProducer producer = session.createProducer(INVOICES);
        BitSet seenOrders = new BitSet();
        BitSet seenInvoices = new BitSet();
        while (done < count) {
            int end = Math.min(count, done + BATCH);
            for (int i = done; i < end; i++) {
                Message invoice = session.createMessage();
                invoice.setIntProperty("number", receiveNew(orders, seenOrders));
                producer.send(invoice);
            }
            session.commit();
            for (int i = done; i < end; i++) {
                receiveNew(invoices, seenInvoices);
            }
            session.commit();
            done = end;
        }
    }

    private static int receiveNew(MessageConsumer from, BitSet seen) throws JMSException {
        int number = from.receive().getIntProperty("number");
        if (seen.get(number)) {
            throw new JMSException("message " + number + " has come twice");
        }
        seen.set(number);
        return number;
    }
}
