import jakarta.jms.Connection;
import jakarta.jms.ConnectionFactory;
import jakarta.jms.Destination;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.MessageConsumer;
import jakarta.jms.MessageProducer;
import jakarta.jms.Queue;
import jakarta.jms.Session;
import jakarta.jms.TextMessage;
import jakarta.jms.Topic;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import java.util.stream.IntStream;

/** One run of a case of {@link Features}: its parameters, its connections and helpers for its steps. */
public final class FeatureCase implements AutoCloseable {
    /** How long a case waits for something that must happen, in ms. */
    static final long PATIENCE = 100_000;

    private final String id;
    private final Map<String, String> parameters = new HashMap<>();
    private final List<Connection> connections = new CopyOnWriteArrayList<>();
    private final Semaphore resumed = new Semaphore(0);

    /** Ends a case that the client's API cannot express. */
    static final class Skip extends RuntimeException {
        private static final long serialVersionUID = 1;

        Skip(String reason) {
            super(reason);
        }
    }

    /** A step that may throw. */
    interface Step {
        void run() throws Exception;
    }

    FeatureCase(String id, List<String> pairs) {
        this.id = id;
        pairs.forEach(pair -> parameters.put(pair.split("=", 2)[0], pair.split("=", 2)[1]));
    }

    String parameter(String name) {
        return Objects.requireNonNull(parameters.get(name), name);
    }

    /** Returns a name that only cases with the same parameter "scope" use. */
    String name(String suffix) {
        return parameter("scope") + "." + suffix;
    }

    Queue queue() {
        return Clients.queue(name("q"));
    }

    Topic topic() {
        return Clients.topic(name("t"));
    }

    /** Returns a factory. A setting applies only to the client family before its colon, as in "imq:name=value". */
    ConnectionFactory factory(String... settings) {
        String mine = Clients.family() + ":";
        List<String> all = new ArrayList<>(List.of("activemq:jms.redeliveryPolicy.initialRedeliveryDelay=0",
            "activemq:jms.redeliveryPolicy.redeliveryDelay=0"));
        all.addAll(List.of(settings));
        all.add("qpid:amqp.saslMechanisms=PLAIN"); // SCRAM would take most of the client's time
        return Clients.factory(parameter("address"), all.stream().filter(s -> s.startsWith(mine))
            .map(s -> s.substring(mine.length())).toArray(String[]::new));
    }

    /** Opens a connection that is not started. It is closed at the end of the case. */
    Connection open(ConnectionFactory factory) throws JMSException {
        Connection connection = factory.createConnection(parameter("user"), parameter("password"));
        connections.add(connection);
        return connection;
    }

    /** Returns a started connection with a client ID, unless that is null. */
    Connection connect(String clientId, String... settings) throws JMSException {
        Connection connection = open(factory(settings));
        if (clientId != null) {
            connection.setClientID(clientId);
        }
        connection.start();
        return connection;
    }

    /** Returns a session with automatic acknowledgement, on a new connection. */
    Session session(String... settings) throws JMSException {
        return auto(connect(null, settings));
    }

    /** Reports to the test, and waits until that lets the case continue. */
    void pause() {
        Features.answer(id, "pause", "");
        resumed.acquireUninterruptibly();
    }

    void resume() {
        resumed.release();
    }

    void closeConnections() throws JMSException {
        while (!connections.isEmpty()) {
            connections.remove(0).close();
        }
    }

    /** Closes what a failed case has left open, without waiting: the client may hang. */
    @Override
    public void close() {
        for (Connection connection : connections) {
            new Thread(() -> {
                try {
                    connection.close();
                } catch (JMSException e) {
                    e.printStackTrace();
                }
            }).start();
        }
    }

    static Session auto(Connection connection) throws JMSException {
        return connection.createSession(false, Session.AUTO_ACKNOWLEDGE);
    }

    static boolean is(String... families) {
        return List.of(families).contains(Clients.family());
    }

    static void skipUnless(boolean condition, String reason) {
        if (!condition) {
            throw new Skip(reason);
        }
    }

    static void needJms2() {
        skipUnless(Clients.hasJms2(), "the client does not implement JMS 2.0");
    }

    static void send(Session session, Destination to, String... texts) throws JMSException {
        MessageProducer producer = session.createProducer(to);
        for (String text : texts) {
            TextMessage message = session.createTextMessage(text);
            message.setStringProperty("text", text);
            producer.send(message);
        }
        producer.close();
    }

    /** Sends the texts "0", "1" and so on in one transaction, and returns them. */
    String[] fill(Destination to, int count) throws JMSException {
        String[] texts = IntStream.range(0, count).mapToObj(Integer::toString).toArray(String[]::new);
        Session session = connect(null).createSession(true, Session.SESSION_TRANSACTED);
        send(session, to, texts);
        session.commit();
        return texts;
    }

    static Message receive(MessageConsumer consumer) throws JMSException {
        return Objects.requireNonNull(consumer.receive(PATIENCE), "no message has arrived");
    }

    static <T> T take(BlockingQueue<T> events) throws InterruptedException {
        return Objects.requireNonNull(events.poll(PATIENCE, TimeUnit.MILLISECONDS), "nothing has happened");
    }

    /** Returns a message's text, with a * appended if it is marked as redelivered. */
    static String describe(Message message) throws JMSException {
        return ((TextMessage) message).getText() + (message.getJMSRedelivered() ? "*" : "");
    }

    /** Receives messages that {@link #describe} describes as given, and returns the last. */
    static Message expect(MessageConsumer consumer, String... texts) throws JMSException {
        Message last = null;
        for (String text : texts) {
            last = receive(consumer);
            equal(text, describe(last), "the next message");
        }
        return last;
    }

    /** Checks that the case's queue holds exactly these messages, by sending one more and consuming them all. */
    void expectLeft(String... texts) throws JMSException {
        Session session = session();
        send(session, queue(), "end");
        MessageConsumer consumer = session.createConsumer(queue());
        expect(consumer, texts);
        expect(consumer, "end");
        consumer.close();
    }

    static void equal(Object want, Object got, String what) {
        if (!Objects.deepEquals(want, got)) {
            throw new AssertionError(String.format("%s: want %.200s, got %.200s", what, show(want), show(got)));
        }
    }

    private static String show(Object value) {
        String text = value instanceof byte[] bytes ? Arrays.toString(bytes) : String.valueOf(value);
        return value == null ? text : value.getClass().getSimpleName() + " " + text;
    }

    /** Checks that a step throws an exception of a type, and returns the messages of that and of its causes. */
    static String refused(Class<? extends Exception> type, Step step) {
        try {
            step.run();
        } catch (Exception e) {
            if (!type.isInstance(e)) {
                throw new AssertionError("want " + type.getSimpleName(), e);
            }
            StringBuilder text = new StringBuilder();
            for (Throwable cause = e; cause != null; cause = cause.getCause()) {
                text.append(cause).append(' ');
            }
            return text.toString();
        }
        throw new AssertionError("want " + type.getSimpleName() + ", but the call has succeeded");
    }
}
