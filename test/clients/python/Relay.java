import jakarta.jms.BytesMessage;
import jakarta.jms.JMSConsumer;
import jakarta.jms.JMSContext;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.TextMessage;
import org.apache.qpid.jms.JmsConnectionFactory;

/** Copies a TextMessage and a BytesMessage to another queue. The arguments are the URL and the two queues. */
public final class Relay {
    private Relay() {
    }

    /** Fails if a message or a property has another type than expected. */
    public static void main(String[] args) throws JMSException {
        try (JMSContext context = new JmsConnectionFactory(args[0]).createContext()) {
            JMSConsumer consumer = context.createConsumer(context.createQueue(args[1]));
            TextMessage text = (TextMessage) consumer.receive(60_000);
            BytesMessage bytes = (BytesMessage) consumer.receive(60_000);
            BytesMessage copy = context.createBytesMessage();
            copy.writeBytes(bytes.getBody(byte[].class));
            context.createProducer()
                    .send(context.createQueue(args[2]), fill(context.createTextMessage(text.getText()), text))
                    .send(context.createQueue(args[2]), fill(copy, bytes));
        }
    }

    private static Message fill(Message to, Message from) throws JMSException {
        to.setJMSCorrelationID(from.getJMSCorrelationID());
        to.setStringProperty("text", (String) from.getObjectProperty("text"));
        to.setIntProperty("small", (Integer) from.getObjectProperty("small"));
        to.setLongProperty("large", (Long) from.getObjectProperty("large"));
        to.setDoubleProperty("x", (Double) from.getObjectProperty("x"));
        to.setBooleanProperty("yes", (Boolean) from.getObjectProperty("yes"));
        return to;
    }
}
