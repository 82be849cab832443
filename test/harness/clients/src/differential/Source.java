import jakarta.jms.Destination;
import jakarta.jms.JMSException;
import jakarta.jms.MessageConsumer;
import jakarta.jms.Session;
import jakarta.jms.Topic;
import java.util.Objects;
import java.util.Set;
import java.util.TreeSet;

/** A queue or a subscription. Its consumer and the consumer's worker are null while it has none. */
final class Source {
    Place place;
    String kind;
    String name;
    String clientId;
    String selector;
    boolean noLocal;
    Worker worker;
    MessageConsumer consumer;
    /** Whether messages have come back while others may have been prefetched. */
    boolean shuffled;
    /** Whether the real broker may have lost the order for good. */
    boolean scrambled;
    /** What has happened that can change a delivery count. */
    final Set<String> history = new TreeSet<>();

    /** Creates a consumer. The name of a subscription begins with the scope. */
    MessageConsumer createConsumer(Session session, String scope) throws JMSException {
        Destination d = place.destination();
        return switch (kind) {
            case "durable" -> session.createDurableConsumer((Topic) d, scope + name, selector, noLocal);
            case "shared" -> session.createSharedConsumer((Topic) d, scope + name, selector);
            case "shared-durable" -> session.createSharedDurableConsumer((Topic) d, scope + name, selector);
            default -> session.createConsumer(d, selector, noLocal);
        };
    }

    /** Reports whether both stand for one queue, or for one named subscription. */
    boolean sameName(Source other) {
        if (name == null) {
            return kind.equals("queue") && place == other.place;
        }
        return name.equals(other.name) && Objects.equals(clientId, other.clientId)
            && kind.equals("shared") == other.kind.equals("shared");
    }

    /** Names the settings in which another subscription differs. */
    String changes(Source wanted) {
        return (place == wanted.place ? "" : " new-topic") + (noLocal == wanted.noLocal ? "" : " new-no-local")
            + (Objects.equals(selector, wanted.selector) ? "" : " new-selector");
    }

    @Override
    public String toString() {
        return kind + " " + (name == null ? "" : name + " on ") + place.name() + " after=" + history;
    }
}
