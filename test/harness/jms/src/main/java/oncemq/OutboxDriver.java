package oncemq;

import io.github.oncemq.jms.Inbox;
import io.github.oncemq.jms.OncemqConnectionFactory;
import io.github.oncemq.jms.Outbox;
import io.github.oncemq.jms.OutboxMessage;
import io.github.oncemq.jms.OutboxStatus;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.List;
import java.util.Map;
import javax.sql.DataSource;

/** An outbox for test/guarantees/database: OutboxDriver BROKER DATABASE TABLE. It answers each line with one line. */
public final class OutboxDriver {
    private static final int DEFAULT_POOL_SIZE = 10;

    private OutboxDriver() {}

    public static void main(String[] args) throws Exception {
        String noPrimary = System.getenv().getOrDefault("ONCEMQ_TEST_NO_PRIMARY", "");
        DataSource pool = InboxDriver.pool(args[1], noPrimary);
        if (!noPrimary.isEmpty()) {
            fill(pool, DEFAULT_POOL_SIZE);
        }
        Outbox outbox = new Outbox(args[2]);
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = input.readLine(); line != null; line = input.readLine()) {
            String[] words = line.split(" ");
            Object answer = "done";
            switch (words[0]) {
                case "create" -> outbox.createTable(pool);
                case "add" -> add(outbox, pool, words);
                case "relay" -> outbox.startRelay(pool, new OncemqConnectionFactory(args[0]));
                case "status" -> answer = describe(outbox.status(pool));
                case "ddl" -> answer = List.of(new Inbox("").ddl(words[1]), outbox.ddl(words[1]));
                default -> throw new IllegalArgumentException(line);
            }
            System.out.println(InboxDriver.JSON.toJson(answer));
        }
    }

    /** Without socketTimeout, the pool would wait for ever if a connection fell silent while it is being opened. */
    @SuppressWarnings("try") // the connection is only there to be held
    private static void fill(DataSource pool, int connections) throws SQLException {
        try (Connection held = pool.getConnection()) {
            if (connections > 1) {
                fill(pool, connections - 1);
            }
        }
    }

    private static void add(Outbox outbox, DataSource pool, String[] words) throws SQLException {
        try (Connection db = pool.getConnection()) {
            db.setAutoCommit(false);
            for (int i = 0; i < Integer.parseInt(words[4]); i++) {
                String number = Integer.toString(Integer.parseInt(words[3]) + i);
                String group = words[2].equals("-") ? null : words[2].replace("*", number);
                outbox.add(db, OutboxMessage.to(words[1]).group(group).type(number));
            }
            db.commit();
        }
    }

    private static Object describe(OutboxStatus status) {
        return Map.of("Rows", status.getRows(), "BlockedRows", status.getBlockedRows(),
                "OldestAge", status.getOldestAge().toNanos(), "Blocked", status.getBlocked());
    }
}
