package io.github.oncemq.spring;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.github.oncemq.jms.ConnectionListener;
import io.github.oncemq.jms.OncemqConnectionFactory;
import io.github.oncemq.jms.Reject;
import io.github.oncemq.junit.OncemqCluster;
import io.github.oncemq.junit.OncemqNode;
import jakarta.jms.ConnectionFactory;
import jakarta.jms.ExceptionListener;
import jakarta.jms.JMSException;
import jakarta.jms.MessageListener;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.URI;
import java.net.URL;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.UnaryOperator;
import java.util.stream.IntStream;
import org.apache.qpid.jms.JmsConnectionExtensions;
import org.assertj.core.util.Throwables;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Assumptions;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.boot.LazyInitializationBeanFactoryPostProcessor;
import org.springframework.boot.SpringBootVersion;
import org.springframework.boot.test.context.runner.ApplicationContextRunner;
import org.springframework.context.ApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.expression.spel.standard.SpelExpressionParser;
import org.springframework.jms.annotation.JmsListener;
import org.springframework.jms.config.DefaultJmsListenerContainerFactory;
import org.springframework.jms.connection.CachingConnectionFactory;
import org.springframework.jms.core.JmsTemplate;
import org.springframework.jms.listener.DefaultMessageListenerContainer;
import org.springframework.messaging.Message;
import org.springframework.messaging.handler.annotation.SendTo;
import org.springframework.messaging.support.MessageBuilder;
import org.springframework.util.ClassUtils;

/** Tests listeners, templates and the health check, without a database. */
class ConnectionTest {
    @RegisterExtension
    static final OncemqCluster CLUSTER = new OncemqCluster(1);

    private final OncemqNode node = CLUSTER.nodes().get(0);
    private final String queue = UUID.randomUUID().toString();
    private final ApplicationContextRunner application =
            Applications.withJms("amqp://" + node.address()).withPropertyValues("queue=" + queue);

    /** Answers each message, once it may. */
    static class Echo {
        volatile CompletableFuture<Void> mayGoOn = CompletableFuture.completedFuture(null);

        @JmsListener(destination = "${queue}", concurrency = "3-3")
        @SendTo("${queue}.replies")
        String on(String text) {
            mayGoOn.join();
            return text;
        }
    }

    @AfterEach
    void restartNode() {
        node.start();
        CLUSTER.awaitReady();
    }

    private static Object evaluate(ApplicationContext context, String bean, String expression) {
        return new SpelExpressionParser().parseExpression(expression).getValue(context.getBean(bean));
    }

    private static Object health(ApplicationContext context) {
        return evaluate(context, "jmsHealthContributor", "health().status.code");
    }

    private void assertEchoes(ApplicationContext context) {
        JmsTemplate jms = context.getBean(JmsTemplate.class);
        jms.convertAndSend(queue, "plums");
        assertThat(jms.receiveAndConvert(queue + ".replies")).isEqualTo("plums");
    }

    @Test
    void serviceStartsWithoutABrokerAndListensOnceOneIsBack() {
        node.kill();
        application.withBean(Echo.class).run(context -> {
            assertThat(health(context)).isEqualTo("DOWN");
            assertThatThrownBy(() -> context.getBean(JmsTemplate.class).convertAndSend(queue, "lost"))
                    .hasStackTraceContaining("Connection refused");
            restartNode();
            assertEchoes(context);
            Nodes.await(() -> health(context).equals("UP"));
            node.kill();
            Nodes.await(() -> health(context).equals("DOWN"));
            restartNode();
            assertEchoes(context);
        });
    }

    /** Nothing but the starter would end these waits, so a fault shows as the tests' time-out. */
    @Test
    void serviceStartsAndStopsWhileTheBrokerIsSilent() throws Exception {
        try (ServerSocket silent = new ServerSocket(0, 50, InetAddress.getLoopbackAddress())) {
            application.withBean(Echo.class)
                    .withPropertyValues("spring.lifecycle.timeout-per-shutdown-phase=1h", "oncemq.url=amqp://127.0.0.1:"
                            + silent.getLocalPort() + "?jms.connectTimeout=3600000&amqp.idleTimeout=3600000")
                    .run(context -> assertThat(health(context)).isEqualTo("DOWN"));
        }
    }

    @Test
    void serviceStopsWhileACommitWaitsForTheBroker() {
        application.withBean(Echo.class)
                .withPropertyValues("spring.lifecycle.timeout-per-shutdown-phase=1h",
                        "oncemq.url=amqp://" + node.address() + "?jms.outcomeTimeout=3600000")
                .run(context -> {
                    assertEchoes(context);
                    Echo echo = context.getBean(Echo.class);
                    echo.mayGoOn = new CompletableFuture<>();
                    context.getBean(JmsTemplate.class).convertAndSend(queue, "held");
                    Nodes.await(() -> echo.mayGoOn.getNumberOfDependents() == 1);
                    node.kill();
                    Nodes.await(() -> health(context).equals("DOWN"));
                    echo.mayGoOn.complete(null);
                });
        restartNode();
        assertThat(CLUSTER.depth(queue)).isEqualTo(1);
    }

    @Test
    void templateLogsInOnceForAllThreads() {
        AtomicInteger logins = new AtomicInteger();
        OncemqConnectionFactoryCustomizer counter = factory -> factory.addConnectionListener(new ConnectionListener() {
            @Override
            public void connected(String address) {
                logins.incrementAndGet();
            }
        });
        application.withBean(OncemqConnectionFactoryCustomizer.class, () -> counter).run(context -> {
            JmsTemplate jms = context.getBean(JmsTemplate.class);
            IntStream.range(0, 8)
                    .mapToObj(each -> CompletableFuture.runAsync(
                            () -> jms.convertAndSend(queue, "plums"), task -> new Thread(task).start()))
                    .toList().forEach(CompletableFuture::join);
            context.getBean(ExceptionListener.class).onException(new JMSException("a listener's commit has failed"));
            jms.convertAndSend(queue, "plums");
            assertThat(CLUSTER.depth(queue)).isEqualTo(9);
            assertThat(logins).hasValue(1);
        });
    }

    @Test
    void templateKeepsItsLatestProducersAndReplacesAClosedOne() {
        application.run(context -> {
            JmsTemplate jms = context.getBean(JmsTemplate.class);
            UnaryOperator<String> producerOf = name -> jms.execute(name, (session, producer) -> producer.toString());
            String first = producerOf.apply(queue);
            assertThat(producerOf.apply(queue)).isEqualTo(first);
            IntStream.range(0, 16).forEach(each -> producerOf.apply(queue + each));
            assertThat(producerOf.apply(queue)).isNotEqualTo(first);

            String second = producerOf.apply(queue);
            Nodes.admin(CLUSTER, "DELETE", "/queues/" + queue, "");
            Nodes.await(() -> !producerOf.apply(queue).equals(second));
            jms.convertAndSend(queue, "pears");
            assertThat(jms.receiveAndConvert(queue)).isEqualTo("pears");
        });
    }

    @Test
    void templateReplacesAConnectionThatHasFailedForGood() {
        String url = "oncemq.url=amqp://" + node.address() + "?failover.maxReconnectAttempts=0";
        application.withPropertyValues(url).run(context -> {
            JmsTemplate jms = context.getBean(JmsTemplate.class);
            jms.convertAndSend(queue, "before");
            node.kill();
            Nodes.await(() -> !context.getBean(CachingConnectionFactory.class).isRunning());
            restartNode();
            assertThat(jms.receiveAndConvert(queue)).isEqualTo("before");
        });
    }

    @Test
    void containerBeanListensAfterASlowFirstLogin() {
        var mayLogIn = new CompletableFuture<String>();
        OncemqConnectionFactoryCustomizer slow = factory -> factory.setExtension(
                JmsConnectionExtensions.USERNAME_OVERRIDE.toString(), (connection, uri) -> mayLogIn.join());
        application.withBean(OncemqConnectionFactoryCustomizer.class, () -> slow).run(context -> {
            var received = new CompletableFuture<Object>();
            var container = new DefaultMessageListenerContainer();
            container.setConnectionFactory(context.getBean(ConnectionFactory.class));
            container.setDestinationName(queue);
            container.setupMessageListener((MessageListener) received::complete);
            container.afterPropertiesSet();
            try {
                container.start();
                mayLogIn.complete(null);
                context.getBean(JmsTemplate.class).convertAndSend(queue, "plums");
                Nodes.await(received::isDone);
            } finally {
                container.shutdown();
            }
        });
    }

    @Test
    void keptProducerForgetsItsSettings() {
        application.run(context -> {
            JmsTemplate jms = context.getBean(JmsTemplate.class);
            jms.execute(queue, (session, producer) -> {
                producer.setTimeToLive(1);
                return null;
            });
            jms.convertAndSend(queue, "plums");
            assertThat(jms.receive(queue).getJMSExpiration()).isZero();
        });
    }

    @ParameterizedTest
    @ValueSource(booleans = {true, false})
    void listenerOfTheApplicationsOwnContainerFactoryHasItsOwnConnection(boolean caches) {
        application.withPropertyValues("spring.jms.cache.enabled=" + caches)
                .withUserConfiguration(OwnContainers.class).withBean(Echo.class).run(context -> {
                    assertEchoes(context);
                    Nodes.await(() -> Nodes.connections(CLUSTER, "@.client == 'own' && @.consumers == 3").size() == 1);
                });
    }

    /** A container factory as many programs have it. A shared connection would refuse its client ID. */
    static class OwnContainers {
        @Bean
        DefaultJmsListenerContainerFactory jmsListenerContainerFactory(ConnectionFactory connections) {
            DefaultJmsListenerContainerFactory factory = new DefaultJmsListenerContainerFactory();
            factory.setConnectionFactory(connections);
            factory.setClientId("own");
            factory.setReceiveTimeout(200L);
            return factory;
        }
    }

    /** The README's listener. */
    static class Worker {
        @JmsListener(destination = "orders", concurrency = "3")
        @SendTo("receipts")
        String pay(String order) {
            if (order.isEmpty()) {
                throw new Reject("not an order");
            }
            return "paid: " + order;
        }
    }

    @Test
    void listenerOfTheReadmeAnswers() {
        application.withBean(Worker.class).run(context -> {
            JmsTemplate jms = context.getBean(JmsTemplate.class);
            jms.convertAndSend("orders", "two pears");
            assertThat(jms.receiveAndConvert("receipts")).isEqualTo("paid: two pears");
        });
    }

    /** Two durable subscriptions, whose replies keep the headers of their message. */
    static class Subscribers {
        @JmsListener(destination = "topic://${queue}::billing", concurrency = "2-2")
        @JmsListener(destination = "topic://${queue}::shipping")
        @SendTo("${queue}.replies")
        Message<String> on(Message<String> message) {
            return MessageBuilder.fromMessage(message).build();
        }
    }

    @Test
    void subscriptionsOutlastTheServiceAndDoNotPassOnADuplicateId() {
        application.withBean(Subscribers.class).run(context -> Nodes.await(() -> {
            String subscriptions = Nodes.admin(CLUSTER, "GET", "/subscriptions", "");
            return subscriptions.contains("billing") && subscriptions.contains("shipping");
        }));
        application.run(context -> context.getBean(JmsTemplate.class).convertAndSend("topic://" + queue, "plums",
                message -> {
                    message.setStringProperty("_AMQ_DUPL_ID", "from an outbox");
                    return message;
                }));
        application.withBean(Subscribers.class).run(context -> {
            Nodes.await(() -> CLUSTER.depth(queue) == 0);
            assertThat(CLUSTER.depth(queue + ".replies")).isEqualTo(2);
        });
    }

    @Test
    void listenerListensWithLazyInitialization() {
        var lazy = new LazyInitializationBeanFactoryPostProcessor();
        application.withInitializer(context -> context.addBeanFactoryPostProcessor(lazy))
                .withBean(Echo.class).run(this::assertEchoes);
    }

    @Test
    void oneClientIdForTwoListenersStopsTheStart() {
        application.withPropertyValues("spring.jms.client-id=shop").withBean(Subscribers.class).run(context ->
                assertThat(context).getFailure().hasStackTraceContaining("topic://TOPIC::NAME"));
    }

    @Test
    void jmsClientOfBoot4Works() {
        Assumptions.assumeFalse(SpringBootVersion.getVersion().startsWith("3."));
        application.run(context -> {
            evaluate(context, "jmsClient", "destination('" + queue + "').send('plums')");
            assertThat(context.getBean(JmsTemplate.class).receiveAndConvert(queue)).isEqualTo("plums");
        });
    }

    @Test
    void applicationsOwnFactoryWins() {
        OncemqConnectionFactory own = new OncemqConnectionFactory(CLUSTER.uri());
        application.withPropertyValues("oncemq.url=amqp://127.0.0.1:1")
                .withBean(ConnectionFactory.class, () -> own).withBean(Echo.class).run(this::assertEchoes);
    }

    @Test
    void connectionDetailsReplaceTheProperties() {
        application.withPropertyValues("oncemq.url=amqp://127.0.0.1:1")
                .withBean(OncemqConnectionDetails.class, () -> CLUSTER::uri)
                .withBean(Echo.class).run(this::assertEchoes);
    }

    @Test
    void laterAddressIsTriedAndOptionsApply() {
        application.withPropertyValues("spring.jms.template.priority=7", "oncemq.url=amqp://127.0.0.1:1, "
                + node.address() + "?jms.clientName=" + queue + "&transport.tcpNoDelay=true").run(context -> {
                    JmsTemplate jms = context.getBean(JmsTemplate.class);
                    jms.convertAndSend(queue, "plums");
                    assertThat(jms.receive(queue).getJMSPriority()).isEqualTo(7);
                    Nodes.await(() -> Nodes.connections(CLUSTER, "@.name == '" + queue + "'").size() == 1);
                });
    }

    @ParameterizedTest
    @CsvSource(delimiter = '|', textBlock = """
            oncemq.url=tcp://mq1:61616                 | want amqp://HOST:PORT
            oncemq.url=mq1:5672                        | want amqp://HOST:PORT
            oncemq.url=amqp://shop:secret@mq1          | set oncemq.user
            oncemq.url=amqp://mq1?jms.prefech=1        | prefech
            oncemq.ssl.bundle=missing                  | 'missing'
            oncemq.ssl.bundle=mq                       | write amqps://
            oncemq.inbox.retention=6m                  | at least 1d
            """)
    void wrongSettingStopsTheStart(String setting, String advice) {
        application.withPropertyValues(setting, "spring.ssl.bundle.pem.mq.protocol=TLS").run(context ->
                assertThat(context).getFailure().hasStackTraceContaining(advice));
    }

    @ParameterizedTest
    @ValueSource(strings = {"amqp://shop:plum,pear@mq1", "amqp://shop:plum?pear@mq1", "amqp://shop:12?pear@mq1",
        "amqp://mq1?jms.password=plum^pear", "amqp://mq1?jms.password=plum%pear"})
    void wrongUrlShowsNoPartOfAPassword(String url) {
        application.withPropertyValues("oncemq.url=" + url).run(context -> {
            assertThat(context).getFailure().rootCause().message().containsAnyOf("oncemq.user", "percent-encoding");
            assertThat(Throwables.getStackTrace(context.getStartupFailure())).doesNotContain("plum", "pear");
        });
    }

    @Test
    void optionMayHaveAnAtSign() {
        assertThat(new FailoverUri("amqp://mq1?jms.username=a,b@shop").with(Map.of())).endsWith("=a,b@shop");
    }

    @Test
    void starterHasMetadataAndBringsNoActiveMq() throws Exception {
        assertThat(ClassUtils.isPresent("org.apache.activemq.ActiveMQConnectionFactory", null)).isFalse();
        String jar = OncemqProperties.class.getProtectionDomain().getCodeSource().getLocation().toString();
        URL metadata = URI.create("jar:" + jar + "!/META-INF/spring-configuration-metadata.json").toURL();
        assertThat(new String(metadata.openStream().readAllBytes())).contains("oncemq.inbox.retention", "SSL bundle");
    }
}
