package io.github.oncemq.spring;

import static org.assertj.core.api.Assertions.assertThat;

import io.github.oncemq.jms.OncemqConnectionFactory;
import io.github.oncemq.jms.RetryAfter;
import io.github.oncemq.jms.RetryLater;
import io.github.oncemq.junit.OncemqCluster;
import jakarta.jms.JMSContext;
import java.time.Duration;
import java.util.List;
import java.util.UUID;
import java.util.concurrent.CopyOnWriteArrayList;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.springframework.jms.annotation.JmsListener;

/** Tests that a group keeps its order on a queue without a policy. */
class OrderTest {
    @RegisterExtension
    static final OncemqCluster CLUSTER = new OncemqCluster(1);

    /** Fails the first call for each step in the way that its text says. */
    static class Bank {
        final List<String> calls = new CopyOnWriteArrayList<>();

        @JmsListener(destination = "${queue}", concurrency = "3-3")
        void on(String step) {
            boolean isFirst = !calls.contains(step);
            calls.add(step);
            if (isFirst) {
                throw switch (step) {
                    case "after" -> new RetryAfter(Duration.ofMillis(200));
                    case "later" -> new RetryLater("the bank is busy");
                    default -> new IllegalStateException("the bank is down");
                };
            }
        }
    }

    @ParameterizedTest
    @CsvSource({"true, auto, 0", "true, auto, 10", "false, client, 10"})
    void noPrefetchedStepOvertakesOneThatIsRetried(boolean transacted, String acknowledgeMode, int prefetch) {
        String url = "amqp://" + CLUSTER.nodes().get(0).address();
        String queue = UUID.randomUUID().toString();
        try (JMSContext jms = new OncemqConnectionFactory(url).createContext()) {
            for (String step : List.of("fail", "after", "later", "last")) {
                jms.createProducer().setProperty("JMSXGroupID", "alice").send(jms.createQueue(queue), step);
            }
        }
        Bank bank = new Bank();
        Applications.withJms(url + "?jms.prefetchPolicy.all=" + prefetch).withBean(Bank.class, () -> bank)
                .withPropertyValues("queue=" + queue, "spring.jms.listener.session.transacted=" + transacted,
                        "spring.jms.listener.session.acknowledge-mode=" + acknowledgeMode)
                .run(context -> Nodes.await(() -> CLUSTER.depth(queue) == 0));
        assertThat(bank.calls).containsExactly("fail", "fail", "after", "after", "later", "later", "last", "last");
    }
}
