package io.github.oncemq.spring;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.catchThrowable;

import io.github.oncemq.jms.OncemqConnectionFactory;
import io.github.oncemq.junit.OncemqCluster;
import jakarta.jms.JMSContext;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import java.io.File;
import java.io.Serializable;
import java.math.BigDecimal;
import java.net.URI;
import java.sql.Timestamp;
import java.time.DayOfWeek;
import java.time.ZonedDateTime;
import java.util.Arrays;
import java.util.EnumSet;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import java.util.logging.Level;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.springframework.boot.autoconfigure.AutoConfigurationPackage;
import org.springframework.jms.annotation.JmsListener;
import org.springframework.jms.core.JmsTemplate;

/** Tests which classes an ObjectMessage may load, with the plain factory and with the starter. */
class TrustedClassesTest {
    @RegisterExtension
    static final OncemqCluster CLUSTER = new OncemqCluster(1);

    private static final Parcel PARCEL = new Parcel("pears");

    private final String url = "amqp://" + CLUSTER.nodes().get(0).address();
    private final String queue = UUID.randomUUID().toString();
    private final BlockingQueue<Object> got = new LinkedBlockingQueue<>();

    record Parcel(String fruit) implements Serializable {}

    @AutoConfigurationPackage
    static class Application {}

    class Listener {
        @JmsListener(destination = "${queue}")
        void on(Parcel body) {
            got.add(body);
        }
    }

    /** Sends the object and reads it, in a program that rolls back after an error and reports nothing. */
    private Object passOn(String options, Object object) throws JMSException {
        try (JMSContext jms = new OncemqConnectionFactory(url + options).createContext(JMSContext.SESSION_TRANSACTED)) {
            jms.createProducer().send(jms.createQueue(queue), (Serializable) object);
            jms.commit();
            Message message = jms.createConsumer(jms.createQueue(queue)).receive(120_000);
            try {
                Object body = message.getBody(Serializable.class);
                jms.commit();
                return body;
            } catch (JMSException e) {
                jms.rollback();
                throw e;
            }
        }
    }

    @Test
    void factoryLoadsValuesAndWhatItsUriNames() throws JMSException {
        List<Object> values = List.of(Arrays.asList(1, "a"), new BigDecimal("1.123456789012345678"), new Timestamp(7),
                ZonedDateTime.now(), new ConcurrentHashMap<>(Map.of("id", UUID.randomUUID())), URI.create("urn:a"),
                EnumSet.of(DayOfWeek.MONDAY));
        assertThat(passOn("", values)).isEqualTo(values);
        assertThat(passOn("?jms.deserializationPolicy.allowList=io.github", PARCEL)).isEqualTo(PARCEL);
        assertThat(passOn("?jms.deserializationPolicy.allowList=*", PARCEL)).isEqualTo(PARCEL);
    }

    @Test
    void factoryRejectsAnyOtherClass() {
        assertThat(catchThrowable(() -> passOn("", List.of(PARCEL)))).hasMessageContainingAll("Parcel", "allowList");
        assertThat(catchThrowable(() -> passOn("", Level.INFO))).hasMessageContaining("allowList");
        assertThat(catchThrowable(() -> passOn("?jms.deserializationPolicy.denyList=java.math", BigDecimal.ONE)))
                .hasMessageContaining("denyList");
        Nodes.await(() -> CLUSTER.depth("DLQ." + queue) == 3);
    }

    @Test
    void applicationsOwnFactoryLoadsItsOwnAndTheNamedPackages() {
        Applications.withJms(url).withPropertyValues("queue=" + queue, "oncemq.packages.trusted=java.io")
                .withUserConfiguration(Application.class).withBean(Listener.class, Listener::new)
                .withBean(OncemqConnectionFactory.class, () -> new OncemqConnectionFactory(url)).run(context -> {
                    JmsTemplate jms = context.getBean(JmsTemplate.class);
                    jms.convertAndSend(queue + ".other", new File("pears"));
                    assertThat(jms.receiveAndConvert(queue + ".other")).isEqualTo(new File("pears"));
                    jms.convertAndSend(queue + ".other", Level.INFO);
                    assertThat(catchThrowable(() -> jms.receiveAndConvert(queue + ".other")))
                            .hasStackTraceContaining("not trusted");
                    jms.convertAndSend(queue, PARCEL);
                    assertThat(got.poll(2, TimeUnit.MINUTES)).isEqualTo(PARCEL);
                });
    }

    @Test
    void starterAlsoLoadsTheApplicationsOwnClasses() {
        Applications.withJms(url).withPropertyValues("queue=" + queue).withUserConfiguration(Application.class)
                .withBean(Listener.class, Listener::new).run(context -> {
                    context.getBean(JmsTemplate.class).convertAndSend(queue, new File("pears"));
                    context.getBean(JmsTemplate.class).convertAndSend(queue, PARCEL);
                    assertThat(got.poll(2, TimeUnit.MINUTES)).isEqualTo(PARCEL);
                    Nodes.await(() -> CLUSTER.depth("DLQ." + queue) == 1);
                    assertThat(Nodes.deaths(CLUSTER, queue)).contains("java.io.File", "oncemq.packages.trusted");
                });
    }
}
