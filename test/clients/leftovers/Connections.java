import io.github.oncemq.jms.OncemqConnectionFactory;
import jakarta.jms.JMSContext;

/**
 * Stores one message in the queue "out" on each of many connections. The arguments are "send" or "transact", the URI
 * and the count.
 */
public final class Connections {
    private Connections() {
    }

    /** Fails if a send or a commit does. */
    public static void main(String[] args) {
        int mode = args[0].equals("transact") ? JMSContext.SESSION_TRANSACTED : JMSContext.AUTO_ACKNOWLEDGE;
        OncemqConnectionFactory factory = new OncemqConnectionFactory(args[1]);
        for (int i = 0; i < Integer.parseInt(args[2]); i++) {
            try (JMSContext context = factory.createContext(mode)) {
                context.createProducer().send(context.createQueue("out"), "m");
                if (context.getTransacted()) {
                    context.commit();
                }
            }
        }
    }
}
