package shop;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.assertj.core.api.Assertions.catchThrowable;

import io.github.oncemq.jms.Reject;
import io.github.oncemq.jms.RetryAfter;
import io.github.oncemq.jms.RetryLater;
import io.github.oncemq.junit.OncemqCluster;
import io.github.oncemq.spring.Nodes;
import io.github.oncemq.spring.OutboxTemplate;
import io.github.oncemq.spring.test.OncemqTest;
import io.micrometer.core.instrument.MeterRegistry;
import io.micrometer.tracing.Tracer;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.persistence.EntityManager;
import java.io.IOException;
import java.io.Serializable;
import java.net.URI;
import java.sql.SQLException;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CyclicBarrier;
import java.util.concurrent.atomic.AtomicReference;
import org.apache.qpid.jms.JmsQueue;
import org.junit.jupiter.api.Assumptions;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.context.ApplicationEventPublisher;
import org.springframework.dao.DataAccessException;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jms.core.JmsTemplate;
import org.springframework.jms.support.JmsHeaders;
import org.springframework.messaging.support.MessageBuilder;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.transaction.support.TransactionTemplate;

/** Tests a whole service, with JPA. The variable SPRING_DATASOURCE_URL names its database. */
@OncemqTest
@SpringBootTest(webEnvironment = SpringBootTest.WebEnvironment.RANDOM_PORT, properties = "server.address=127.0.0.1")
class ShopTest {
    private record Order(String item) implements Serializable {}

    private final String name = UUID.randomUUID().toString();

    @Autowired
    private OncemqCluster cluster;
    @Autowired
    private Shop.Listeners listeners;
    @Autowired
    private JmsTemplate jms;
    @Autowired
    private OutboxTemplate outbox;
    @Autowired
    private TransactionTemplate transactions;
    @Autowired
    private EntityManager entities;
    @Autowired
    private JdbcTemplate jdbc;
    @Autowired
    private ApplicationEventPublisher events;

    private void inTransaction(Runnable work) {
        transactions.executeWithoutResult(status -> work.run());
    }

    private void openAccount() {
        jdbc.update("INSERT INTO account (name, version, balance) VALUES (?, 0, 0)", name);
    }

    private void credit() {
        entities.find(Account.class, name).balance++;
    }

    private int balance() {
        return jdbc.queryForObject("SELECT balance FROM account WHERE name = ?", Integer.class, name);
    }

    private void inAnotherThread(Runnable work) {
        CompletableFuture.runAsync(work, task -> new Thread(task).start()).join();
    }

    private boolean isPostgres() {
        return System.getenv("SPRING_DATASOURCE_URL").startsWith("jdbc:postgresql");
    }

    private void awaitOutbox(String queue, int depth) {
        Nodes.await(() -> jdbc.queryForObject("SELECT count(*) FROM oncemq_outbox", Integer.class) == 0);
        Nodes.await(() -> cluster.depth(queue) == depth); // an earlier receive is acknowledged without a wait
    }

    /** Checks that a queue has got exactly these payloads from the outbox. */
    private void assertOutboxHasSent(String queue, Object... payloads) {
        awaitOutbox(queue, payloads.length);
        for (Object payload : payloads) {
            assertThat(jms.receiveAndConvert(queue)).isEqualTo(payload);
        }
    }

    private void handle(String queue, Shop.Script script) {
        listeners.prepare(name, script);
        jms.convertAndSend(queue, name);
        Nodes.await(() -> cluster.depth(queue) == 0);
    }

    @Test
    void templateSendInAListenerBelongsToItsTransaction() {
        handle("plain", (message, attempt) -> {
            jms.convertAndSend(name, "attempt " + attempt);
            if (attempt == 1) {
                throw new IOException("the first attempt fails");
            }
            return null;
        });
        assertThat(cluster.depth(name)).isEqualTo(1);
        assertThat(jms.receiveAndConvert(name)).isEqualTo("attempt 2");
    }

    @Test
    void templateSendInAListenerStaysThereInADatabasesTransaction() {
        handle("plain", (message, attempt) -> {
            inTransaction(() -> jms.convertAndSend(name, "attempt " + attempt));
            if (attempt == 1) {
                throw new IOException("the first attempt fails");
            }
            return null;
        });
        assertOutboxHasSent(name, "attempt 2");
    }

    /** The inbox would wait for the database if it looked only at their cause. */
    @Test
    void listenersOwnChoicePassesThroughTheInbox() {
        openAccount();
        SQLException outage = new SQLException("another database is down", "08001");
        handle("inbox", (message, attempt) -> {
            credit();
            throw switch (attempt) {
                case 1 -> new RetryLater("later", outage);
                case 2 -> new RetryAfter(Duration.ofMillis(10), "soon", outage);
                case 3 -> new Reject(name, outage);
                default -> new Reject("too late");
            };
        });
        assertThat(listeners.attempts(name)).isEqualTo(3);
        assertThat(balance()).isZero();
        assertThat(Nodes.deaths(cluster, "inbox")).contains("rejected: " + name);
        assertThat(jms.receiveAndConvert("DLQ.inbox")).isEqualTo(name);
        Nodes.await(() -> cluster.depth("DLQ.inbox") == 0);
    }

    /** One thread's commit fails, so Spring replaces the connection while another thread has sent its reply. */
    @Test
    void busyThreadDoesNotReplyTwiceWhenAnotherFailsToCommit() throws Exception {
        CyclicBarrier bothAtWork = new CyclicBarrier(3);
        CompletableFuture<Void> closed = new CompletableFuture<>();
        CompletableFuture<Void> replaced = new CompletableFuture<>();
        for (CompletableFuture<Void> go : List.of(closed, replaced)) {
            String script = name + (go == closed);
            listeners.prepare(script, (message, attempt) -> {
                if (attempt == 1) {
                    bothAtWork.await();
                    go.join();
                } else {
                    replaced.complete(null);
                }
                return script;
            });
            jms.convertAndSend("plain", script);
        }
        bothAtWork.await();
        Nodes.closeConnections(cluster, 4);
        closed.complete(null);
        Nodes.await(() -> cluster.depth("plain") == 0 && replaced.isDone());
        assertThat(cluster.depth("plain.replies")).isEqualTo(2);
    }

    @Test
    void outboxSendsOnlyWhatIsCommitted() {
        transactions.executeWithoutResult(status -> {
            outbox.send(name, "rolled back");
            status.setRollbackOnly();
        });
        inTransaction(() -> outbox.send(name, "committed"));
        assertOutboxHasSent(name, "committed");
    }

    @Test
    void outboxConvertsEachKindOfPayloadAndKeepsAGroupsOrder() {
        Object[] payloads = {"text", new byte[] {1, 2}, Map.of("a", 1), new Order("plums")};
        inTransaction(() -> List.of(payloads).forEach(each -> outbox.send(name, each, message -> message.group("g"))));
        assertOutboxHasSent(name, payloads);
    }

    @Test
    void outboxKeepsHeadersAndSkipsADuplicateId() throws JMSException {
        var payload = MessageBuilder.withPayload("plums").setHeader("size", 3)
                .setHeader(JmsHeaders.CORRELATION_ID, "c").setHeader(JmsHeaders.REPLY_TO, new JmsQueue("back")).build();
        inTransaction(() -> {
            outbox.send(name, payload, message -> message.group("g").duplicateId("once"));
            outbox.send(name, "plums", message -> message.group("g").duplicateId("once"));
            outbox.send(name, "last", message -> message.group("g"));
        });
        awaitOutbox(name, 2);
        Message first = jms.receive(name);
        assertThat(List.of(first.getObjectProperty("size"), first.getJMSCorrelationID(), first.getJMSReplyTo(),
                first.getStringProperty("JMSXGroupID"))).containsExactly(3, "c", new JmsQueue("back"), "g");
        assertThat(jms.receiveAndConvert(name)).isEqualTo("last");
    }

    @Test
    void outboxSaysWhatToDoWhereNoTransactionCanTakeTheMessage(@Autowired PlatformTransactionManager manager) {
        Runnable send = () -> outbox.send(name, "lost");
        assertThatThrownBy(send::run).hasMessageContaining("@Transactional");

        TransactionTemplate readOnly = new TransactionTemplate(manager);
        readOnly.setReadOnly(true);
        assertThatThrownBy(() -> readOnly.executeWithoutResult(status -> send.run())).hasMessageContaining("readOnly");

        AtomicReference<Throwable> inListener = new AtomicReference<>();
        inTransaction(() -> events.publishEvent(new Shop.Late(() -> inListener.set(catchThrowable(send::run)))));
        assertThat(inListener.get()).hasMessageContaining("BEFORE_COMMIT");

        TransactionSynchronization afterCommit = new TransactionSynchronization() {
            @Override
            public void afterCommit() {
                send.run();
            }
        };
        assertThatThrownBy(() -> inTransaction(
                () -> TransactionSynchronizationManager.registerSynchronization(afterCommit)))
                .hasMessageContaining("BEFORE_COMMIT");
        assertOutboxHasSent(name);
    }

    @Test
    void outboxTakesASendFromAnEventListenerBeforeTheCommit() {
        inTransaction(() -> events.publishEvent(new Shop.Early(() -> outbox.send(name, "early"))));
        assertOutboxHasSent(name, "early");
    }

    @Test
    void outboxTakesASendFromAnEntitysCallback() {
        openAccount();
        inTransaction(() -> {
            credit();
            entities.find(Account.class, name).afterUpdate = () -> outbox.send(name, "updated");
        });
        assertOutboxHasSent(name, "updated");
    }

    @Test
    void outboxFollowsAnInnerTransaction(@Autowired PlatformTransactionManager manager) {
        TransactionTemplate inner = new TransactionTemplate(manager);
        inner.setPropagationBehavior(TransactionDefinition.PROPAGATION_REQUIRES_NEW);
        transactions.executeWithoutResult(outer -> {
            outbox.send(name, "outer");
            inner.executeWithoutResult(status -> outbox.send(name, "inner"));
            outer.setRollbackOnly();
        });
        assertOutboxHasSent(name, "inner");
    }

    /** Each transaction takes first what the other takes second. */
    @Test
    void groupLocksDoNotDeadlockWithRowsOrEachOther() {
        openAccount();
        Runnable update = () -> jdbc.update("UPDATE account SET balance = balance + 1 WHERE name = ?", name);
        Runnable toA = () -> outbox.send(name, "sent", message -> message.group("a"));
        Runnable toB = () -> outbox.send(name, "sent", message -> message.group("b"));
        for (List<Runnable> steps : List.of(List.of(update, toA), List.of(toA, toB))) {
            CompletableFuture<Void> firstHasBegun = new CompletableFuture<>();
            CompletableFuture<Void> secondHasBegun = new CompletableFuture<>();
            CompletableFuture<Void> first = CompletableFuture.runAsync(() -> inTransaction(() -> {
                steps.get(0).run();
                firstHasBegun.complete(null);
                secondHasBegun.join();
                steps.get(1).run();
            }), task -> new Thread(task).start());
            inTransaction(() -> {
                steps.get(1).run();
                secondHasBegun.complete(null);
                firstHasBegun.join();
                steps.get(0).run();
            });
            first.join();
        }
        assertOutboxHasSent(name, "sent", "sent", "sent", "sent", "sent", "sent");
    }

    @Test
    void gaugesCountWaitingAndBlockedRows(@Autowired MeterRegistry meters) {
        Nodes.admin(cluster, "PUT", "/policies/" + name, "{\"auto-create\": false}");
        inTransaction(() -> outbox.send(name, "blocked"));
        Nodes.await(() -> meters.get("oncemq.outbox.blocked").gauge().value() == 1);
        assertThat(meters.get("oncemq.outbox.waiting").gauge().value()).isEqualTo(1);
        Nodes.admin(cluster, "PUT", "/policies/" + name, "{\"auto-create\": true}");
        assertOutboxHasSent(name, "blocked");
    }

    @Test
    void traceGoesFromTheRequestThroughTheTableToTheListener(
            @Value("${local.server.port}") int port, @Autowired Tracer tracer) throws Exception {
        listeners.prepare("traced", (message, attempt) -> tracer.currentSpan().context().traceId());
        URI request = URI.create("http://127.0.0.1:" + port + "/traced");
        String traceId = new String(request.toURL().openStream().readAllBytes());
        Message reply = jms.receive("inbox.replies");
        assertThat(Nodes.text(reply)).isEqualTo(traceId);
        assertThat(reply.getStringProperty("traceparent")).contains(traceId);
        System.out.println("trace " + traceId + " in the request, " + Nodes.text(reply) + " in the listener");
    }

    @Test
    void inboxSkipsARepeatAndRepliesOnce() {
        openAccount();
        handle("inbox", (message, attempt) -> {
            credit();
            inAnotherThread(() -> Nodes.closeConnections(cluster, 1)); // the message comes again
            return "booked";
        });
        assertThat(List.of(listeners.attempts(name), balance())).containsExactly(1, 1);
        assertOutboxHasSent("inbox.replies", "booked");
    }

    @Test
    void inboxRollsBackAfterACheckedException() {
        openAccount();
        handle("strict", (message, attempt) -> {
            credit();
            outbox.send(name, attempt);
            if (attempt == 1) {
                throw new IOException("the first attempt fails");
            }
            return null;
        });
        assertThat(balance()).isEqualTo(1);
        assertOutboxHasSent(name, 2);
    }

    @Test
    void inboxWaitsOutDatabaseTroubleAndConflictsWithoutAFailure() {
        Nodes.admin(cluster, "PUT", "/policies/inbox", "{\"max-failures\": 1}");
        openAccount();
        handle("inbox", (message, attempt) -> {
            credit();
            if (attempt == 1 && isPostgres()) {
                jdbc.execute("SELECT pg_terminate_backend(pg_backend_pid())");
            } else if (attempt == 1) {
                jdbc.execute("SELECT * FROM not_migrated_yet");
            } else if (attempt < 5) {
                inAnotherThread(() -> jdbc.update("UPDATE account SET version = version + 1 WHERE name = ?", name));
            }
            if (attempt == 2) {
                entities.flush();
            }
            return attempt;
        });
        Nodes.admin(cluster, "DELETE", "/policies/inbox", "");
        assertThat(balance()).isEqualTo(1);
        assertOutboxHasSent("inbox.replies", 5);
    }

    @Test
    void inboxCountsALastingConflictAsAFailure() {
        handle("inbox", (message, attempt) -> {
            if (!message.getJMSRedelivered()) {
                throw new jakarta.persistence.OptimisticLockException();
            }
            return attempt;
        });
        assertOutboxHasSent("inbox.replies", 6);
    }

    @Test
    void inboxDoesNotAcknowledgeWorkThatPostgresHasAborted() {
        Assumptions.assumeTrue(isPostgres());
        openAccount();
        handle("inbox", (message, attempt) -> {
            jdbc.update("UPDATE account SET balance = balance + 1 WHERE name = ?", name);
            if (attempt == 1) {
                assertThatThrownBy(this::openAccount).isInstanceOf(DataAccessException.class);
            }
            return null;
        });
        assertThat(balance()).isEqualTo(1);
    }

    /** MySQL rolls back the transaction that has changed fewer rows. */
    @Test
    void inboxCommitsNothingAfterADeadlockThatItsMethodHasCaught() {
        Assumptions.assumeFalse(isPostgres());
        openAccount();
        String add = "UPDATE account SET balance = balance + ? WHERE name = ?";
        CompletableFuture<Void> rivalHasRows = new CompletableFuture<>();
        Runnable rival = () -> inTransaction(() -> {
            for (int i = 0; i < 50; i++) {
                jdbc.update("INSERT INTO account (name, version, balance) VALUES (?, 0, 0)", name + i);
            }
            rivalHasRows.complete(null);
            jdbc.update(add, 0, name);
        });
        handle("inbox", (message, attempt) -> {
            jdbc.update(add, 1, name);
            if (attempt == 1) {
                new Thread(rival).start();
                rivalHasRows.join();
                assertThatThrownBy(() -> jdbc.update(add, 0, name + 0)).hasStackTraceContaining("Deadlock");
            }
            jdbc.update(add, 10, name);
            return null;
        });
        assertThat(balance()).isEqualTo(11);
    }

    @Test
    void inboxKeepsTheWorkAroundAStatementThatCommits() {
        openAccount();
        handle("inbox", (message, attempt) -> {
            jdbc.execute("DROP TABLE IF EXISTS never_created");
            credit();
            return null;
        });
        assertThat(balance()).isEqualTo(1);
    }

    @Test
    void inboxUsesTheMethodsIsolation() {
        Assumptions.assumeTrue(isPostgres());
        handle("strict", (message, attempt) -> jdbc.queryForObject("SHOW transaction_isolation", String.class));
        assertOutboxHasSent("inbox.replies", "serializable");
    }

    @Test
    void templateSendInAnInboxMethodGoesThroughTheOutbox(@Autowired PlatformTransactionManager manager) {
        TransactionTemplate outside = new TransactionTemplate(manager);
        outside.setPropagationBehavior(TransactionDefinition.PROPAGATION_NOT_SUPPORTED);
        handle("inbox", (message, attempt) -> {
            jms.convertAndSend(name, "attempt " + attempt);
            if (attempt == 1) {
                throw new IOException("the first attempt fails");
            }
            inAnotherThread(() -> Nodes.closeConnections(cluster, 1)); // the broker's transaction is lost
            return outside.execute(status -> catchThrowable(() -> jms.convertAndSend(name, "lost")).getMessage());
        });
        assertThat((String) jms.receiveAndConvert("inbox.replies")).contains("a crash could lose");
        assertOutboxHasSent(name, "attempt 2");
    }

    @Test
    void templateSendsFromEveryPhaseOfATransaction() {
        openAccount();
        Runnable work = () -> {
            credit();
            entities.find(Account.class, name).afterUpdate = () -> jms.convertAndSend(name, "updated");
            events.publishEvent(new Shop.Early(() -> jms.convertAndSend(name, "early")));
            events.publishEvent(new Shop.Late(() -> jms.convertAndSend(name + ".late", "late")));
        };
        inTransaction(work);
        handle("inbox", (message, attempt) -> {
            work.run();
            return null;
        });
        assertOutboxHasSent(name, "early", "updated", "early", "updated");
        assertOutboxHasSent(name + ".late", "late", "late");
    }

    @Test
    void messageThatAnInboxMethodSendsBackIsHandledAgain() {
        listeners.prepare(name, (message, attempt) -> {
            if (attempt > 1) {
                return "handled later";
            }
            outbox.send("inbox", message);
            return null;
        });
        inTransaction(() -> outbox.send("inbox", name, message -> message.duplicateId(name)));
        assertThat(jms.receiveAndConvert("inbox.replies")).isEqualTo("handled later");
    }

    @Test
    void inboxReplyReachesACallerWhoWaits() {
        listeners.prepare(name, (message, attempt) -> "pong");
        Message reply = jms.sendAndReceive("inbox", session -> session.createTextMessage(name));
        assertThat(Nodes.text(reply)).isEqualTo("pong");
    }
}
