import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.MessageConsumer;
import jakarta.jms.MessageFormatException;
import jakarta.jms.Session;
import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.PreparedStatement;
import java.sql.SQLException;
import java.util.List;
import org.apache.qpid.jms.JmsConnectionFactory;
import org.apache.qpid.jms.message.JmsMessageSupport;

/**
 * Does the same as main.go with plain Qpid JMS and JDBC: it acknowledges after the database has committed, and detects
 * repeats. It needs qpid-jms-client and the PostgreSQL driver, which "make build-jms" fetches:
 *
 * <pre>
 * export DATABASE_URL='jdbc:postgresql://db/bank?socketTimeout=30'
 * java -cp 'test/harness/jms/target/lib/*' examples/database/Payments.java amqp://127.0.0.1:5672
 * </pre>
 */
public final class Payments {
    /** SQLSTATEs, and classes of them, that are not the message's fault: conflicts, outages and setup errors. */
    private static final List<String> TRANSIENT = List.of(
        "08", "25006", "25P03", "25P04", "26000", "28", "3D", "3F", "40001", "40003", "40P01",
        "42501", "42703", "42P01", "53", "55", "57", "58", "72", "XX001", "XX002");

    public static void main(String[] args) throws JMSException, InterruptedException {
        String uri = "failover:(" + args[0] + ")?jms.prefetchPolicy.all=100";
        jakarta.jms.Connection broker = new JmsConnectionFactory(uri).createConnection();
        Session session = broker.createSession(Session.CLIENT_ACKNOWLEDGE);
        MessageConsumer payments = session.createConsumer(session.createQueue("payments"));
        broker.start();
        while (true) {
            try (Connection db = DriverManager.getConnection(System.getenv("DATABASE_URL"))) {
                db.setAutoCommit(false);
                while (true) {
                    handle(db, payments.receive());
                }
            } catch (SQLException e) {
                System.err.println(e.getMessage());
                Thread.sleep(200);
            }
        }
    }

    /** Settles the message in every case. Throws SQLException if the database is unusable for now. */
    private static void handle(Connection db, Message m) throws JMSException, SQLException {
        try {
            book(db, m.getStringProperty("id"), m.getStringProperty("account"), m.getLongProperty("amount"));
            m.acknowledge(); // if this is lost, the redelivered message changes nothing
        } catch (MessageFormatException | NumberFormatException e) {
            System.err.println("invalid payment: " + e);
            settle(m, JmsMessageSupport.REJECTED); // a dead letter at once
        } catch (SQLException e) {
            String state = e.getSQLState();
            if (state == null || TRANSIENT.stream().anyMatch(state::startsWith)) {
                settle(m, JmsMessageSupport.RELEASED); // comes again, and does not count as a failure
                throw e;
            }
            System.err.println(e.getMessage());
            settle(m, JmsMessageSupport.MODIFIED_FAILED); // an hour of failures makes it a dead letter
            db.rollback();
        }
    }

    /** Tells the broker of a failure. Session.recover() does not: Qpid JMS redelivers from its own buffer. */
    private static void settle(Message m, int outcome) throws JMSException {
        m.setIntProperty(JmsMessageSupport.JMS_AMQP_ACK_TYPE, outcome);
        m.acknowledge();
    }

    /** May be called any number of times for one payment. */
    private static void book(Connection db, String id, String account, long amount) throws SQLException {
        // An insert is recognised by its unique key, and an update by its where clause, which finds no row the second time.
        // A repeat still writes, so that its commit waits for a standby.
        update(db, "INSERT INTO payments VALUES (?, ?, ?) ON CONFLICT (id) DO UPDATE SET booked = payments.booked",
                id, account, amount);
        if (update(db, "UPDATE payments SET booked = true WHERE id = ? AND NOT booked", id) == 1) {
            update(db, "UPDATE accounts SET balance = balance + ? WHERE name = ?", amount, account);
        }
        db.commit();
    }

    private static int update(Connection db, String sql, Object... values) throws SQLException {
        try (PreparedStatement statement = db.prepareStatement(sql)) {
            for (int i = 0; i < values.length; i++) {
                statement.setObject(i + 1, values[i]);
            }
            return statement.executeUpdate();
        }
    }
}
