package io.github.oncemq.spring;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.github.oncemq.jms.OncemqConnectionFactory;
import io.github.oncemq.jms.Outbox;
import io.github.oncemq.junit.OncemqCluster;
import jakarta.jms.ConnectionFactory;
import jakarta.jms.MapMessage;
import jakarta.jms.Message;
import jakarta.jms.MessageListener;
import java.net.URL;
import java.net.URLClassLoader;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicReference;
import java.util.function.Consumer;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import javax.sql.DataSource;
import org.apache.qpid.jms.JmsQueue;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.test.context.runner.ApplicationContextRunner;
import org.springframework.context.ApplicationContext;
import org.springframework.jdbc.datasource.DataSourceTransactionManager;
import org.springframework.jdbc.datasource.DriverManagerDataSource;
import org.springframework.jdbc.datasource.lookup.IsolationLevelDataSourceRouter;
import org.springframework.jms.annotation.JmsListener;
import org.springframework.jms.connection.CachingConnectionFactory;
import org.springframework.jms.connection.JmsTransactionManager;
import org.springframework.jms.core.JmsMessagingTemplate;
import org.springframework.jms.core.JmsTemplate;
import org.springframework.jms.listener.DefaultMessageListenerContainer;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.transaction.support.TransactionTemplate;
import org.springframework.util.ClassUtils;

/** Tests a template in a database's transaction. The variable SPRING_DATASOURCE_URL names the database. */
class TemplateTest {
    @RegisterExtension
    static final OncemqCluster CLUSTER = new OncemqCluster(1);

    private static final String URL = System.getenv("SPRING_DATASOURCE_URL");
    private static final String NO_BROKER = "oncemq.url=amqp://127.0.0.1:1";

    private final String queue = UUID.randomUUID().toString();
    private final ApplicationContextRunner application =
            Applications.withDatabase(CLUSTER.uri()).withPropertyValues("queue=" + queue);

    private static JmsTemplate jms(ApplicationContext context) {
        return context.getBean(JmsTemplate.class);
    }

    private static TransactionTemplate transactions(ApplicationContext context) {
        return new TransactionTemplate(context.getBean(PlatformTransactionManager.class));
    }

    private static void commit(ApplicationContext context, Consumer<JmsTemplate> work) {
        transactions(context).executeWithoutResult(status -> work.accept(jms(context)));
    }

    private static void rollBack(ApplicationContext context, Consumer<JmsTemplate> work) {
        transactions(context).executeWithoutResult(status -> {
            work.accept(jms(context));
            status.setRollbackOnly();
        });
    }

    private void assertSendsOnlyWhatIsCommitted(ApplicationContext context) {
        rollBack(context, jms -> jms.convertAndSend(queue, "rolled back"));
        commit(context, jms -> jms.convertAndSend(queue, "committed"));
        assertThat(jms(context).receiveAndConvert(queue)).isEqualTo("committed");
    }

    @ParameterizedTest
    @ValueSource(booleans = {false, true})
    void sendSharesTheFateOfTheRowsAlsoOnATemplateThatIsNoBean(boolean caches) {
        application.withPropertyValues("spring.jms.cache.enabled=" + caches).run(context -> {
            var own = new JmsTemplate(context.getBean(ConnectionFactory.class));
            rollBack(context, jms -> own.convertAndSend(queue, "rolled back"));
            assertSendsOnlyWhatIsCommitted(context);
        });
    }

    /** A transacted session would lose the message in a crash between the two commits. */
    @ParameterizedTest
    @ValueSource(strings = {"spring.jms.template.session.transacted=true", "spring.jms.cache.enabled=false"})
    void sendNeedsNoBrokerAndKeepsItsOrder(String setting) {
        List<String> texts = IntStream.range(0, 20).mapToObj(Integer::toString).toList();
        application.withPropertyValues(setting, NO_BROKER, "oncemq.outbox.relay-enabled=false")
                .run(context -> commit(context, jms -> texts.forEach(text -> jms.convertAndSend(queue, text))));
        application.run(context ->
                texts.forEach(text -> assertThat(jms(context).receiveAndConvert(queue)).isEqualTo(text)));
    }

    @ParameterizedTest
    @ValueSource(booleans = {false, true})
    void relayAndHeadersFollowTheApplicationsOwnFactory(boolean caches) {
        var plain = new OncemqConnectionFactory(CLUSTER.uri());
        ConnectionFactory own = caches ? new CachingConnectionFactory(plain) : plain;
        var messaging = new JmsMessagingTemplate(own);
        application.withPropertyValues(NO_BROKER).withBean(ConnectionFactory.class, () -> own)
                .withBean(JmsMessagingTemplate.class, () -> messaging)
                .withBean(JmsTemplate.class, () -> new JmsTemplate(own)).run(context -> {
                    rollBack(context, jms -> messaging.convertAndSend(queue, "rolled back"));
                    assertSendsOnlyWhatIsCommitted(context);
                    messaging.convertAndSend(queue, "plums", Map.of("tenant-id", "7"));
                    assertThat(messaging.receive(queue).getHeaders()).containsEntry("tenant-id", "7");
                });
    }

    @Test
    void messageArrivesAsItWasSent() {
        application.withPropertyValues("spring.jms.template.priority=7", "spring.jms.template.time-to-live=1h")
                .run(context -> {
                    AtomicReference<Message> sent = new AtomicReference<>();
                    Map<String, Object> values = Map.of("char", '\u20ac', "boolean", true, "byte", (byte) 1,
                            "short", (short) 2, "int", 3, "long", 4L, "float", 5f, "double", 6d, "string", "7");
                    commit(context, jms -> jms.convertAndSend(queue, values, message -> {
                        ((MapMessage) message).setBytes("photo", new byte[] {0, 1, 2}, 1, 2);
                        ((MapMessage) message).setString("nothing", null);
                        message.setStringProperty("JMSXGroupID", "g");
                        message.setIntProperty("JMSXGroupSeq", 3);
                        message.setStringProperty("JMSXAppID", "shop");
                        message.setStringProperty("tenant-id", "7");
                        sent.set(message);
                        return message;
                    }));
                    MapMessage got = (MapMessage) jms(context).receive(queue);
                    assertThat(got.getJMSMessageID()).isEqualTo(sent.get().getJMSMessageID());
                    assertThat(got.getBytes("photo")).containsExactly(1, 2);
                    Map<?, ?> entries = got.getBody(Map.class);
                    assertThat(new HashMap<Object, Object>(entries))
                            .containsAllEntriesOf(values).containsEntry("nothing", null);
                    assertThat(List.of("JMSXGroupID", "JMSXGroupSeq", "JMSXAppID", "tenant-id"))
                            .map(got::getObjectProperty).containsExactly("g", 3, "shop", "7");
                    assertThat(got.getJMSPriority()).isEqualTo(7);
                    assertThat(got.getJMSExpiration()).isPositive();
                });
    }

    @Test
    void publishNeedsNoSubscription() {
        application.withPropertyValues("oncemq.outbox.table=live_outbox").run(context -> {
            commit(context, jms -> jms.convertAndSend("topic://" + queue, "plums"));
            Nodes.await(() -> new Outbox("live_outbox").status(context.getBean(DataSource.class)).getRows() == 0);
        });
    }

    @Test
    void sendOutsideTheWritingTransactionGoesAtOnce() {
        application.run(context -> {
            TransactionTemplate outside = transactions(context);
            outside.setPropagationBehavior(TransactionDefinition.PROPAGATION_NOT_SUPPORTED);
            TransactionTemplate reading = transactions(context);
            reading.setReadOnly(true);
            var ofBroker = new TransactionTemplate(new JmsTransactionManager(jms(context).getConnectionFactory()));
            reading.executeWithoutResult(status -> jms(context).convertAndSend(queue, "read-only"));
            rollBack(context, jms -> {
                ofBroker.executeWithoutResult(status -> jms.convertAndSend(queue, "of the broker"));
                jms.convertAndSend(queue, "rolled back");
                outside.executeWithoutResult(status -> jms.convertAndSend(queue, "audit"));
                jms.convertAndSend(queue, "rolled back");
            });
            assertThat(CLUSTER.depth(queue)).isEqualTo(3);
        });
    }

    private static void afterTheEnd(Runnable afterCommit, Runnable afterCompletion) {
        TransactionSynchronizationManager.registerSynchronization(new TransactionSynchronization() {
            @Override
            public void afterCommit() {
                afterCommit.run();
            }

            @Override
            public void afterCompletion(int status) {
                afterCompletion.run();
            }

            @Override
            public int getOrder() {
                return 0; // before Spring closes the template's session
            }
        });
    }

    /** Records whether each message is at the broker when its send returns. */
    private static Runnable storing(JmsTemplate jms, String queue, List<Boolean> stored) {
        return () -> {
            long before = CLUSTER.depth(queue);
            jms.convertAndSend(queue, "late");
            stored.add(CLUSTER.depth(queue) == before + 1);
        };
    }

    @ParameterizedTest
    @ValueSource(booleans = {false, true})
    void sendAfterTheEndIsStoredWhenItReturns(boolean transacted) {
        application.withPropertyValues("spring.jms.template.session.transacted=" + transacted).run(context -> {
            List<Boolean> stored = new ArrayList<>();
            Runnable send = storing(jms(context), queue, stored);
            jms(context).convertAndSend(queue, "first");
            commit(context, jms -> afterTheEnd(send, send));
            Consumer<JmsTemplate> withASession = jms -> {
                jms.convertAndSend(queue + ".early", "early");
                afterTheEnd(send, send);
            };
            commit(context, withASession);
            rollBack(context, withASession);
            TransactionTemplate reading = transactions(context);
            reading.setReadOnly(true);
            reading.executeWithoutResult(status -> withASession.accept(jms(context)));
            assertThat(stored).hasSize(7).containsOnly(true);
        });
    }

    /** It sends after its commit. */
    static class Notifier {
        final List<Boolean> stored = new CopyOnWriteArrayList<>();
        @Autowired
        private JmsTemplate jms;

        @JmsListener(destination = "${queue}.in")
        @Inbox("notifier")
        void on(String queue) {
            afterTheEnd(storing(jms, queue, stored), storing(jms, queue, stored));
        }
    }

    @Test
    void sendAfterTheCommitOfAnInboxIsStoredWhenItReturns() {
        application.withBean(Notifier.class).run(context -> {
            jms(context).convertAndSend(queue, "first");
            jms(context).convertAndSend(queue + ".in", queue);
            Nodes.await(() -> CLUSTER.depth(queue + ".in") == 0);
            assertThat(context.getBean(Notifier.class).stored).containsExactly(true, true);
        });
    }

    @Test
    void sparePoolsNeedNoHikari() throws Exception {
        URL[] jars = Stream.of(SparePools.class, ClassUtils.class)
                .map(type -> type.getProtectionDomain().getCodeSource().getLocation()).toArray(URL[]::new);
        try (var loader = new URLClassLoader(jars, ClassLoader.getPlatformClassLoader())) {
            var constructor = loader.loadClass(SparePools.class.getName()).getDeclaredConstructor();
            constructor.setAccessible(true);
            var of = constructor.getDeclaringClass().getDeclaredMethod("of", DataSource.class);
            of.setAccessible(true);
            DataSource plain = new DriverManagerDataSource();
            try (var spares = (AutoCloseable) constructor.newInstance()) {
                assertThat(of.invoke(spares, plain)).isSameAs(plain);
            }
        }
    }

    /** It answers a request. */
    static class Quotes {
        @JmsListener(destination = "${queue}.quotes")
        String on(String text) {
            return "7";
        }
    }

    @Test
    void requestsAndReceivesStillReachTheBroker() {
        application.withBean(Quotes.class).run(context -> {
            jms(context).convertAndSend(queue, "waiting");
            rollBack(context, jms -> {
                jms.convertAndSend(queue, "rolled back");
                Message reply = jms.sendAndReceive(queue + ".quotes", session -> session.createTextMessage("plums"));
                assertThat(List.of(Nodes.text(reply), jms.receiveAndConvert(queue))).containsExactly("7", "waiting");
                jms.convertAndSend(queue, "rolled back");
            });
            assertSendsOnlyWhatIsCommitted(context);
        });
    }

    private void request(JmsTemplate jms) {
        jms.convertAndSend(queue + ".quotes", "plums", message -> {
            message.setJMSReplyTo(new JmsQueue(queue));
            return message;
        });
    }

    @Test
    void endlessReceiveThrowsOnlyWhileItsRequestIsInTheOutbox() {
        application.withBean(Quotes.class).run(context -> {
            jms(context).setReceiveTimeout(JmsTemplate.RECEIVE_TIMEOUT_INDEFINITE_WAIT);
            jms(context).convertAndSend(queue + ".other", "waiting");
            Runnable receive = () -> assertThat(jms(context).receiveAndConvert(queue)).isEqualTo("7");
            commit(context, jms -> {
                request(jms);
                assertThatThrownBy(receive::run).hasMessageContainingAll("outbox", "sendAndReceive");
                assertThat(jms.receiveAndConvert(queue + ".other")).isEqualTo("waiting");
                var limited = new JmsTemplate(jms.getConnectionFactory());
                limited.setReceiveTimeout(1);
                assertThat(limited.receive(queue)).isNull();
                afterTheEnd(receive, () -> { });
            });
            rollBack(context, jms -> {
                context.getBean(OutboxTemplate.class).send("quotes", "plums", row -> row.replyTo("queue://" + queue));
                assertThatThrownBy(receive::run).hasMessageContaining("outbox");
            });
            TransactionTemplate outside = transactions(context);
            outside.setPropagationBehavior(TransactionDefinition.PROPAGATION_NOT_SUPPORTED);
            commit(context, jms -> {
                outside.executeWithoutResult(status -> request(jms));
                receive.run();
            });
        });
    }

    @Test
    void sendOfAContainerWithTheDatabasesManagerStaysInTheBrokersTransaction() {
        application.withPropertyValues("oncemq.outbox.relay-enabled=false").run(context -> {
            AtomicInteger attempts = new AtomicInteger();
            var container = new DefaultMessageListenerContainer();
            container.setConnectionFactory(context.getBean(ConnectionFactory.class));
            container.setTransactionManager(context.getBean(PlatformTransactionManager.class));
            container.setDestinationName(queue + ".in");
            container.setReceiveTimeout(200);
            container.setupMessageListener((MessageListener) message -> {
                jms(context).convertAndSend(queue, attempts.incrementAndGet());
                if (attempts.get() == 1) {
                    throw new IllegalStateException("the first attempt fails");
                }
            });
            container.afterPropertiesSet();
            try {
                container.start();
                jms(context).convertAndSend(queue + ".in", "plums");
                assertThat(jms(context).receiveAndConvert(queue)).isEqualTo(2);
            } finally {
                container.shutdown();
            }
        });
    }

    private void assertThrowsUntilAccepted(ApplicationContextRunner unsafe, String finding) {
        unsafe.run(context -> assertThatThrownBy(() -> commit(context, jms -> jms.convertAndSend(queue, "refused")))
                .hasMessageContaining("add " + finding + " to oncemq.accept"));
        unsafe.withPropertyValues("oncemq.accept=" + finding).run(context -> {
            commit(context, jms -> jms.convertAndSend(queue, "accepted"));
            assertThat(jms(context).receiveAndConvert(queue)).isEqualTo("accepted");
        });
    }

    @Test
    void sendThrowsOnAnotherKindOfDatabase() {
        assertThrowsUntilAccepted(
                application.withPropertyValues("spring.datasource.url=jdbc:h2:mem:" + queue), "direct-send:H2");
    }

    @Test
    @Tag("long")
    void sendThrowsWhereTheRelayWouldNotDeliverItsRow() {
        DataSource first = new DriverManagerDataSource(URL);
        DataSource second = new DriverManagerDataSource(URL);
        var two = application.withBean("second", DataSource.class, () -> second)
                .withBean("other", PlatformTransactionManager.class, () -> new DataSourceTransactionManager(second));
        for (boolean hasPrimary : List.of(false, true)) {
            assertThrowsUntilAccepted(two.withBean("first", DataSource.class, () -> first,
                    bean -> bean.setPrimary(hasPrimary)), "direct-send:other");
        }
        var tenants = new IsolationLevelDataSourceRouter();
        tenants.setDefaultTargetDataSource(first);
        tenants.setTargetDataSources(Map.of(1, second));
        assertThrowsUntilAccepted(
                application.withBean("tenants", DataSource.class, () -> tenants), "routing-data-source:tenants");
        assertThrowsUntilAccepted(application.withBean(JmsTemplate.class,
                () -> new JmsTemplate(new OncemqConnectionFactory(CLUSTER.uri()))),
                "direct-send:oncemqConnectionFactory");
        assertThrowsUntilAccepted(application.withPropertyValues("oncemq.url=amqp://" + CLUSTER.nodes().get(0).address()
                + "?jms.queuePrefix=shop."), "direct-send:oncemqConnectionFactory");
    }

    @Test
    void acceptingTheKindSendsDirectly() {
        application.withPropertyValues("oncemq.accept=direct-send").run(context -> {
            rollBack(context, jms -> jms.convertAndSend(queue, "rolled back"));
            assertThat(CLUSTER.depth(queue)).isEqualTo(1);
        });
    }

    @Test
    @Tag("long")
    void tablesAreCreatedOnceTheDatabaseIsUp() {
        AtomicBoolean isUp = new AtomicBoolean();
        DataSource late = new DriverManagerDataSource(URL) {
            @Override
            public Connection getConnection() throws SQLException {
                if (!isUp.get()) { // it comes up right after the starter's second attempt
                    isUp.set(Thread.currentThread().getName().startsWith("oncemq-outbox-status"));
                    throw new SQLException("the database is down", "08001");
                }
                return super.getConnection();
            }
        };
        application.withPropertyValues("oncemq.outbox.table=late_outbox").withBean(DataSource.class, () -> late)
                .run(context -> {
                    Nodes.await(() -> context.getBean(RelayRunner.class).status().isPresent());
                    assertSendsOnlyWhatIsCommitted(context);
                });
    }

    @Test
    void applicationStartsIfItCannotCreateTheTables() {
        application.withPropertyValues("oncemq.outbox.table=no_such_schema.outbox").run(context ->
                assertThatThrownBy(() -> commit(context, jms -> jms.convertAndSend(queue, "refused")))
                        .hasStackTraceContaining("no_such_schema.outbox is missing"));
    }
}
