package oncemq;

import io.github.oncemq.jms.OncemqConnectionFactory;
import jakarta.jms.*;

/**
 * Receives and commits numbered messages through the JMS layer, and exits with status 1 on a gap or a repeat (S7).
 * It stops when its standard input ends.
 */
public final class Receiver {
    public static void main(String[] args) throws Exception {
        Flags flags = new Flags("receiver", args);
        long commitCounter = 0;
        long rolledBack = 0;
        try (Connection connection = new OncemqConnectionFactory(flags.urls).createConnection()) {
            connection.start();
            Session session = connection.createSession(true, Session.SESSION_TRANSACTED);
            MessageConsumer consumer = session.createConsumer(session.createQueue(flags.queue));
            Thread input = Flags.readInput();
            while (input.isAlive()) {
                try {
                    Message m = consumer.receive(1000);
                    if (m == null) {
                        continue;
                    }
                    long counter = m.getLongProperty("counter");
                    if (counter != commitCounter + 1) {
                        System.err.printf("receiver: got counter %d after %d committed (delivery %d): %s%n",
                                counter, commitCounter, m.getIntProperty("JMSXDeliveryCount"),
                                counter <= commitCounter ? "repeat" : "gap");
                        flags.report("receiver", commitCounter, rolledBack);
                        System.exit(1);
                    }
                    session.commit();
                    commitCounter = counter;
                } catch (TransactionRolledBackException e) {
                    rolledBack++;
                } catch (JMSException e) {
                    session.rollback();
                    rolledBack++;
                }
                if (flags.pauseMillis > 0) {
                    Thread.sleep(flags.pauseMillis);
                }
            }
        }
        flags.report("receiver", commitCounter, rolledBack);
    }
}
