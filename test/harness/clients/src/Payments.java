import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.MessageConsumer;
import jakarta.jms.MessageFormatException;
import jakarta.jms.Session;
import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.PreparedStatement;
import java.sql.SQLException;

/**
 * Books the payments of examples/database with nothing but the JMS API: it acknowledges after the database has
 * committed, and recognises repeats. The argument is the list of nodes, and DATABASE_URL names the database.
 */
public final class Payments {
    private static final long PAUSE_MILLIS = 200;

    private Connection db;

    private Payments() {
    }

    /** Runs until it is killed. */
    public static void main(String[] args) throws InterruptedException {
        Payments worker = new Payments();
        while (true) {
            try {
                worker.consume(args[0].replace("amqp://", ""));
            } catch (JMSException e) {
                System.err.println("connecting again: " + e);
                Thread.sleep(PAUSE_MILLIS);
            }
        }
    }

    private void consume(String addresses) throws JMSException, InterruptedException {
        jakarta.jms.Connection broker = Clients.factory(addresses, Clients.failover()).createConnection();
        try {
            Session session = broker.createSession(false, Session.CLIENT_ACKNOWLEDGE);
            MessageConsumer payments = session.createConsumer(session.createQueue("payments"));
            broker.start();
            while (true) {
                try {
                    Message m = payments.receive();
                    if (m == null) {
                        return; // the client has given its connection up
                    }
                    book(m);
                    m.acknowledge(); // if this is lost, the redelivered message changes nothing
                } catch (JMSException | NumberFormatException | SQLException e) {
                    // After a failover, a session takes no acknowledgement until it is recovered. For an invalid
                    // payment, recovering counts a failure, and too many make it a dead letter.
                    System.err.println("recovering: " + e);
                    session.recover();
                }
            }
        } finally {
            broker.close();
        }
    }

    /** Keeps trying while the database is unusable, because JMS cannot return a message without blaming it. */
    private void book(Message m) throws JMSException, SQLException, InterruptedException {
        String id = m.getStringProperty("id");
        String account = m.getStringProperty("account");
        long amount = m.getLongProperty("amount");
        if (id == null) {
            throw new MessageFormatException("the payment has no id");
        }
        while (true) {
            try {
                bookOnce(id, account, amount);
                return;
            } catch (SQLException e) {
                String state = String.valueOf(e.getSQLState());
                if (state.startsWith("22") || state.startsWith("23")) { // bad data, or a violated constraint
                    db.rollback();
                    throw e;
                }
                System.err.println(e.getMessage());
                if (db != null) {
                    db.close();
                    db = null;
                }
                Thread.sleep(PAUSE_MILLIS);
            }
        }
    }

    private void bookOnce(String id, String account, long amount) throws SQLException {
        if (db == null) {
            db = DriverManager.getConnection(System.getenv("DATABASE_URL"));
            db.setAutoCommit(false);
        }
        // One statement: only the attempt that inserts the payment changes the balance.
        try (PreparedStatement statement = db.prepareStatement("WITH new AS (INSERT INTO payments"
                + " VALUES (?, ?, ?, true) ON CONFLICT DO NOTHING RETURNING account, amount)"
                + " UPDATE accounts SET balance = balance + new.amount FROM new WHERE name = new.account")) {
            statement.setString(1, id);
            statement.setString(2, account);
            statement.setLong(3, amount);
            statement.executeUpdate();
        }
        db.commit();
    }
}
