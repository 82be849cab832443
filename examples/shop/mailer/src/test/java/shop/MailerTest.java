package shop;

import static org.awaitility.Awaitility.await;

import io.github.oncemq.junit.OncemqCluster;
import io.github.oncemq.spring.JsonMessages;
import io.github.oncemq.spring.test.OncemqTest;
import java.time.Duration;
import java.util.UUID;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jms.core.JmsTemplate;

@OncemqTest(nodes = 3, definitions = "../definitions.yaml")
class MailerTest {
    @Autowired JmsTemplate jms;
    @Autowired JsonMessages json;
    @Autowired JdbcTemplate database;
    @Autowired OncemqCluster cluster;

    @Test
    void writesOneReceiptThroughAFailover() {
        String id = UUID.randomUUID().toString();
        jms.send("topic://paid", json.of(new Order(id, "alice", 500, "")));
        cluster.leader().kill();
        await().atMost(Duration.ofMinutes(2)).until(() -> receipts(id) == 1);
    }

    private int receipts(String id) {
        return database.queryForObject("SELECT count(*) FROM receipts WHERE order_id = ?", Integer.class, id);
    }
}
