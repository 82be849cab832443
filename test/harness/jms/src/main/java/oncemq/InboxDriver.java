package oncemq;

import com.google.gson.FieldNamingPolicy;
import com.google.gson.Gson;
import com.google.gson.GsonBuilder;
import com.google.gson.JsonObject;
import com.google.gson.JsonParser;
import com.zaxxer.hikari.HikariDataSource;
import io.github.oncemq.jms.DatabaseRetry;
import io.github.oncemq.jms.Inbox;
import io.github.oncemq.jms.OncemqConnectionFactory;
import io.github.oncemq.jms.Outbox;
import io.github.oncemq.jms.OutboxMessage;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.MessageConsumer;
import jakarta.jms.MessageFormatRuntimeException;
import jakarta.jms.MessageProducer;
import jakarta.jms.Session;
import jakarta.jms.TextMessage;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.SQLException;
import java.sql.Savepoint;
import java.sql.Statement;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.qpid.jms.message.JmsMessageSupport;

/**
 * Java's driver for the table of test/guarantees/database; an instance is one worker. Its sessions use Qpid's kinds of
 * acknowledgement, because a JMS transaction can neither reject a message nor return it without counting a failure.
 */
public final class InboxDriver {
    static final Gson JSON = new GsonBuilder().setFieldNamingPolicy(FieldNamingPolicy.UPPER_CAMEL_CASE).create();

    private record Payment(String account, int n, List<List<String>> attempts) {}

    /** Ends an attempt with one of Qpid's kinds of acknowledgement. */
    private static final class Verdict extends Exception {
        private static final long serialVersionUID = 1;
        final int kind;

        Verdict(int kind) {
            this.kind = kind;
        }
    }

    private final JsonObject command;
    private final HikariDataSource pool;
    private final Inbox inbox;
    private final Outbox outbox;
    private final jakarta.jms.Connection broker;
    private final Map<String, Integer> attempts = new ConcurrentHashMap<>(); // by body
    private volatile boolean stopping;

    private InboxDriver(JsonObject command) throws JMSException {
        this.command = command;
        String noPrimary = setting("NoPrimary"); // for a failover, the manual asks for this time-out
        String url = setting("DSN");
        int seconds = setting("Database").equals("pgbouncer") ? 130 : 30;
        String timeout = "socketTimeout=" + (url.startsWith("jdbc:postgresql") ? seconds : 1000 * seconds);
        pool = pool(noPrimary.isEmpty() ? url : url + (url.contains("?") ? "&" : "?") + timeout, noPrimary);
        String table = setting("Table");
        inbox = table.isEmpty() ? new Inbox(setting("Inbox")) : new Inbox(setting("Inbox"), table);
        outbox = setting("Outbox").isEmpty() ? new Outbox() : new Outbox(setting("Outbox"));
        broker = new OncemqConnectionFactory(setting("Nodes") + "?jms.prefetchPolicy.all=1").createConnection();
    }

    public static void main(String[] args) throws Exception {
        Map<String, InboxDriver> workers = new HashMap<>();
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = input.readLine(); line != null; line = input.readLine()) {
            JsonObject command = JsonParser.parseString(line).getAsJsonObject();
            String name = command.get("Worker").getAsString();
            try {
                if (workers.containsKey(name)) {
                    workers.remove(name).stop();
                    System.out.println(JSON.toJson(Map.of("Worker", name, "Error", "")));
                } else {
                    workers.put(name, new InboxDriver(command));
                    workers.get(name).start();
                }
            } catch (JMSException | SQLException | RuntimeException e) {
                System.out.println(JSON.toJson(Map.of("Worker", name, "Error", e.toString())));
            }
        }
        System.exit(0);
    }

    /** With the path noPrimary, the pool has its default settings, and fails while that file exists. */
    static HikariDataSource pool(String url, String noPrimary) {
        HikariDataSource pool = new HikariDataSource() {
            @Override
            public Connection getConnection() throws SQLException {
                if (!noPrimary.isEmpty() && countsAttempt(Path.of(noPrimary))) {
                    throw new IllegalStateException("there is no primary");
                }
                return super.getConnection();
            }
        };
        pool.setJdbcUrl(url);
        if (noPrimary.isEmpty()) {
            pool.setMinimumIdle(0);
            pool.setMaximumPoolSize(2);
        }
        return pool;
    }

    private static boolean countsAttempt(Path file) {
        try {
            Files.write(file, new byte[1], StandardOpenOption.APPEND);
            return true;
        } catch (IOException missing) {
            return false;
        }
    }

    private String setting(String name) {
        return command.get(name).getAsString();
    }

    private void start() throws JMSException, SQLException {
        if (command.get("CreateTable").getAsBoolean()) {
            inbox.createTable(pool);
        }
        String from = setting("From").replace("topic://", "");
        for (int i = 0; i < command.get("Concurrency").getAsInt(); i++) {
            Session session = broker.createSession(Session.CLIENT_ACKNOWLEDGE);
            MessageConsumer consumer = setting("Subscription").isEmpty()
                    ? session.createConsumer(session.createQueue(from))
                    : session.createSharedDurableConsumer(session.createTopic(from), setting("Subscription"));
            consumer.setMessageListener(message -> new Handler(session, message).handle());
        }
        broker.start();
    }

    private void stop() throws JMSException {
        stopping = true;
        broker.stop();
        broker.close();
        pool.close();
    }

    /** Plays the attempts at one delivery. */
    private final class Handler {
        private final Session session;
        private final Message message;
        private String body;
        private Payment payment;
        private Connection db;

        Handler(Session session, Message message) {
            this.session = session;
            this.message = message;
        }

        void handle() {
            int kind = JmsMessageSupport.ACCEPTED;
            try {
                body = message.getBody(String.class);
                payment = JSON.fromJson(body, Payment.class);
                if (setting("NoPrimary").isEmpty()) {
                    DatabaseRetry.run(this::attempt);
                } else {
                    DatabaseRetry.run(pool, this::followTheManual);
                }
            } catch (Verdict verdict) {
                kind = verdict.kind;
            } catch (MessageFormatRuntimeException refusal) {
                recover(); // an explicit outcome would replace the inbox's
                return;
            } catch (Exception e) {
                System.err.println(setting("Inbox") + ": " + e);
                kind = JmsMessageSupport.MODIFIED_FAILED;
            }
            try {
                message.setIntProperty(JmsMessageSupport.JMS_AMQP_ACK_TYPE, kind);
                message.acknowledge();
            } catch (JMSException e) {
                e.printStackTrace();
            }
        }

        private void recover() {
            try {
                session.recover();
            } catch (JMSException e) {
                e.printStackTrace();
            }
        }

        private void followTheManual(Connection own) throws Exception {
            db = own;
            if (inbox.record(db, message)) {
                play(String.join("\n", payment.attempts().get(0)));
            }
        }

        private void attempt() throws Exception {
            if (stopping) {
                throw new Verdict(JmsMessageSupport.RELEASED);
            }
            int number = Math.min(attempts.merge(body, 1, Integer::sum), payment.attempts().size());
            String[] steps = String.join("\n", payment.attempts().get(number - 1)).split("then\n");
            if (!steps[0].equals("skip\n")) {
                transact(steps[0]);
            }
            if (steps.length > 1) {
                play(steps[1]);
            }
        }

        /** Closing the connection rolls back. */
        private void transact(String steps) throws Exception {
            String[] first = steps.split("\n")[0].split(" ", 2);
            try (Connection own = first[0].equals("connect")
                    ? DriverManager.getConnection(first[1]) : pool.getConnection()) {
                db = own;
                if (first[0].equals("enter")) {
                    run(db, first[1]);
                }
                db.setAutoCommit(false);
                if (inbox.record(db, message)) {
                    play(steps);
                }
                db.commit();
                DatabaseRetry.checkCommit(db);
            }
        }

        private void play(String steps) throws Exception {
            for (String line : steps.split("\n")) {
                String argument = line.substring(line.indexOf(' ') + 1);
                switch (line.split(" ")[0]) {
                    case "enter", "connect" -> { }
                    case "book" -> run(db, "{book}");
                    case "run" -> run(db, argument);
                    case "try" -> succeeds(argument);
                    case "nest" -> nest(argument);
                    case "aside" -> aside(argument);
                    case "commit" -> db.commit();
                    case "rollback" -> db.rollback();
                    case "successor" -> outbox.add(db, OutboxMessage.to(setting("From")).text(body));
                    case "outbox" -> outbox.add(db, OutboxMessage.to(argument).text(body));
                    case "send", "send-alone" -> sendOn(argument);
                    case "die-after" -> dieAfter(argument);
                    case "later" -> throw new Verdict(JmsMessageSupport.RELEASED);
                    case "reject" -> throw new Verdict(JmsMessageSupport.REJECTED);
                    default -> throw new IllegalStateException(line);
                }
            }
        }

        private void run(Connection connection, String sql) throws SQLException {
            String book = "INSERT INTO bookings (account, n) VALUES ('" + payment.account() + "', " + payment.n() + ")";
            try (Statement statement = connection.createStatement()) {
                statement.execute(sql.replace("{book}", book));
            }
        }

        private boolean succeeds(String sql) {
            try {
                run(db, sql);
                return true;
            } catch (SQLException e) {
                return false;
            }
        }

        private void nest(String sql) throws SQLException {
            Savepoint before = db.setSavepoint();
            if (!succeeds(sql)) {
                db.rollback(before);
            }
        }

        private void aside(String sql) throws SQLException {
            try (Connection other = pool.getConnection()) {
                other.setAutoCommit(false);
                run(other, sql);
                other.rollback();
                run(other, sql);
                other.commit();
            }
        }

        private void sendOn(String argument) throws JMSException {
            String[] words = argument.split(" ", 2);
            message.clearBody();
            ((TextMessage) message).setText(words.length > 1 ? words[1] : body);
            try (MessageProducer producer = session.createProducer(session.createQueue(words[0]))) {
                producer.send(message);
            }
        }

        private void dieAfter(String step) throws Exception {
            play(step);
            if (command.get("Victim").getAsBoolean()) {
                new ProcessBuilder("sh", "-c", "kill -9 " + ProcessHandle.current().pid()).start().waitFor();
            }
        }
    }
}
