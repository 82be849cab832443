import jakarta.jms.Destination;
import jakarta.jms.Queue;

/** A destination. Only a temporary one has an owner. */
record Place(String name, Destination destination, Link owner) {
    boolean isTopic() {
        return !(destination instanceof Queue);
    }
}
