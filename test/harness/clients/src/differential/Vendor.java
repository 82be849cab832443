import jakarta.jms.Connection;
import jakarta.jms.ConnectionFactory;
import jakarta.jms.JMSException;
import jakarta.jms.XAConnectionFactory;
import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.util.HashMap;
import java.util.List;
import java.util.Map;

/** A real broker and its client. It is safe for concurrent use. */
abstract class Vendor {
    private final Map<String, ConnectionFactory> factories = new HashMap<>();
    private final Map<String, Connection> shared = new HashMap<>();
    /** Guards the broker's slow start, which must not hold up the programs that run on OncemQ. */
    private final Object starting = new Object();
    private String broker;

    /** Starts the broker in this JVM, on loopback and without fsync. */
    abstract void start(int port) throws Exception;

    /**
     * Returns a factory whose sends and acknowledgements wait for the broker, so that they are in order with the calls
     * of other connections. It also makes XA connections, unless {@link #xaFactory} is overridden.
     */
    abstract ConnectionFactory newFactory(String address, String settings) throws JMSException;

    /** Returns settings of the client that change what it sends, as "name=value&amp;...". */
    abstract String settings(Dice dice);

    /** Returns the names and numbers of the acknowledgement modes that the client adds to JMS. */
    abstract List<Map.Entry<String, Integer>> extraModes();

    /** Returns the kinds of subscription that the client has. A kind that is listed twice is chosen more often. */
    List<String> subscriptionKinds() {
        return List.of("plain", "durable", "durable", "shared", "shared-durable");
    }

    /** Returns the address of the real broker, which the first call starts. */
    final String broker() throws Exception {
        synchronized (starting) {
            if (broker == null) {
                int port = freePort();
                start(port);
                broker = "127.0.0.1:" + port;
            }
            return broker;
        }
    }

    final synchronized ConnectionFactory factory(String address, String settings) throws JMSException {
        String key = address + "?" + settings;
        if (!factories.containsKey(key)) {
            factories.put(key, newFactory(address, settings));
        }
        return factories.get(key);
    }

    XAConnectionFactory xaFactory(String address, String settings) throws JMSException {
        return (XAConnectionFactory) factory(address, settings);
    }

    /** Returns a started connection that all programs share. */
    final synchronized Connection shared(String address) throws JMSException {
        if (!shared.containsKey(address)) {
            Connection connection = factory(address, "").createConnection();
            connection.start();
            shared.put(address, connection);
        }
        return shared.get(address);
    }

    private static int freePort() throws IOException {
        try (ServerSocket socket = new ServerSocket(0, 1, InetAddress.getLoopbackAddress())) {
            return socket.getLocalPort();
        }
    }
}
