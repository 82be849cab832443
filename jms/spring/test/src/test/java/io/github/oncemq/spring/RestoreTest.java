package io.github.oncemq.spring;

import static org.assertj.core.api.Assertions.assertThat;

import io.github.oncemq.junit.OncemqCluster;
import jakarta.jms.Message;
import java.nio.charset.StandardCharsets;
import java.security.MessageDigest;
import java.util.ArrayList;
import java.util.Collections;
import java.util.Enumeration;
import java.util.HexFormat;
import java.util.List;
import java.util.UUID;
import java.util.concurrent.atomic.AtomicInteger;
import org.apache.qpid.jms.message.JmsMessage;
import org.apache.qpid.jms.provider.amqp.message.AmqpJmsMessageFacade;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.context.ApplicationContext;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jms.annotation.JmsListener;
import org.springframework.jms.core.JmsTemplate;
import org.springframework.messaging.handler.annotation.SendTo;
import org.springframework.messaging.support.MessageBuilder;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.support.TransactionTemplate;

/** Tests the IDs of what an inbox's method sends. Deleting the inbox's rows stands for a restore. */
class RestoreTest {
    @RegisterExtension
    static final OncemqCluster CLUSTER = new OncemqCluster(1);

    /** Sends each line of an order, with the order's headers, and then a receipt. */
    static class Splitter {
        final AtomicInteger calls = new AtomicInteger();
        volatile String price = "3";
        @Autowired OutboxTemplate outbox;
        @Autowired PlatformTransactionManager manager;

        @JmsListener(destination = "orders", concurrency = "4-4")
        @Inbox("splitter")
        @SendTo("receipts")
        String split(org.springframework.messaging.Message<String> order) {
            for (String line : order.getPayload().split(",")) {
                outbox.send("lines", MessageBuilder.withPayload(line).copyHeaders(order.getHeaders()).build());
            }
            var apart = new TransactionTemplate(manager);
            apart.setPropagationBehavior(TransactionDefinition.PROPAGATION_REQUIRES_NEW);
            apart.executeWithoutResult(status -> outbox.send("attempts", "one more"));
            calls.incrementAndGet();
            return price;
        }
    }

    private final Splitter splitter = new Splitter();
    private JdbcTemplate jdbc;
    private JmsTemplate jms;

    @Test
    void workThatIsDoneAgainSendsOnlyWhatDiffers() {
        Nodes.admin(CLUSTER, "PUT", "/policies/orders", "{\"history\": 3600000}");
        Applications.withDatabase(CLUSTER.uri()).withBean(Splitter.class, () -> splitter)
                .withPropertyValues("oncemq.inbox.table=restored_inbox", "oncemq.outbox.table=restored_outbox")
                .withPropertyValues("oncemq.jdbc.initialize-schema=always").run(this::play);
    }

    private void play(ApplicationContext context) throws Exception {
        jdbc = context.getBean(JdbcTemplate.class);
        jms = context.getBean(JmsTemplate.class);
        order("order-1");
        Nodes.await(() -> CLUSTER.depth("orders") == 0); // so that its lines come first
        order("order-2");
        assertThat(depthsAfter(2)).as("equal lines and equal orders").containsExactly(6L, 2L, 2L);

        restoreAndReplay("same_work");
        assertThat(depthsAfter(4)).as("the same work").containsExactly(6L, 2L, 4L);

        splitter.price = "4";
        restoreAndReplay("same_work");
        assertThat(depthsAfter(6)).as("another receipt").containsExactly(6L, 4L, 6L);

        restoreAndReplay("new_work");
        assertThat(depthsAfter(8)).as("new work").containsExactly(12L, 6L, 8L);

        Message line = jms.receive("lines");
        var facade = (AmqpJmsMessageFacade) ((JmsMessage) line).getFacade();
        byte[] hash = MessageDigest.getInstance("SHA-256").digest("order-1".getBytes(StandardCharsets.UTF_8));
        assertThat(facade.getTracingAnnotation("x-opt-oncemq-cause"))
                .isEqualTo(HexFormat.of().formatHex(hash, 0, 8) + " orders");
        assertThat(line.getStringProperty(OutboxMessages.DUPLICATE_ID)).isNotEmpty();
        List<Object> listed = new ArrayList<>(Collections.list((Enumeration<?>) line.getPropertyNames()));
        assertThat(listed).as("what the next splitter copies").doesNotContain(OutboxMessages.DUPLICATE_ID);
    }

    private void order(String id) {
        jms.convertAndSend("orders", "pear,pear,fig", message -> {
            message.setStringProperty(OutboxMessages.DUPLICATE_ID, id);
            return message;
        });
    }

    private void restoreAndReplay(String kind) {
        jdbc.update("DELETE FROM restored_inbox");
        Nodes.admin(CLUSTER, "POST", "/queues/orders/replays",
                "{\"name\": \"%s\", \"%s\": true}".formatted(UUID.randomUUID(), kind));
    }

    private List<Long> depthsAfter(int calls) {
        Nodes.await(() -> splitter.calls.get() == calls && CLUSTER.depth("orders") == 0
                && jdbc.queryForObject("SELECT count(*) FROM restored_outbox", Long.class) == 0);
        return List.of(CLUSTER.depth("lines"), CLUSTER.depth("receipts"), CLUSTER.depth("attempts"));
    }
}
