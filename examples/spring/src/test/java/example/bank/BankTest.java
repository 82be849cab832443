package example.bank;

import static org.junit.jupiter.api.Assertions.assertEquals;

import io.github.oncemq.junit.OncemqCluster;
import io.github.oncemq.junit.OncemqNode;
import java.util.UUID;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.jms.core.JmsTemplate;
import org.springframework.test.annotation.DirtiesContext;
import org.springframework.test.context.DynamicPropertyRegistry;
import org.springframework.test.context.DynamicPropertySource;

/** Needs the binary oncemq, and a PostgreSQL database. */
@SpringBootTest(properties = "spring.jms.template.receive-timeout=2m")
@DirtiesContext // stops the listeners and the relay after this class
class BankTest {
    @RegisterExtension
    static final OncemqCluster CLUSTER = new OncemqCluster(3);

    @DynamicPropertySource
    static void connect(DynamicPropertyRegistry properties) {
        properties.add("broker.uri", CLUSTER::uri);
    }

    @Test
    void orderIsTakenWhileTheBrokerIsDown(@Autowired Orders orders, @Autowired JmsTemplate jms) {
        String id = UUID.randomUUID().toString();
        CLUSTER.nodes().forEach(OncemqNode::kill);
        orders.place(id, "alice", 5);
        CLUSTER.nodes().forEach(OncemqNode::start);
        assertEquals(id, jms.receiveAndConvert("receipts"));
    }
}
