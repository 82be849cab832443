import jakarta.jms.Connection;
import jakarta.jms.ConnectionFactory;
import jakarta.jms.JMSException;
import jakarta.jms.MessageConsumer;
import jakarta.jms.MessageProducer;
import jakarta.jms.Session;
import jakarta.jms.TextMessage;
import java.lang.reflect.Field;
import java.util.Arrays;

/**
 * Turns each order into a receipt until it is killed. The arguments are the addresses, the queue of orders, and further
 * settings. It keeps one connection, unless the system property "reopen" is true. The property "layer" selects
 * OncemQ's factory. The order "QUEUE learn PORT" waits until a node has announced that port to the client.
 */
public final class Forward {
    private static final boolean REOPEN = Boolean.getBoolean("reopen");

    private Forward() {
    }

    public static void main(String[] args) throws Exception {
        ConnectionFactory factory = factory(args[0], Arrays.copyOfRange(args, 2, args.length));
        do {
            try {
                forward(factory, args[1]);
            } catch (JMSException e) {
                report(e);
            }
        } while (REOPEN);
    }

    private static ConnectionFactory factory(String addresses, String[] settings) throws ReflectiveOperationException {
        if (!Boolean.getBoolean("layer")) {
            return Clients.factory(addresses, Clients.failover(settings));
        }
        return (ConnectionFactory) Class.forName("io.github.oncemq.jms.OncemqConnectionFactory")
            .getConstructor(String.class).newInstance("failover:(amqp://" + addresses.replace(",", ",amqp://") + ")");
    }

    private static void forward(ConnectionFactory factory, String queue) throws Exception {
        Connection connection = factory.createConnection();
        try {
            Session session = connection.createSession(true, Session.SESSION_TRANSACTED);
            MessageConsumer orders = session.createConsumer(Clients.queue(queue));
            MessageProducer receipts = session.createProducer(Clients.queue("receipts"));
            connection.start();
            boolean failed = false;
            while (!failed || !REOPEN) {
                try {
                    if (failed) {
                        session.rollback();
                        failed = false;
                    }
                    if (orders.receive(1000) instanceof TextMessage order) {
                        String[] words = order.getText().split(" ");
                        while (words[1].equals("learn") && !REOPEN && !knows(factory, connection, words[2])) {
                            Thread.sleep(20);
                        }
                        receipts.send(session.createTextMessage("paid: " + order.getText()));
                        session.commit();
                    }
                } catch (JMSException e) {
                    failed = true;
                    report(e);
                }
            }
        } finally {
            connection.close();
        }
    }

    /** Reports whether the client knows a node's port. Qpid JMS has all ports from its URL. */
    private static boolean knows(ConnectionFactory factory, Connection connection, String port)
            throws ReflectiveOperationException {
        return switch (Clients.family()) {
            case "imq" -> get(connection, "BrokerAddressList").contains(":" + port);
            case "artemis", "hornetq" -> get(factory, "ServerLocator", "Topology", "Members").contains("port=" + port);
            case "activemq" -> announced(connection).contains(":" + port);
            default -> true;
        };
    }

    /** Returns the addresses that ActiveMQ's client has learned. It has no getter for them. */
    private static String announced(Connection connection) throws ReflectiveOperationException {
        Class<?> failover = Class.forName("org.apache.activemq.transport.failover.FailoverTransport");
        Object outer = connection.getClass().getMethod("getTransport").invoke(connection);
        Field addresses = failover.getDeclaredField("updated");
        addresses.setAccessible(true);
        return addresses.get(outer.getClass().getMethod("narrow", Class.class).invoke(outer, failover)).toString();
    }

    /** Follows a chain of getters, and returns the last value as text. */
    private static String get(Object first, String... properties) throws ReflectiveOperationException {
        Object value = first;
        for (String property : properties) {
            value = value.getClass().getMethod("get" + property).invoke(value);
        }
        return String.valueOf(value);
    }

    private static void report(JMSException e) throws InterruptedException {
        System.err.println(e);
        Thread.sleep(200);
    }
}
