package io.github.oncemq.spring;

import static org.assertj.core.api.Assertions.assertThat;

import com.jayway.jsonpath.JsonPath;
import io.github.oncemq.jms.OncemqConnectionFactory;
import io.github.oncemq.jms.RetryLater;
import io.github.oncemq.junit.OncemqCluster;
import jakarta.jms.ConnectionFactory;
import jakarta.jms.JMSContext;
import jakarta.jms.JMSProducer;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.IntConsumer;
import java.util.function.IntFunction;
import java.util.stream.IntStream;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.test.context.runner.ApplicationContextRunner;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.DriverManagerDataSource;
import org.springframework.jms.annotation.JmsListener;
import org.springframework.jms.config.DefaultJmsListenerContainerFactory;
import org.springframework.jms.listener.DefaultMessageListenerContainer;

/** Tests that one customer's trouble holds up no other, with no setting. Each message is a number. */
class SharingTest {
    @RegisterExtension
    static final OncemqCluster CLUSTER = new OncemqCluster(1);

    private final String queue = UUID.randomUUID().toString();
    private final List<Integer> calls = new CopyOnWriteArrayList<>();
    private int instances = 1;
    private int threads = 4;

    record Listener(IntConsumer handler) {
        @JmsListener(destination = "${queue}", concurrency = "${threads}-${threads}")
        void on(int number) {
            handler.accept(number);
        }
    }

    /** Every twentieth order needs a column that its table lacks at first. */
    record Billing(JdbcTemplate jdbc) {
        @JmsListener(destination = "${queue}", concurrency = "${threads}-${threads}")
        @Inbox("billing")
        void on(int order) {
            jdbc.update("INSERT INTO late_bills " + (order % 20 == 0 ? "(id, tax) VALUES (?, 1)" : "(id) VALUES (?)"),
                    order);
        }
    }

    /** Sends the numbers from first to before end. A group may be null. */
    private void send(int first, int end, IntFunction<String> group) {
        try (JMSContext jms = new OncemqConnectionFactory(CLUSTER.uri()).createContext(JMSContext.SESSION_TRANSACTED)) {
            for (int number = first; number < end; number++) {
                JMSProducer producer = jms.createProducer();
                Optional.ofNullable(group.apply(number)).ifPresent(id -> producer.setProperty("JMSXGroupID", id));
                producer.send(jms.createQueue(queue), String.valueOf(number));
            }
            jms.commit();
        }
    }

    private void listen(IntConsumer handler, Runnable story) {
        Listener listener = new Listener(number -> {
            calls.add(number);
            handler.accept(number);
        });
        run(Applications.withJms(CLUSTER.uri()).withBean(Listener.class, () -> listener), instances, story);
    }

    /** It pauses the queue until all instances have started, so that the first does not do the work alone. */
    private void run(ApplicationContextRunner application, int count, Runnable story) {
        if (count == 0) {
            Nodes.await(() -> Nodes.connections(CLUSTER, "@.consumers == " + threads).size() == instances);
            Nodes.admin(CLUSTER, "DELETE", "/queues/" + queue + "/pause", "");
            story.run();
            return;
        }
        Nodes.admin(CLUSTER, "PUT", "/queues/" + queue + "/pause", "");
        application.withPropertyValues("queue=" + queue, "threads=" + threads)
                .run(context -> run(application, count - 1, story));
    }

    private void awaitDepth(int depth) {
        Nodes.await(() -> CLUSTER.depth(queue) == depth);
    }

    @Test
    void hangingCallHoldsUpOnlyItsOwnGroup() {
        CompletableFuture<Void> answer = new CompletableFuture<>();
        send(0, 40, number -> "customer " + number);
        listen(number -> {
            if (number == 40) {
                answer.join();
            }
        }, () -> {
            try {
                awaitDepth(0); // each group has had a consumer
                send(40, 120, number -> "customer " + number % 40);
                awaitDepth(2);
                assertThat(calls).contains(40).doesNotContain(80);
            } finally {
                answer.complete(null);
            }
            awaitDepth(0);
        });
        assertThat(calls).hasSize(120).doesNotHaveDuplicates();
    }

    @Test
    void listenersWithOneThreadShareTheGroupsToo() {
        instances = 2;
        threads = 1;
        hangingCallHoldsUpOnlyItsOwnGroup();
    }

    @ParameterizedTest
    @ValueSource(booleans = {true, false})
    void ordersThatMeetAMissingColumnWaitInTheBroker(boolean hasGroups) {
        JdbcTemplate jdbc = new JdbcTemplate(new DriverManagerDataSource(System.getenv("SPRING_DATASOURCE_URL")));
        jdbc.execute("DROP TABLE IF EXISTS late_bills");
        jdbc.execute("CREATE TABLE late_bills (id int)");
        Nodes.admin(CLUSTER, "PUT", "/policies/" + queue, "{\"max-failures\": 1}"); // none may be counted
        send(0, 200, number -> hasGroups ? "customer " + number : null);
        run(Applications.withDatabase(CLUSTER.uri()).withBean(Billing.class), instances, () -> {
            awaitDepth(10);
            String waiting = Nodes.admin(CLUSTER, "GET", "/queues/" + queue + "/retries", "");
            assertThat(JsonPath.<List<String>>read(waiting, "$.retries[*].last_error"))
                    .hasSize(10).allMatch(error -> error.contains("tax"));
            jdbc.execute("ALTER TABLE late_bills ADD tax int");
            awaitDepth(0);
        });
        assertThat(jdbc.queryForList("SELECT id FROM late_bills ORDER BY id", Integer.class))
                .isEqualTo(IntStream.range(0, 200).boxed().toList());
    }

    @Test
    void attemptsWithoutAPauseTakeTheirTurn() {
        send(0, 200, number -> "customer " + number);
        listen(number -> {
            if (number % 10 == 0) {
                throw new IllegalStateException("the bank is down");
            }
        }, () -> awaitDepth(20));
        // With ten attempts each, 200 failing calls would come first. With every fourth turn, under 90 do.
        assertThat(calls.subList(0, calls.indexOf(199)).stream().filter(number -> number % 10 == 0).count())
                .isLessThan(130);
    }

    @Test
    void quietCustomerPassesTheBacklogsOfBusyOnes() {
        send(0, 1501, number -> number == 1500 ? "quiet" : "importer " + number % 10);
        listen(number -> { }, () -> Nodes.await(() -> calls.contains(1500)));
        assertThat(calls.indexOf(1500)).isLessThan(300);
    }

    @Test
    @Tag("long")
    void hangingCallWithThreeInstances() {
        instances = 3;
        hangingCallHoldsUpOnlyItsOwnGroup();
    }

    @Test
    @Tag("long")
    void missingColumnWithThreeInstances() {
        instances = 3;
        ordersThatMeetAMissingColumnWaitInTheBroker(true);
    }

    @Test
    @Tag("long")
    void failingCallsWithThreeInstances() {
        instances = 3;
        attemptsWithoutAPauseTakeTheirTurn();
    }

    @Test
    @Tag("long")
    void backlogsWithThreeInstances() {
        instances = 3;
        quietCustomerPassesTheBacklogsOfBusyOnes();
    }

    @Test
    void listenerSlowsDownWhileEveryMessageFails() {
        threads = 2;
        AtomicBoolean isDown = new AtomicBoolean(true);
        List<Long> times = new CopyOnWriteArrayList<>();
        send(0, 100, number -> null);
        listen(number -> {
            times.add(System.nanoTime());
            if (isDown.get()) {
                throw new RetryLater("the bank is down");
            }
        }, () -> {
            Nodes.await(() -> times.size() > 70);
            isDown.set(false);
            awaitDepth(0);
        });
        // Each thread pauses for 100 ms from its 21st call on, so one of them has made over ten pauses.
        assertThat(Duration.ofNanos(times.get(70) - times.get(0))).isGreaterThan(Duration.ofSeconds(1));
    }

    /** Its threads take the lock of the connection while they hold that of the life cycle, so a renewal must not. */
    static final class LockingContainer extends DefaultMessageListenerContainer {
        void renewWhileAThreadHoldsTheLifeCycle() throws Exception {
            FutureTask<Void> renewal = new FutureTask<>(() -> {
                obtainConnectionFactory().createConnection().close();
                return null;
            });
            lifecycleLock.lock();
            try {
                new Thread(renewal).start();
                renewal.get(30, TimeUnit.SECONDS);
            } finally {
                lifecycleLock.unlock();
            }
        }
    }

    @Test
    void listenerRenewsItsConnectionWithoutADeadlock() {
        LockingContainer container = new LockingContainer();
        Applications.withJms(CLUSTER.uri()).withPropertyValues("queue=" + queue, "threads=2")
                .withBean(Listener.class, () -> new Listener(calls::add))
                .withBean("jmsListenerContainerFactory", DefaultJmsListenerContainerFactory.class, () -> {
                    return new DefaultJmsListenerContainerFactory() {
                        @Autowired
                        void use(ConnectionFactory connections) {
                            setConnectionFactory(connections);
                        }

                        @Override
                        protected DefaultMessageListenerContainer createContainerInstance() {
                            return container;
                        }
                    };
                })
                .run(context -> {
                    container.renewWhileAThreadHoldsTheLifeCycle();
                    send(0, 1, number -> null);
                    awaitDepth(0);
                });
        assertThat(calls).containsExactly(0);
    }

    @Test
    void listenerWithOneThreadKeepsTheQueuesOrder() {
        threads = 1;
        send(0, 2, number -> null);
        listen(number -> {
            if (calls.size() < 3) {
                throw new RetryLater("the bank is down");
            }
        }, () -> awaitDepth(0));
        assertThat(calls).containsExactly(0, 0, 0, 1);
    }
}
