package example.bank;

import static org.junit.jupiter.api.Assertions.assertEquals;

import io.github.oncemq.junit.OncemqCluster;
import io.github.oncemq.junit.OncemqNode;
import io.github.oncemq.spring.test.OncemqTest;
import java.util.UUID;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.jms.core.JmsTemplate;

/** Needs the binary oncemq, and a PostgreSQL database. */
@OncemqTest(nodes = 3, properties = "spring.jms.template.receive-timeout=2m")
class BankTest {
    @Test
    void orderIsTakenWhileTheBrokerIsDown(
            @Autowired OncemqCluster cluster, @Autowired Orders orders, @Autowired JmsTemplate jms) {
        String id = UUID.randomUUID().toString();
        cluster.nodes().forEach(OncemqNode::kill);
        orders.place(id, "alice", 5);
        cluster.nodes().forEach(OncemqNode::start);
        cluster.awaitReady();
        assertEquals(id, jms.receiveAndConvert("receipts"));
    }
}
