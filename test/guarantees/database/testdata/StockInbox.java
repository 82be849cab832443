import io.github.oncemq.jms.Inbox;
import jakarta.jms.ConnectionFactory;
import jakarta.jms.MessageConsumer;
import jakarta.jms.MessageFormatRuntimeException;
import jakarta.jms.Session;
import java.sql.Connection;
import java.sql.DriverManager;

/** StockInbox BROKER DATABASE QUEUE COUNT records each message twice, over new connections, and prints the answers. */
public final class StockInbox {
    private StockInbox() {}

    public static void main(String[] args) throws Exception {
        ConnectionFactory factory = (ConnectionFactory) Class.forName("Clients") // of test/harness/clients
                .getMethod("factory", String.class, String[].class).invoke(null, args[0], new String[0]);
        StringBuilder answers = new StringBuilder("answers:");
        for (int round = 0; round < 2; round++) {
            try (jakarta.jms.Connection broker = factory.createConnection();
                    Connection db = DriverManager.getConnection(args[1])) {
                db.setAutoCommit(false);
                broker.start();
                Session session = broker.createSession(true, Session.SESSION_TRANSACTED);
                MessageConsumer consumer = session.createConsumer(session.createQueue(args[2]));
                for (int i = 0; i < Integer.parseInt(args[3]); i++) {
                    try {
                        answers.append(new Inbox(args[2]).record(db, consumer.receive()) ? " new" : " repeat");
                    } catch (MessageFormatRuntimeException e) {
                        answers.append(" refused");
                    }
                }
                db.commit();
            }
        }
        System.out.println(answers);
    }
}
