import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.MessageConsumer;
import jakarta.jms.MessageProducer;
import jakarta.jms.Session;
import jakarta.jms.TransactionRolledBackException;
import java.util.ArrayList;
import java.util.ConcurrentModificationException;
import java.util.List;

/** What a client reports about a call that a failover may have interrupted, and how tests learn the truth. */
final class Attempts {
    /** The property that numbers the messages of a test. */
    static final String NUMBER = "number";

    /** What the application is told. */
    enum Outcome { COMMITTED, ROLLED_BACK, UNKNOWN }

    private Attempts() {
    }

    static Outcome commit(Session session) {
        try {
            session.commit();
            return Outcome.COMMITTED;
        } catch (TransactionRolledBackException e) {
            return Outcome.ROLLED_BACK;
        } catch (JMSException e) {
            e.printStackTrace();
            // In a failover, this client changes a map while commit reads it. It then rolls back, with any broker.
            boolean ownRace = Clients.name().equals("activemq-6.4.0")
                && e.getCause() instanceof ConcurrentModificationException;
            return ownRace ? Outcome.ROLLED_BACK : Outcome.UNKNOWN;
        }
    }

    static Message numbered(Session session, int number) throws JMSException {
        Message m = session.createMessage();
        m.setIntProperty(NUMBER, number);
        return m;
    }

    /** Consumes a queue up to an end mark that it sends itself, and returns the numbers of the messages. */
    static List<Integer> drain(Session session, String name) throws JMSException {
        List<Integer> numbers = new ArrayList<>();
        MessageProducer producer = session.createProducer(session.createQueue(name));
        producer.send(session.createMessage());
        producer.close();
        MessageConsumer consumer = session.createConsumer(session.createQueue(name));
        for (Message m = consumer.receive(); m.propertyExists(NUMBER); m = consumer.receive()) {
            numbers.add(m.getIntProperty(NUMBER));
        }
        consumer.close();
        return numbers;
    }
}
