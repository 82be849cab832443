import jakarta.jms.Connection;
import jakarta.jms.ConnectionFactory;
import jakarta.jms.JMSException;
import jakarta.jms.JMSSecurityException;
import jakarta.jms.Message;
import jakarta.jms.MessageConsumer;
import jakarta.jms.MessageProducer;
import jakarta.jms.Session;
import java.io.OutputStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.KeyStore;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.stream.IntStream;
import javax.net.ssl.SSLContext;

/** Logins, permissions, limits and TLS. The test sets up the user and the policies that each case needs. */
public final class AccessFeatures {
    private AccessFeatures() {
    }

    public static void work(FeatureCase c) throws JMSException {
        c.expectLeft();
    }

    public static void failToLogIn(FeatureCase c) {
        FeatureCase.refused(JMSSecurityException.class, c::session);
    }

    /** Returns why the connection is refused. */
    public static String failToConnect(FeatureCase c) {
        return FeatureCase.refused(JMSException.class, c::session);
    }

    /** The user may only send to the case's queue, and the queue and topic exist. */
    public static void onlySend(FeatureCase c) throws JMSException {
        Session session = FeatureCase.auto(c.connect(c.name("id")));
        for (FeatureCase.Step step : List.<FeatureCase.Step>of(
                () -> session.createConsumer(c.queue()),
                () -> QueueFeatures.browse(session.createBrowser(c.queue())),
                () -> session.createConsumer(c.topic()),
                () -> session.createDurableSubscriber(c.topic(), "s"),
                () -> FeatureCase.send(session, c.topic(), "denied"),
                () -> session.createProducer(null).send(c.topic(), session.createMessage()),
                () -> FeatureCase.send(session, Clients.queue(c.name("missing")), "denied"))) {
            FeatureCase.refused(JMSSecurityException.class, step);
        }
        session.createConsumer(session.createTemporaryQueue());
        FeatureCase.send(session, c.queue(), "allowed");
    }

    /** The queue stamps senders. The messages claim another one, in each way that the client allows. */
    public static void claimAnotherSender(FeatureCase c) throws JMSException {
        Session session = c.connect(null).createSession(true, Session.SESSION_TRANSACTED);
        String user = c.parameter("user");
        MessageConsumer consumer = session.createConsumer(c.queue(), "JMSXUserID = '" + user + "'");
        for (String property : List.of("JMSXUserID", "_AMQ_VALIDATED_USER", "_HQ_VALIDATED_USER", "unrelated")) {
            String body = "x".repeat(property.startsWith("JMS") ? 300_000 : 1);
            Message sent = session.createTextMessage(body);
            sent.setStringProperty(property, "boss");
            session.createProducer(c.queue()).send(sent);
            session.commit();
            Message received = FeatureCase.expect(consumer, body);
            FeatureCase.equal(user, received.getStringProperty("JMSXUserID"), "the sender");
            FeatureCase.equal(property.equals("unrelated"), "boss".equals(received.getObjectProperty(property)),
                    property + " is kept");
        }
        session.commit();
    }

    public static void receiveAllowed(FeatureCase c) throws JMSException {
        c.expectLeft("allowed");
    }

    /** The user may have one connection, four links and messages of 10,000 bytes. */
    public static void reachLimits(FeatureCase c) throws JMSException {
        Session session = c.session();
        FeatureCase.refused(JMSException.class, c::session);
        MessageProducer producer = session.createProducer(c.queue());
        for (int size : new int[] {20_000, 300_000}) {
            FeatureCase.refused(JMSException.class, () -> producer.send(session.createTextMessage("x".repeat(size))));
        }
        FeatureCase.send(session, c.queue(), "small");
        MessageConsumer consumer = session.createConsumer(c.queue());
        FeatureCase.expect(consumer, "small");
        FeatureCase.refused(JMSException.class, () -> {
            for (int i = 0; i < 4; i++) {
                session.createConsumer(c.queue());
            }
        });
    }

    /** The queue holds two messages, and refuses more. */
    public static void fillQueue(FeatureCase c) throws JMSException {
        Session session = c.session();
        FeatureCase.send(session, c.queue(), "a", "b");
        FeatureCase.refused(JMSException.class, () -> FeatureCase.send(session, c.queue(), "refused"));
        Session transacted = c.connect(null).createSession(true, Session.SESSION_TRANSACTED);
        FeatureCase.refused(JMSException.class, () -> {
            FeatureCase.send(transacted, c.queue(), "refused");
            transacted.commit();
        });
        Connection reader = c.connect(null);
        FeatureCase.expect(FeatureCase.auto(reader).createConsumer(c.queue()), "a", "b");
        reader.close();
        transacted.rollback();
        FeatureCase.send(transacted, c.queue(), "c");
        transacted.commit();
        c.expectLeft("c");
    }

    /** The queue holds its senders when it is full. The case pauses while its sender runs and nobody consumes. */
    public static void outrunConsumer(FeatureCase c) throws Exception {
        String[] texts = IntStream.range(0, 150).mapToObj(i -> i + "x".repeat(1000)).toArray(String[]::new);
        Session session = c.session();
        CompletableFuture<Void> sent = CompletableFuture.runAsync(() -> {
            try {
                FeatureCase.send(session, c.queue(), texts);
            } catch (JMSException e) {
                throw new IllegalStateException(e);
            }
        }, task -> new Thread(task).start());
        c.pause();
        FeatureCase.equal(false, sent.isDone(), "the sender has finished: " + sent);
        FeatureCase.expect(c.session().createConsumer(c.queue()), texts);
        sent.get();
    }

    /** Pauses with a client ID, a consumer and a transacted session, and then uses them. */
    public static void stayConnected(FeatureCase c) throws JMSException {
        Connection connection = c.open(c.factory());
        connection.setClientID(c.name("id"));
        List<JMSException> failures = new CopyOnWriteArrayList<>();
        connection.setExceptionListener(failures::add);
        connection.start();
        Session session = connection.createSession(true, Session.SESSION_TRANSACTED);
        MessageConsumer consumer = session.createConsumer(c.queue());
        c.pause();
        FeatureCase.send(session, c.queue(), "m");
        session.commit();
        FeatureCase.expect(consumer, "m");
        session.commit();
        FeatureCase.equal(List.of(), failures, "failures of the connection");
    }

    /** The address is a TLS port, and the parameter "ca" names the PEM file of its CA. */
    public static void useTls(FeatureCase c) throws Exception {
        KeyStore trusted = Trust.store(Path.of(c.parameter("ca")));
        Path store = Path.of(c.parameter("ca") + "." + Clients.name() + ".jks");
        try (OutputStream out = Files.newOutputStream(store)) {
            trusted.store(out, "secret".toCharArray());
        }
        SSLContext context = Trust.context(trusted);
        for (ConnectionFactory factory : tlsFactories(c.parameter("address"), context, store)) {
            Connection connection = c.open(factory);
            connection.start();
            Session session = FeatureCase.auto(connection);
            Specimens.send(c, session, c.queue(), 20_000);
            Specimens.expect(c, session.createConsumer(c.queue()), c.queue(), 20_000);
            connection.close();
        }
    }

    private static List<ConnectionFactory> tlsFactories(String address, SSLContext context, Path store)
            throws Exception {
        switch (Clients.family()) {
            case "imq":
                SSLContext.setDefault(context); // the client has no setting for a trust store
                return List.of(Clients.factory("mqssl://" + address + "/ssljms"),
                    Clients.factory("mq://" + address + "/ssljms"));
            case "activemq":
                SSLContext.setDefault(context);
                return List.of(Clients.factory("ssl://" + address));
            case "hornetq":
                return List.of(Clients.factory(address, "ssl-enabled=true", "trust-store-path=" + store,
                    "trust-store-password=secret"));
            case "artemis":
                return List.of(Clients.factory(address, "sslEnabled=true", "trustStorePath=" + store,
                    "trustStorePassword=secret"));
            default:
                ConnectionFactory factory = Clients.factory(address);
                factory.getClass().getMethod("setRemoteURI", String.class).invoke(factory, "amqps://" + address
                    + "?transport.trustStoreLocation=" + store + "&transport.trustStorePassword=secret");
                return List.of(factory);
        }
    }
}
