package oncemq;

import io.github.oncemq.jms.OncemqConnectionFactory;
import jakarta.jms.*;

/** Sends numbered messages through the JMS layer, and commits each, until its input ends (S7). */
public final class Sender {
    public static void main(String[] args) throws Exception {
        Flags flags = new Flags("sender", args);
        long commitCounter = 0;
        long rolledBack = 0;
        try (Connection connection = new OncemqConnectionFactory(flags.urls).createConnection()) {
            connection.start();
            Session session = connection.createSession(true, Session.SESSION_TRANSACTED);
            MessageProducer producer = session.createProducer(session.createQueue(flags.queue));
            Thread input = Flags.readInput();
            while (input.isAlive()) {
                long counter = commitCounter + 1;
                try {
                    Message m = session.createTextMessage("message " + counter);
                    m.setLongProperty("counter", counter);
                    producer.send(m);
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
        flags.report("sender", commitCounter, rolledBack);
    }
}
