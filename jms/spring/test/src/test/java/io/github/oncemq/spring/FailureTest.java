package io.github.oncemq.spring;

import static org.assertj.core.api.Assertions.assertThat;

import io.github.oncemq.jms.Failures;
import io.github.oncemq.jms.OncemqConnectionFactory;
import io.github.oncemq.jms.Reject;
import io.github.oncemq.jms.RetryAfter;
import io.github.oncemq.jms.RetryLater;
import io.github.oncemq.junit.OncemqCluster;
import jakarta.jms.ConnectionFactory;
import jakarta.jms.JMSConsumer;
import jakarta.jms.JMSContext;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.TemporaryQueue;
import java.time.Duration;
import java.util.List;
import java.util.UUID;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.atomic.AtomicInteger;
import org.apache.qpid.jms.message.JmsMessage;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.test.context.runner.ApplicationContextRunner;
import org.springframework.boot.test.system.CapturedOutput;
import org.springframework.boot.test.system.OutputCaptureExtension;
import org.springframework.jms.annotation.JmsListener;
import org.springframework.jms.config.DefaultJmsListenerContainerFactory;
import org.springframework.jms.config.JmsListenerEndpointRegistry;
import org.springframework.jms.connection.JmsTransactionManager;
import org.springframework.jms.core.JmsTemplate;
import org.springframework.jms.listener.DefaultMessageListenerContainer;
import org.springframework.jms.listener.adapter.MessagingMessageListenerAdapter;
import org.springframework.jms.support.SimpleJmsHeaderMapper;
import org.springframework.transaction.support.TransactionTemplate;

/** Tests what a handler's exception does with its message, in each way of acknowledging. */
class FailureTest {
    @RegisterExtension
    static final OncemqCluster CLUSTER = new OncemqCluster(1);

    private final String url = "amqp://" + CLUSTER.nodes().get(0).address();
    private final OncemqConnectionFactory factory = new OncemqConnectionFactory(url + "?jms.prefetchPolicy.all=2");
    private final String queue = UUID.randomUUID().toString();
    private final Bank bank = new Bank();

    /** Does what the text of each message says. */
    static class Bank {
        final List<String> calls = new CopyOnWriteArrayList<>();

        @JmsListener(id = "bank", destination = "${queue}")
        void on(String text) {
            boolean isFirst = !calls.contains(text);
            calls.add(text);
            switch (text) {
                case "after" -> throw new IllegalStateException(new RetryAfter(Duration.ofSeconds(Long.MAX_VALUE)));
                case "reject" -> throw new Reject("no such account");
                case "fail" -> throw new ArithmeticException("too much");
                default -> {
                    if (isFirst) {
                        throw new RetryLater("the bank is down");
                    }
                }
            }
        }
    }

    @BeforeEach
    void sendOrders() {
        Nodes.admin(CLUSTER, "PUT", "/policies/" + queue, "{\"groups\": \"serial\", \"max-failures\": 1}");
        try (JMSContext jms = factory.createContext()) {
            for (String order : List.of("a:after", "a:behind", "b:later", "b:reject", "b:fail")) {
                String[] parts = order.split(":");
                jms.createProducer().setProperty("JMSXGroupID", parts[0]).send(jms.createQueue(queue), parts[1]);
            }
        }
    }

    private String awaitTwoDeadLetters() {
        Nodes.await(() -> CLUSTER.depth("DLQ." + queue) >= 2);
        return Nodes.deaths(CLUSTER, queue);
    }

    private void assertEachHadItsEffect() {
        assertThat(awaitTwoDeadLetters()).contains("rejected: no such account", "ArithmeticException: too much");
        assertThat(bank.calls).containsExactly("after", "later", "later", "reject", "fail");
        assertThat(CLUSTER.depth(queue)).isEqualTo(2);
    }

    private void listen(String... properties) {
        Applications.withJms(url).withPropertyValues("queue=" + queue).withPropertyValues(properties)
                .withBean(Bank.class, () -> bank).run(context -> {
                    assertEachHadItsEffect();
                    var container = context.getBean(JmsListenerEndpointRegistry.class).getListenerContainer("bank");
                    assertThat(((DefaultMessageListenerContainer) container).getMessageListener())
                            .isInstanceOf(MessagingMessageListenerAdapter.class);
                });
    }

    @Test
    @ExtendWith(OutputCaptureExtension.class)
    void exceptionChoosesTheResultInATransactionAndRetryAfterIsNoWarning(CapturedOutput log) {
        listen();
        assertThat(log).contains("WARN", "ArithmeticException: too much").doesNotContain("RetryAfter");
    }

    @Test
    void exceptionChoosesTheResultWithClientAcknowledgement() {
        listen("spring.jms.listener.session.transacted=false", "spring.jms.listener.session.acknowledge-mode=client",
                "oncemq.accept=client-acknowledge");
    }

    @ParameterizedTest
    @ValueSource(booleans = {false, true})
    void exceptionChoosesTheResultWithOwnFactories(boolean hasManager) {
        var containers = new DefaultJmsListenerContainerFactory();
        containers.setConnectionFactory(factory);
        containers.setTransactionManager(hasManager ? new JmsTransactionManager(factory) : null);
        containers.setReceiveTimeout(200L);
        Applications.withJms(url).withPropertyValues("queue=" + queue).withBean(Bank.class, () -> bank)
                .withBean(ConnectionFactory.class, () -> factory)
                .withBean("jmsListenerContainerFactory", DefaultJmsListenerContainerFactory.class, () -> containers)
                .run(context -> assertEachHadItsEffect());
    }

    /** It answers in both ways, and counts its calls. */
    static class Quotes {
        final AtomicInteger calls = new AtomicInteger();
        @Autowired
        JmsTemplate template;

        @JmsListener(destination = "quotes")
        String on(Message request) throws JMSException {
            calls.incrementAndGet();
            template.convertAndSend(request.getJMSReplyTo(), "soon");
            return "7";
        }
    }

    @Test
    void replacedSessionOfTemplatesKeepsAMarkForRollback() {
        var transaction = new TransactionTemplate(new JmsTransactionManager(factory));
        transaction.executeWithoutResult(outer -> {
            var bound = TemplateSession.bind(factory, new JmsTemplate(factory).execute(session -> session, false));
            transaction.executeWithoutResult(inner -> inner.setRollbackOnly());
            bound.restore();
            assertThat(outer.isRollbackOnly()).isTrue();
            outer.setRollbackOnly();
        });
    }

    @ParameterizedTest
    @ValueSource(booleans = {false, true})
    void lateReplyIsNoFailure(boolean hasOwnFactory) throws JMSException {
        try (JMSContext jms = factory.createContext()) {
            TemporaryQueue replies = jms.createTemporaryQueue();
            jms.createProducer().setJMSReplyTo(replies).send(jms.createQueue("quotes"), "plums");
            replies.delete();
        }
        ApplicationContextRunner application = Applications.withJms(url).withBean(Quotes.class);
        if (hasOwnFactory) {
            application = application.withBean(ConnectionFactory.class, () -> factory);
        }
        application.run(context -> {
            Nodes.await(() -> CLUSTER.depth("quotes") == 0);
            assertThat(context.getBean(Quotes.class).calls).hasValue(1);
        });
    }

    @ParameterizedTest
    @CsvSource({"a, false", "a#from-1, false", "a#replay-1, false", "a#1, true"})
    void inventedIdStaysUnlistedWithOurOwnSuffixes(String id, boolean isListed) throws JMSException {
        try (JMSContext jms = factory.createContext()) {
            var message = (JmsMessage) jms.createMessage();
            message.setStringProperty("_AMQ_DUPL_ID", id);
            message.getFacade().setTracingAnnotation("x-opt-oncemq-invented-id", "a");
            jms.createProducer().send(jms.createQueue("marked"), message);
            Message received = jms.createConsumer(jms.createQueue("marked")).receive();
            assertThat(new SimpleJmsHeaderMapper().toHeaders(received).containsKey("_AMQ_DUPL_ID")).isEqualTo(isListed);
        }
    }

    @Test
    void reportChoosesTheResultWithLazyAcknowledgement() {
        try (JMSContext jms = factory.createContext(JMSContext.DUPS_OK_ACKNOWLEDGE)) {
            jms.createConsumer(jms.createQueue(queue)).setMessageListener(message -> {
                try {
                    bank.on(Nodes.text(message));
                } catch (RuntimeException e) {
                    Failures.report(message, e);
                    throw e;
                }
            });
            assertEachHadItsEffect();
        }
    }

    @Test
    void rejectInABatchOnlyCountsAFailure() {
        try (JMSContext jms = factory.createContext(JMSContext.SESSION_TRANSACTED)) {
            JMSConsumer consumer = jms.createConsumer(jms.createQueue(queue));
            Message first = consumer.receive();
            consumer.receive();
            Failures.report(first, new Reject("no such account"));
            jms.rollback();
            assertThat(awaitTwoDeadLetters()).contains("max-failures", "no such account").doesNotContain("rejected");
        }
    }
}
