package crossing;

import brave.handler.MutableSpan;
import brave.handler.SpanHandler;
import brave.propagation.TraceContext;
import com.fasterxml.jackson.annotation.JsonFormat;
import io.github.oncemq.spring.Inbox;
import io.github.oncemq.spring.JsonMessages;
import io.github.oncemq.spring.OutboxTemplate;
import jakarta.jms.Message;
import java.io.IOException;
import java.math.BigDecimal;
import java.math.BigInteger;
import java.util.List;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.context.annotation.Bean;
import org.springframework.jms.annotation.JmsListener;
import org.springframework.jms.core.JmsTemplate;
import org.springframework.jms.core.MessageCreator;
import org.springframework.jms.support.JmsHeaders;
import org.springframework.messaging.handler.annotation.Header;
import org.springframework.messaging.handler.annotation.SendTo;
import org.springframework.transaction.support.TransactionTemplate;

/** The Spring service of crossing_test.go. */
@SpringBootApplication
class Crossing {
    private static final Order ORDER = new Order((1L << 53) + 1, Long.MIN_VALUE, BigInteger.TWO.pow(70),
            new BigDecimal("12345678901234567.80"), new BigDecimal("19.99"),
            List.of("Grüße 梨 груши إجاص 🍐", "\"<&>\\\n\u2028"));

    @Autowired JsonMessages json;
    @Autowired JmsTemplate jms;
    @Autowired OutboxTemplate outbox;
    @Autowired TransactionTemplate transactions;

    record Order(long id, long least, BigInteger huge, @JsonFormat(shape = JsonFormat.Shape.STRING) BigDecimal total,
            BigDecimal rate, List<String> notes) {}

    public static void main(String[] args) throws IOException {
        var context = SpringApplication.run(Crossing.class, args);
        System.in.readAllBytes();
        context.close();
    }

    @Bean
    static SpanHandler exporter() {
        return new SpanHandler() {
            @Override
            public boolean end(TraceContext context, MutableSpan span, Cause cause) {
                System.out.println("""
                        {"service": "spring", "name": "%s", "trace": "%s", "id": "%s", "parent": "%s"}"""
                        .formatted(span.name(), span.traceId(), span.id(), span.parentId()));
                return true;
            }
        };
    }

    @JmsListener(destination = "write.spring")
    void write(String to) {
        jms.send(to, session -> {
            Message message = json.of(ORDER).createMessage(session);
            message.setJMSType("spring");
            return message;
        });
        transactions.executeWithoutResult(
                status -> outbox.send(to, json.of(ORDER), message -> message.type("spring's outbox")));
    }

    @JmsListener(destination = "json.spring")
    @SendTo("verdicts")
    String read(Order order, @Header(JmsHeaders.TYPE) String from) {
        return from + " to spring: " + order.equals(ORDER);
    }

    @JmsListener(destination = "mail")
    @Inbox("mailer")
    @SendTo("mailed")
    MessageCreator mail(Order order) {
        return json.of(order);
    }
}
