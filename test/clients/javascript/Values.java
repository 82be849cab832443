import jakarta.jms.BytesMessage;
import jakarta.jms.JMSConsumer;
import jakarta.jms.JMSContext;
import jakarta.jms.JMSException;
import jakarta.jms.MapMessage;
import jakarta.jms.Message;
import jakarta.jms.TextMessage;
import java.util.Date;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.UUID;
import org.apache.qpid.jms.JmsConnectionFactory;

/** Checks the three requests of values.js, and sends each back. The argument is the URL. */
public final class Values {
    private Values() {
    }

    /** Fails if a message or a value has another type than expected. */
    public static void main(String[] args) throws JMSException {
        Map<String, Object> values = Map.of("text", "\u00fc", "n", 7L, "large", 1L << 60, "x", 1.5, "yes", true,
                "int", 7, "real", 2.0, "uuid", new UUID(0, 1), "time", new Date(1500));
        List<Class<? extends Message>> kinds = List.of(TextMessage.class, BytesMessage.class, MapMessage.class);
        List<Object> bodies = List.of("zw\u00f6lf \u20ac", new byte[] {0, 1, -1}, values);
        try (JMSContext context = new JmsConnectionFactory(args[0]).createContext()) {
            JMSConsumer consumer = context.createConsumer(context.createQueue("jms"), "n > 5 AND yes");
            for (int i = 0; i < kinds.size(); i++) {
                Message request = kinds.get(i).cast(consumer.receive(240_000));
                check(bodies.get(i), request.getBody(Object.class));
                for (String name : values.keySet()) {
                    check(values.get(name), request.getObjectProperty(name));
                }
                context.createProducer().send(request.getJMSReplyTo(), request);
            }
        }
    }

    private static void check(Object want, Object got) {
        if (!Objects.deepEquals(want, got)) {
            throw new AssertionError("got " + got + ", want " + want);
        }
    }
}
