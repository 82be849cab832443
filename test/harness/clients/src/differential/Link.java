import jakarta.jms.Connection;

/** A JMS connection. Its client ID may be null. */
record Link(Connection connection, String clientId) {
}
