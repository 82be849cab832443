import jakarta.jms.JMSContext;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import java.math.BigDecimal;
import java.util.Date;
import java.util.Map;
import java.util.UUID;
import org.apache.qpid.jms.JmsConnectionFactory;

/** Answers one request of the queue jms with a text that shows its values. The argument is the URL. */
public final class EchoTypes {
    private EchoTypes() {
    }

    /** Fails if a property has another type than expected, or differs from the body's entry. */
    public static void main(String[] args) throws JMSException {
        try (JMSContext context = new JmsConnectionFactory(args[0]).createContext()) {
            Message request = context.createConsumer(context.createQueue("jms")).receive(120_000);
            Date time = (Date) request.getObjectProperty("time");
            BigDecimal price = new BigDecimal(request.getStringProperty("price"));
            UUID uuid = (UUID) request.getObjectProperty("uuid");
            Object body = request.getBody(Map.class);
            if (!Map.of("time", time, "price", price.toString(), "uuid", uuid).equals(body)) {
                throw new AssertionError(body);
            }
            context.createProducer()
                    .setJMSCorrelationID(request.getJMSMessageID())
                    .send(request.getJMSReplyTo(), time.getTime() + " " + price + " " + uuid);
        }
    }
}
