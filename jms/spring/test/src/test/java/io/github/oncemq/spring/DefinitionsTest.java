package io.github.oncemq.spring;

import static org.assertj.core.api.Assertions.assertThat;

import io.github.oncemq.jms.OncemqConnectionFactory;
import io.github.oncemq.junit.OncemqCluster;
import io.github.oncemq.spring.test.OncemqTest;
import jakarta.jms.JMSContext;
import java.util.List;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.context.annotation.Configuration;

/** test/guarantees/database runs this, and the path is relative to that directory. */
@OncemqTest(
        definitions = "../../../jms/spring/test/src/test/resources/definitions.yaml",
        properties = "spring.main.web-application-type=none")
class DefinitionsTest {
    @Configuration
    static class NoBeans {}

    @Test
    void nodesStartWithTheDefinitions(@Autowired OncemqCluster cluster) {
        assertThat(Nodes.admin(cluster, "GET", "/policies/orders", "")).containsPattern("\"max-failures\":\\s*7");
    }

    @Test
    void depthReadsASubscription(@Autowired OncemqCluster cluster) {
        try (JMSContext jms = new OncemqConnectionFactory(cluster.uri()).createContext()) {
            for (String name : List.of("a b", "other")) {
                jms.createSharedDurableConsumer(jms.createTopic("prices"), name);
            }
            jms.createProducer().send(jms.createTopic("prices"), "pears");
        }
        assertThat(List.of("prices::a b", "topic://prices::a b", "news::a b", "prices::missing"))
                .map(cluster::depth).containsExactly(1L, 1L, 0L, 0L);
    }
}
