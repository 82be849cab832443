import io.github.oncemq.jms.OncemqConnectionFactory;
import jakarta.jms.JMSContext;

/** Commits one message to the queue "out" on each of many connections. The arguments are the URI and the count. */
public final class Connections {
    private Connections() {
    }

    /** Fails if a commit does. */
    public static void main(String[] args) {
        OncemqConnectionFactory factory = new OncemqConnectionFactory(args[0]);
        for (int i = 0; i < Integer.parseInt(args[1]); i++) {
            try (JMSContext context = factory.createContext(JMSContext.SESSION_TRANSACTED)) {
                context.createProducer().send(context.createQueue("out"), "m");
                context.commit();
            }
        }
    }
}
