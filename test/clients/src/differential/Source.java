import jakarta.jms.MessageConsumer;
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

    @Override
    public String toString() {
        return kind + " " + (name == null ? "" : name + " on ") + place.name() + " after=" + history;
    }
}
