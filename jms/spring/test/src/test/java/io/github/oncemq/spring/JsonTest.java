package io.github.oncemq.spring;

import static org.assertj.core.api.Assertions.assertThat;

import io.github.oncemq.junit.OncemqCluster;
import jakarta.jms.Message;
import java.math.BigDecimal;
import java.nio.charset.StandardCharsets;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.NullSource;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.beans.BeanUtils;
import org.springframework.beans.PropertyAccessorFactory;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.test.context.runner.ApplicationContextRunner;
import org.springframework.jms.annotation.JmsListener;
import org.springframework.jms.annotation.JmsListenerConfigurer;
import org.springframework.jms.core.JmsTemplate;
import org.springframework.jms.core.MessageCreator;
import org.springframework.jms.support.converter.MessageConversionException;
import org.springframework.jms.support.converter.MessageConverter;
import org.springframework.jms.support.converter.SimpleMessageConverter;
import org.springframework.messaging.converter.GenericMessageConverter;
import org.springframework.messaging.handler.annotation.Headers;
import org.springframework.messaging.handler.annotation.Payload;
import org.springframework.messaging.handler.annotation.SendTo;
import org.springframework.messaging.handler.annotation.support.DefaultMessageHandlerMethodFactory;
import org.springframework.util.ClassUtils;

/** Tests which bodies a listener gets as JSON, and that the other conversions stay. */
class JsonTest {
    @RegisterExtension
    static final OncemqCluster CLUSTER = new OncemqCluster(1);

    private static final String PEARS = "{\"fruit\":\"pears\",\"count\":2}";
    private static final Order ORDER = new Order("pears", 2);

    private final String queue = UUID.randomUUID().toString();
    private final BlockingQueue<Object> got = new LinkedBlockingQueue<>();
    private final ApplicationContextRunner application = Applications.withJson("amqp://"
            + CLUSTER.nodes().get(0).address()).withPropertyValues("queue=" + queue);

    record Order(String fruit, int count) {}

    class Orders {
        @JmsListener(destination = "${queue}")
        void on(Order order, @Headers Map<String, Object> headers, Message raw) {
            got.add(order);
        }
    }

    abstract class Batches<T> {
        @JmsListener(destination = "${queue}.batch")
        void on(List<T> batch) {
            got.add(batch);
        }
    }

    class Shapes extends Batches<Order> {
        @Autowired JsonMessages json;

        @JmsListener(destination = "${queue}.optional")
        void optional(Optional<Order> order) {
            got.add(order);
        }

        @JmsListener(destination = "${queue}.text")
        void text(String text) {
            got.add(text);
        }

        @JmsListener(destination = "${queue}.words")
        void words(List<String> words) {
            got.add(words);
        }

        @JmsListener(destination = "${queue}.echo")
        @SendTo("${queue}.replies")
        MessageCreator echo(org.springframework.messaging.Message<Order> order) {
            return json.of(order.getPayload());
        }
    }

    public record Cancel(String id) {}

    /** It stands for a library's class, such as JSONObject. */
    public static final class Parsed {
        private String source;

        public Parsed() {}

        public Parsed(String json) {
            source = json;
        }
    }

    class FromText {
        @JmsListener(destination = "${queue}.cancel")
        void cancel(Cancel cancel) {
            got.add(cancel);
        }

        @JmsListener(destination = "${queue}.parsed")
        void parsed(Parsed parsed) {
            got.add(String.valueOf(parsed.source));
        }

        @JmsListener(destination = "${queue}.amount")
        void amount(BigDecimal amount) {
            got.add(amount);
        }

        @JmsListener(destination = "${queue}.map")
        void map(@Payload Map<String, Object> fields) {
            got.add(fields.get("n"));
        }
    }

    private Object resultOfJson(JmsTemplate jms, String suffix, String json) throws InterruptedException {
        jms.send(queue + suffix, new JsonMessages.Text(json));
        return got.poll(2, TimeUnit.MINUTES);
    }

    @Test
    void jsonIsReadBeforeAConstructorGetsItsTextAndKeepsItsDigits() {
        application.withBean(FromText.class, FromText::new).withBean(Shapes.class, Shapes::new).run(context -> {
            JmsTemplate jms = context.getBean(JmsTemplate.class);
            assertThat(resultOfJson(jms, ".cancel", "{\"id\":\"7\",\"new\":1}")).isEqualTo(new Cancel("7"));
            assertThat(resultOf(jms, ".cancel", "7")).isEqualTo(new Cancel("7"));
            assertThat(resultOfJson(jms, ".parsed", PEARS)).isEqualTo(PEARS);
            assertThat(resultOfJson(jms, ".text", "\"quoted\"")).isEqualTo("\"quoted\"");
            for (String digits : List.of("1.123456789012345678", "1E+400")) {
                BigDecimal amount = new BigDecimal(digits);
                assertThat(resultOfJson(jms, ".amount", '"' + digits + '"')).isEqualTo(amount);
                assertThat(resultOfJson(jms, ".map", "{\"n\":" + digits + "}")).isEqualTo(amount);
                jms.send(queue + ".amount", context.getBean(JsonMessages.class).of(amount));
                assertThat(got.poll(2, TimeUnit.MINUTES)).isEqualTo(amount);
            }
            String doubles = "{\"n\":0.10000000000000001,\"text\":\"\\\" 1.123456789012345678\"}";
            assertThat(resultOfJson(jms, ".map", doubles)).isEqualTo(0.1);
        });
    }

    private Object resultOf(JmsTemplate jms, String suffix, Object body) throws InterruptedException {
        jms.send(queue + suffix, session -> new SimpleMessageConverter().toMessage(body, session));
        return got.poll(2, TimeUnit.MINUTES);
    }

    @Test
    void parameterGivesTheType() {
        application.withBean(Shapes.class, Shapes::new).run(context -> {
            JmsTemplate jms = context.getBean(JmsTemplate.class);
            assertThat(resultOf(jms, ".batch", "[" + PEARS + "," + PEARS + "]")).isEqualTo(List.of(ORDER, ORDER));
            assertThat(resultOf(jms, ".optional", PEARS)).isEqualTo(Optional.of(ORDER));
            assertThat(resultOf(jms, ".optional", "")).isEqualTo(Optional.empty());
            assertThat(resultOf(jms, ".text", "\"quoted\"")).isEqualTo("\"quoted\"");
            assertThat(resultOf(jms, ".words", "a,b")).isEqualTo(List.of("a", "b"));
            jms.send(queue + ".words", context.getBean(JsonMessages.class).of(List.of("a,b", "c")));
            assertThat(got.poll(2, TimeUnit.MINUTES)).isEqualTo(List.of("a,b", "c"));
            jms.send(queue + ".echo", context.getBean(JsonMessages.class).of(ORDER));
            Message reply = jms.receive(queue + ".replies");
            assertThat(Nodes.text(reply)).isEqualTo(PEARS);
            assertThat(OutboxSession.fieldsOf(reply).getContentType().toString()).isEqualTo("application/json");
        });
    }

    @Test
    void badBodyIsRejectedWithTheReasonAndHoldsUpNoOther() {
        Nodes.admin(CLUSTER, "PUT", "/policies/" + queue, "{\"retry-for\": 3600000}");
        application.withBean(Orders.class, Orders::new).run(context -> {
            JmsTemplate jms = context.getBean(JmsTemplate.class);
            List<Object> bad = List.of("pears", "", "null", PEARS + PEARS, "{\"count\":\"many\"}", new byte[] {-1});
            bad.forEach(body -> jms.convertAndSend(queue, body));
            assertThat(resultOf(jms, "", ("\uFEFF" + PEARS).getBytes(StandardCharsets.UTF_8))).isEqualTo(ORDER);
            Nodes.await(() -> CLUSTER.depth("DLQ." + queue) == bad.size());
            assertThat(Nodes.deaths(CLUSTER, queue)).contains("does not fit", "many", "it is null", "not UTF-8");
        });
    }

    @ParameterizedTest
    @NullSource
    @ValueSource(strings = "_type")
    void jacksonsConverterNeedsNoClassNameButTakesNoWrongOne(String property) {
        Nodes.admin(CLUSTER, "PUT", "/policies/" + queue, "{\"max-failures\": 1}");
        String third = "org.springframework.jms.support.converter.JacksonJsonMessageConverter";
        String name = ClassUtils.isPresent(third, null) ? third : third.replace("JacksonJson", "MappingJackson2");
        var converter = (MessageConverter) BeanUtils.instantiateClass(ClassUtils.resolveClassName(name, null));
        PropertyAccessorFactory.forBeanPropertyAccess(converter).setPropertyValue("typeIdPropertyName", property);
        var converting = application.withBean(MessageConverter.class, () -> converter);
        converting.withBean(Orders.class, Orders::new).run(context -> {
            JmsTemplate jms = context.getBean(JmsTemplate.class);
            assertThat(resultOf(jms, "", PEARS)).isEqualTo(ORDER);
            jms.convertAndSend(queue, ORDER, message -> {
                message.setStringProperty("_type", "shop.Cancellation");
                return message;
            });
            Nodes.await(() -> !got.isEmpty() || CLUSTER.depth("DLQ." + queue) == 1);
            assertThat(got).hasSize(property == null ? 1 : 0); // without that property, the name means nothing
        });
    }

    @Test
    void applicationsConverterKeepsTheLastWord() {
        Nodes.admin(CLUSTER, "PUT", "/policies/" + queue, "{\"max-failures\": 1}");
        MessageConverter strict = new SimpleMessageConverter() {
            @Override
            public Object fromMessage(Message message) {
                throw new MessageConversionException("it has no signature");
            }
        };
        application.withBean(MessageConverter.class, () -> strict).withBean(Orders.class, Orders::new).run(context -> {
            context.getBean(JmsTemplate.class).convertAndSend(queue, PEARS);
            Nodes.await(() -> CLUSTER.depth("DLQ." + queue) + got.size() == 1);
            assertThat(got).isEmpty();
        });
    }

    @Test
    void applicationsMethodFactoryStillConverts() {
        var factory = new DefaultMessageHandlerMethodFactory();
        factory.setMessageConverter(new GenericMessageConverter() {
            @Override
            public Object fromMessage(org.springframework.messaging.Message<?> message, Class<?> type) {
                return new Order((String) message.getPayload(), 2);
            }
        });
        factory.afterPropertiesSet();
        application.withBean(JmsListenerConfigurer.class, () -> each -> each.setMessageHandlerMethodFactory(factory))
                .withBean(Orders.class, Orders::new)
                .run(context -> assertThat(resultOf(context.getBean(JmsTemplate.class), "", "pears")).isEqualTo(ORDER));
    }
}
