package promotions;

import com.zaxxer.hikari.HikariDataSource;
import io.github.oncemq.jms.DatabaseRetry;
import io.github.oncemq.jms.Inbox;
import io.github.oncemq.jms.OncemqConnectionFactory;
import io.github.oncemq.jms.Outbox;
import io.github.oncemq.jms.OutboxMessage;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.Session;
import java.sql.Connection;
import java.sql.PreparedStatement;
import java.sql.ResultSet;
import java.sql.SQLException;

/** Two workers and a relay for booking_services_test.go, without Spring: PlainWorker BROKER DATABASE. */
public final class PlainWorker {
    private static final HikariDataSource POOL = new HikariDataSource();
    private static final Inbox INBOX = new Inbox("java");
    private static final Outbox OUTBOX = new Outbox("java.outbox");

    private PlainWorker() {}

    public static void main(String[] args) throws JMSException, SQLException {
        OncemqConnectionFactory factory = new OncemqConnectionFactory(args[0] + "?jms.prefetchPolicy.all=1");
        POOL.setJdbcUrl(args[1]);
        INBOX.createTable(POOL);
        OUTBOX.createTable(POOL);
        OUTBOX.startRelay(POOL, factory);
        jakarta.jms.Connection broker = factory.createConnection();
        for (int i = 0; i < 2; i++) {
            Session session = broker.createSession(Session.SESSION_TRANSACTED);
            session.createConsumer(session.createQueue("orders.java")).setMessageListener(m -> handle(session, m));
        }
        broker.start();
    }

    private static void handle(Session session, Message order) {
        try {
            DatabaseRetry.run(POOL, db -> {
                if (INBOX.record(db, order)) {
                    book(db, order.getBody(String.class));
                }
            });
            session.commit();
        } catch (JMSException | SQLException e) {
            e.printStackTrace();
            System.exit(1);
        }
    }

    private static void book(Connection db, String order) throws SQLException {
        try (PreparedStatement statement = db.prepareStatement("SELECT book(?)")) {
            statement.setString(1, order);
            ResultSet receipt = statement.executeQuery();
            receipt.next();
            OUTBOX.add(db, OutboxMessage.to("receipts.java").text(receipt.getString(1)));
        }
    }
}
