import jakarta.jms.Message;
import jakarta.jms.MessageProducer;
import jakarta.jms.Session;
import java.util.LinkedHashSet;
import java.util.Set;

/** A session of a {@link JmsProgram}. */
final class Worker {
    Link link;
    Session session;
    MessageProducer producer;
    String name;
    String mode;
    Message last;
    /** Whether its latest acknowledgement has failed. */
    boolean refused;
    /** The sources from which it may have messages that are not acknowledged. */
    final Set<Source> holds = new LinkedHashSet<>();
    /** Where its open transaction has sent messages. */
    final Set<Place> sentTo = new LinkedHashSet<>();

    @Override
    public String toString() {
        return name + " mode=" + mode;
    }
}
