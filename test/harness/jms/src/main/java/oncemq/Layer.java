package oncemq;

import io.github.oncemq.jms.*;
import jakarta.jms.*;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.*;
import java.util.concurrent.*;
import javax.naming.InitialContext;
import org.messaginghub.pooled.jms.JmsPoolConnectionFactory;
import org.springframework.jms.listener.DefaultMessageListenerContainer;
import org.springframework.jms.listener.SessionAwareMessageListener;

/** Programs on the JMS layer for test/guarantees/delivery, which injects the faults. The argument is a URI. */
public final class Layer {
    private static final BufferedReader IN = new BufferedReader(new InputStreamReader(System.in));

    interface Call {
        void run() throws Exception;
    }

    public static void main(String[] args) throws Exception {
        Thread.setDefaultUncaughtExceptionHandler((thread, e) -> {
            e.printStackTrace();
            System.exit(1);
        });
        Map<String, String> jndi = Map.of("java.naming.factory.initial", OncemqInitialContextFactory.class.getName(), "connectionfactory.f", args[0]);
        OncemqConnectionFactory factory = (OncemqConnectionFactory) new InitialContext(new Hashtable<>(jndi)).lookup("f");
        context(factory);
        spring(factory);
        poison(args[0]);
        throwingListener(factory);
        refused(factory);
        clientIdInUse(factory);
        withoutFailover(args[0]);
        unknown(args[0]);
        System.exit(0);
    }

    private static String told(Call call) {
        try {
            call.run();
            return "returned";
        } catch (Exception e) {
            return e.getClass().getSimpleName();
        }
    }

    /** Asks the test to do something, and returns its answer. */
    private static String have(String what) throws Exception {
        System.out.println(what);
        return IN.readLine();
    }

    private static void want(Object got, Object want) {
        if (!Objects.equals(got, want)) {
            throw new AssertionError(got + ", want " + want);
        }
    }

    private static void context(OncemqConnectionFactory factory) throws Exception {
        BlockingQueue<String> events = new LinkedBlockingQueue<>();
        factory.addConnectionListener(new ConnectionListener() {
            public void connected(String address) { events.add("connected"); }
            public void lost(String address) { events.add("lost"); }
            public void reconnecting() { events.add("reconnecting"); }
            public void addressesChanged(List<String> addresses) { events.add(addresses.size() + " addresses"); }
        });
        try (JMSContext first = factory.createContext(); JMSContext c = first.createContext(JMSContext.SESSION_TRANSACTED)) {
            jakarta.jms.Queue q = c.createQueue("context");
            c.createProducer().setPriority(4).send(q, "a").send(q, (String) null).send(q, "no number");
            have("drop-reply");
            c.commit();
            for (String event : List.of("connected", "3 addresses", "lost", "reconnecting", "connected")) {
                want(events.poll(60, TimeUnit.SECONDS), event);
            }
            c.rollback();
            want(c.createBrowser(q).getEnumeration().nextElement() != null, true); // not counted
            JMSConsumer in = c.createConsumer(q);
            want(in.receiveBody(String.class), "a");
            want(in.receiveBody(String.class, 60_000), null);
            want(told(() -> in.receiveBody(Long.class)), "MessageFormatRuntimeException");
            c.commit();
            c.createProducer().send(q, "b");
            have("drop-commit");
            want(told(c::commit), "TransactionRolledBackRuntimeException");
            want(have("depth context"), "0");
        }
    }

    /** Spring's container on a pool: a commit whose answer is lost is no error. */
    private static void spring(OncemqConnectionFactory factory) throws Exception {
        JmsPoolConnectionFactory pool = new JmsPoolConnectionFactory();
        pool.setConnectionFactory(factory);
        try (JMSContext c = pool.createContext(JMSContext.SESSION_TRANSACTED)) {
            c.createProducer().send(c.createQueue("spring"), "a");
            c.commit();
        }
        CompletableFuture<String> commit = new CompletableFuture<>();
        DefaultMessageListenerContainer container = new DefaultMessageListenerContainer() {
            @Override
            protected void commitIfNecessary(Session session, Message message) throws JMSException {
                String told = told(() -> super.commitIfNecessary(session, message));
                if (message != null) {
                    commit.complete(told);
                }
            }
        };
        container.setConnectionFactory(pool);
        container.setDestinationName("spring");
        container.setSessionTransacted(true);
        container.setMessageListener((SessionAwareMessageListener<Message>) (m, session) -> {
            session.createProducer(session.createQueue("spring.out")).send(m);
            told(() -> have("drop-reply"));
        });
        container.afterPropertiesSet();
        container.start();
        want(commit.get(60, TimeUnit.SECONDS), "returned");
        container.shutdown();
        pool.stop();
        want(have("depth spring") + have("depth spring.out"), "01");
    }

    /** recover() counts at the broker, so a poison message becomes a dead letter; with jms.localRecover it stays. */
    private static void poison(String uri) throws Exception {
        for (boolean local : List.of(false, true)) {
            ConnectionFactory factory = new OncemqConnectionFactory(uri + "&jms.localRecover=" + local);
            try (JMSContext c = factory.createContext(JMSContext.CLIENT_ACKNOWLEDGE)) {
                jakarta.jms.Queue q = c.createQueue("poison-" + local);
                c.createProducer().send(q, "poison").send(q, "good");
                JMSConsumer in = c.createConsumer(q);
                for (int attempt = 1; attempt <= 10; attempt++) {
                    Message m = in.receive(60_000);
                    want(m.getBody(String.class) + m.getIntProperty("JMSXDeliveryCount"), "poison" + attempt);
                    c.recover();
                }
                Message next = in.receive(60_000);
                want(next.getBody(String.class) + next.getJMSRedelivered(), local ? "poisontrue" : "goodfalse");
                want(have("depth DLQ.poison-" + local), local ? "0" : "1");
            }
        }
    }

    /** Without a transaction, an exception from a listener counts as a failure too. */
    private static void throwingListener(ConnectionFactory factory) throws Exception {
        for (int mode : List.of(JMSContext.AUTO_ACKNOWLEDGE, JMSContext.DUPS_OK_ACKNOWLEDGE)) {
            try (JMSContext c = factory.createContext(mode); JMSContext reader = c.createContext(mode)) {
                jakarta.jms.Queue q = c.createQueue("throwing-" + mode);
                c.createProducer().send(q, "poison");
                BlockingQueue<String> counts = new LinkedBlockingQueue<>();
                c.createConsumer(q).setMessageListener(m -> {
                    told(() -> counts.add(m.getStringProperty("JMSXDeliveryCount")));
                    throw new IllegalArgumentException("poison");
                });
                for (int attempt = 1; attempt <= 10; attempt++) {
                    want(counts.poll(60, TimeUnit.SECONDS), String.valueOf(attempt));
                }
                JMSConsumer dead = reader.createConsumer(reader.createQueue("DLQ.throwing-" + mode));
                want(dead.receiveBody(String.class, 60_000), "poison");
            }
        }
    }

    /** A commit that the broker refuses returns its messages ahead of the prefetched ones, like a rollback. */
    private static void refused(ConnectionFactory factory) throws Exception {
        try (JMSContext c = factory.createContext(JMSContext.SESSION_TRANSACTED)) {
            jakarta.jms.Queue q = c.createQueue("refused");
            c.createProducer().send(q, "a").send(q, "b");
            c.commit();
            JMSConsumer in = c.createConsumer(q);
            want(in.receiveBody(String.class, 60_000), "a");
            c.createProducer().send(c.createQueue("$oncemq.outcome"), "not allowed in a transaction");
            want(told(c::commit), "TransactionRolledBackRuntimeException");
            want(in.receiveBody(String.class, 60_000) + in.receiveBody(String.class, 60_000), "ab");
            c.commit();
            want(have("depth refused"), "0");
        }
    }

    /** A first connect gives up, and does not take the ID later. */
    private static void clientIdInUse(ConnectionFactory factory) throws Exception {
        try (Connection second = factory.createConnection()) {
            try (Connection first = factory.createConnection()) {
                first.setClientID("taken");
                want(told(() -> second.setClientID("taken")), "InvalidClientIDException");
            }
            want(told(second::start), "JmsConnectionFailedException");
            try (Connection third = factory.createConnection()) {
                third.setClientID("taken");
            }
        }
    }

    /** Without failover, the connection is gone for good, and a separate one asks for the outcome. */
    private static void withoutFailover(String uri) throws Exception {
        String node = uri.substring("failover:(".length(), uri.indexOf(','));
        try (JMSContext c = new OncemqConnectionFactory(node).createContext(JMSContext.SESSION_TRANSACTED)) {
            c.createProducer().send(c.createQueue("single"), "a");
            have("drop-reply");
            c.commit();
            want(have("depth single"), "1");
        }
    }

    /**
     * An outcome is unknown while the cluster is down, and known later (S5, S6, C10). The connection has a client ID
     * and is never started.
     */
    private static void unknown(String uri) throws Exception {
        OncemqConnectionFactory factory = new OncemqConnectionFactory(uri + "&jms.clientID=mine&jms.outcomeTimeout=60000");
        want(factory.getOutcomeTimeout(), 60_000L);
        BlockingQueue<String> losses = new LinkedBlockingQueue<>();
        factory.addConnectionListener(new ConnectionListener() {
            public void lost(String address) { losses.add(address); }
        });
        try (Connection connection = factory.createConnection()) {
            Session session = connection.createSession(Session.SESSION_TRANSACTED);
            MessageProducer out = session.createProducer(session.createQueue("unknown"));
            out.send(session.createMessage());
            session.commit();
            out.send(session.createMessage());
            factory.setOutcomeTimeout(300);
            have("kill");
            losses.take();
            try {
                session.commit();
                throw new AssertionError("committed without a cluster");
            } catch (TransactionOutcomeUnknownException e) {
                want(told(session::commit), "TransactionOutcomeUnknownException");
                want(told(session::rollback), "TransactionOutcomeUnknownException");
                have("start");
                factory.setOutcomeTimeout(60_000);
                OncemqConnectionFactory another = new OncemqConnectionFactory(uri);
                want(another.resolve(e.getTransactionId()), false);
                want(another.resolve(e.getTransactionId().replace("/2", "/1")), true);
                want(told(session::commit), "TransactionRolledBackException");
            }
        }
        want(have("depth unknown"), "1");
    }
}
