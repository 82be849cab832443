import jakarta.jms.BytesMessage;
import jakarta.jms.JMSContext;
import jakarta.jms.JMSException;
import jakarta.jms.JMSProducer;
import jakarta.jms.Message;
import org.apache.qpid.jms.JmsConnectionFactory;

/** Answers two requests from the queue "requests" with the same body, and describes each in the reply. */
public final class Echo {
    private Echo() {
    }

    /** Takes the broker's URL. */
    public static void main(String[] args) throws JMSException {
        try (JMSContext jms = new JmsConnectionFactory(args[0]).createContext()) {
            var requests = jms.createConsumer(jms.createQueue("requests"));
            for (int i = 0; i < 2; i++) {
                Message request = requests.receive();
                JMSProducer reply = jms.createProducer().setJMSCorrelationID(request.getJMSCorrelationID())
                    .setProperty("seen", request.getObjectProperty("n").getClass().getSimpleName() + " "
                        + request.getStringProperty("n") + " " + request.getJMSType())
                    .setProperty("number", request.getIntProperty("n"));
                if (request instanceof BytesMessage) {
                    reply.send(request.getJMSReplyTo(), request.getBody(byte[].class));
                } else {
                    reply.send(request.getJMSReplyTo(), request.getBody(String.class));
                }
            }
        }
    }
}
