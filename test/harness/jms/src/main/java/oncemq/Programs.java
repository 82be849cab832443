package oncemq;

import jakarta.jms.CompletionListener;
import jakarta.jms.Connection;
import jakarta.jms.ConnectionConsumer;
import jakarta.jms.Destination;
import jakarta.jms.JMSConsumer;
import jakarta.jms.JMSContext;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.MessageConsumer;
import jakarta.jms.MessageProducer;
import jakarta.jms.Queue;
import jakarta.jms.QueueConnection;
import jakarta.jms.QueueReceiver;
import jakarta.jms.QueueSession;
import jakarta.jms.ServerSession;
import jakarta.jms.Session;
import jakarta.jms.TemporaryQueue;
import jakarta.jms.Topic;
import jakarta.jms.TopicConnection;
import jakarta.jms.TopicSession;
import jakarta.jms.TopicSubscriber;
import java.util.ArrayList;
import java.util.Collections;
import java.util.Enumeration;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import org.apache.qpid.jms.JmsConnection;
import org.apache.qpid.jms.JmsConnectionFactory;
import org.apache.qpid.jms.JmsSession;
import org.apache.qpid.jms.policy.JmsDefaultPrefetchPolicy;

/** The programs of {@link Differential}. An instance is one run, with destinations of its own and what it has seen. */
final class Programs {
    interface Program {
        void run(Programs run) throws Exception;
    }

    private interface Call {
        void run() throws Exception;
    }

    private static final long PATIENCE = 100_000;
    private static final int INDIVIDUAL_ACKNOWLEDGE = 101;

    static final Map<String, Program> ALL = new TreeMap<>(Map.ofEntries(
            Map.entry("unified API", Programs::unified),
            Map.entry("queue API", Programs::queues),
            Map.entry("topic API", Programs::topics),
            Map.entry("JMSContext", Programs::context),
            Map.entry("listener", Programs::listener),
            Map.entry("completion listener", Programs::completion),
            Map.entry("recover", Programs::recover),
            Map.entry("recover in a listener", Programs::recoverInListener),
            Map.entry("closing with work", Programs::closing),
            Map.entry("browser and temporary queue", Programs::browseAndReply),
            Map.entry("connection consumer", Programs::connectionConsumer),
            Map.entry("misuse", Programs::misuse)));

    final List<String> seen = Collections.synchronizedList(new ArrayList<>());
    boolean failed;
    private final JmsConnectionFactory factory;
    private final String name = "d" + UUID.randomUUID();
    private final CompletableFuture<Void> done = new CompletableFuture<>();

    private Programs(JmsConnectionFactory factory) {
        this.factory = factory;
    }

    static Programs run(Program program, JmsConnectionFactory factory) {
        Programs run = new Programs(factory);
        factory.setExceptionListener(e -> run.seen.add("ExceptionListener: " + e));
        try {
            program.run(run);
        } catch (Exception e) {
            run.seen.add(e.toString());
            run.failed = true;
        }
        return run;
    }

    private void see(Message message) throws JMSException {
        if (message == null) {
            throw new JMSException("no message came");
        }
        seen.add(message.getBody(String.class) + "/" + message.getIntProperty("JMSXDeliveryCount"));
    }

    private Message take(MessageConsumer consumer, int count) throws JMSException {
        Message last = null;
        for (int i = 0; i < count; i++) {
            last = consumer.receive(PATIENCE);
            see(last);
        }
        return last;
    }

    private void seeWhetherEmpty(MessageConsumer consumer) throws JMSException {
        seen.add(consumer.receiveNoWait() == null ? "empty" : "not empty");
    }

    private void attempt(Call call) {
        try {
            call.run();
            seen.add("returned");
        } catch (Exception e) {
            seen.add(e.getClass().getName());
        }
    }

    private static void send(Session session, Destination to, String... texts) throws JMSException {
        MessageProducer producer = session.createProducer(to);
        for (String text : texts) {
            producer.send(session.createTextMessage(text));
        }
    }

    private Queue fill(Connection connection, String... texts) throws JMSException {
        try (Session session = connection.createSession(Session.SESSION_TRANSACTED)) {
            Queue queue = session.createQueue(name);
            send(session, queue, texts);
            session.commit();
            connection.start();
            return queue;
        }
    }

    private void await() throws Exception {
        done.get(PATIENCE, TimeUnit.MILLISECONDS);
    }

    /** Runs the body of a listener, whose failure ends the program. */
    private void guarded(Call call) {
        try {
            call.run();
        } catch (Exception e) {
            done.completeExceptionally(e);
        }
    }

    private void unified() throws JMSException {
        try (Connection connection = factory.createConnection()) {
            Session session = connection.createSession(true, Session.AUTO_ACKNOWLEDGE);
            Queue queue = session.createQueue(name);
            session.commit();
            send(session, queue, "dropped");
            session.rollback();
            send(session, queue, "a", "b", "c", "d");
            session.createProducer(null).send(queue, session.createTextMessage("relayed"));
            session.commit();
            seen.add("started " + ((JmsConnection) connection).isStarted() + ((JmsSession) session).isTransacted());
            MessageConsumer consumer = session.createConsumer(queue);
            connection.start();
            take(consumer, 2);
            session.rollback();
            take(consumer, 3);
            session.commit();
            session.rollback();
            take(consumer, 2);
            session.commit();
            seeWhetherEmpty(consumer);
        }
    }

    private void queues() throws JMSException {
        try (QueueConnection connection = factory.createQueueConnection()) {
            QueueSession session = connection.createQueueSession(true, Session.SESSION_TRANSACTED);
            Queue queue = session.createQueue(name);
            session.createSender(queue).send(session.createTextMessage("a"));
            session.commit();
            QueueReceiver receiver = session.createReceiver(queue, "JMSPriority = 4");
            connection.start();
            take(receiver, 1);
            session.rollback();
            take(receiver, 1);
            session.commit();
            seeWhetherEmpty(receiver);
            attempt(() -> session.createTopic(name));
            attempt(() -> ((TopicConnection) connection).createTopicSession(true, 0));
        }
    }

    private void topics() throws JMSException {
        try (TopicConnection connection = factory.createTopicConnection()) {
            attempt(() -> connection.setClientID(name));
            TopicSession session = connection.createTopicSession(true, Session.SESSION_TRANSACTED);
            Topic topic = session.createTopic(name);
            TopicSubscriber subscriber = session.createSubscriber(topic);
            MessageConsumer shared = session.createSharedDurableConsumer(topic, name);
            connection.start();
            session.createPublisher(topic).publish(session.createTextMessage("a"));
            session.createPublisher(null).publish(topic, session.createTextMessage("b"));
            session.commit();
            take(subscriber, 1);
            take(shared, 2);
            session.rollback();
            take(subscriber, 2);
            take(shared, 2);
            session.commit();
            seeWhetherEmpty(shared);
            shared.close();
            attempt(() -> session.unsubscribe(name));
            attempt(() -> session.createQueue(name));
        }
    }

    private void context() throws JMSException {
        try (JMSContext first = factory.createContext(JMSContext.SESSION_TRANSACTED)) {
            attempt(() -> first.setClientID(name));
            Queue queue = first.createQueue(name);
            first.createProducer().setPriority(4).send(queue, "a").send(queue, "b").send(queue, "c");
            first.commit();
            try (JMSContext second = first.createContext(JMSContext.SESSION_TRANSACTED)) {
                JMSConsumer consumer = second.createConsumer(queue);
                seen.add(consumer.receiveBody(String.class, PATIENCE));
                attempt(() -> consumer.receiveBody(Long.class, PATIENCE));
                second.rollback();
                see(consumer.receive(PATIENCE));
                see(consumer.receive(PATIENCE));
                seen.add(consumer.receiveBody(String.class));
                second.commit();
                seen.add(consumer.receiveBodyNoWait(String.class));
                attempt(second::recover);
            }
        }
        attempt(() -> factory.createContext(INDIVIDUAL_ACKNOWLEDGE).close());
        attempt(() -> factory.createContext(77).close());
    }

    private void listener() throws Exception {
        try (Connection connection = factory.createConnection()) {
            Session session = connection.createSession(Session.SESSION_TRANSACTED);
            MessageConsumer consumer = session.createConsumer(fill(connection, "a", "b", "c"));
            consumer.setMessageListener(message -> guarded(() -> {
                see(message);
                String text = message.getBody(String.class);
                if (text.equals("b") && !message.getJMSRedelivered()) {
                    session.rollback();
                    attempt(session::close);
                    return;
                }
                session.commit();
                if (text.equals("c")) {
                    done.complete(null);
                }
            }));
            await();
        }
    }

    private void completion() throws Exception {
        try (Connection connection = factory.createConnection()) {
            Session session = connection.createSession(Session.SESSION_TRANSACTED);
            Queue queue = session.createQueue(name);
            session.createProducer(queue).send(session.createTextMessage("a"), new CompletionListener() {
                @Override
                public void onCompletion(Message message) {
                    attempt(session::commit);
                    attempt(session::rollback);
                    attempt(session::close);
                    done.complete(null);
                }

                @Override
                public void onException(Message message, Exception e) {
                    done.completeExceptionally(e);
                }
            });
            await();
            session.commit(); // the refused calls have not harmed the transaction
            connection.start();
            take(session.createConsumer(queue), 1);
        }
    }

    private void recover() throws JMSException {
        try (Connection connection = factory.createConnection()) {
            for (int mode : new int[] {Session.CLIENT_ACKNOWLEDGE, INDIVIDUAL_ACKNOWLEDGE}) {
                Session session = connection.createSession(mode);
                MessageConsumer consumer = session.createConsumer(fill(connection, "a", "b", "c", "d"));
                take(consumer, 1).acknowledge();
                session.recover();
                take(consumer, 2);
                session.recover();
                for (int i = 0; i < 3; i++) {
                    take(consumer, 1).acknowledge();
                }
                session.recover();
                seeWhetherEmpty(consumer);
                session.close();
            }
        }
    }

    private void recoverInListener() throws Exception {
        try (Connection connection = factory.createConnection()) {
            Session session = connection.createSession(Session.AUTO_ACKNOWLEDGE);
            session.createConsumer(fill(connection, "a", "b")).setMessageListener(message -> guarded(() -> {
                see(message);
                if (message.getBody(String.class).equals("b")) {
                    done.complete(null);
                } else if (message.getIntProperty("JMSXDeliveryCount") < 3) {
                    session.recover();
                }
            }));
            await();
        }
    }

    private void closing() throws JMSException {
        try (Connection connection = factory.createConnection()) {
            Queue queue = fill(connection, "a", "b", "c");
            Session session = connection.createSession(Session.SESSION_TRANSACTED);
            try (MessageConsumer consumer = session.createConsumer(queue)) {
                take(consumer, 1);
            }
            session.commit();
            try (MessageConsumer consumer = session.createConsumer(queue)) {
                take(consumer, 1);
            }
            session.rollback();
            take(session.createConsumer(queue), 1);
            send(session, queue, "dropped");
            session.close();
            attempt(session::commit);
            MessageConsumer rest = connection.createSession().createConsumer(queue);
            take(rest, 2);
            seeWhetherEmpty(rest);
        }
    }

    private void browseAndReply() throws JMSException {
        try (Connection connection = factory.createConnection()) {
            Queue queue = fill(connection, "a", "b");
            Session session = connection.createSession(Session.SESSION_TRANSACTED);
            for (Enumeration<?> all = session.createBrowser(queue).getEnumeration(); all.hasMoreElements();) {
                see((Message) all.nextElement());
            }
            TemporaryQueue replies = session.createTemporaryQueue();
            send(session, replies, "reply");
            session.commit();
            take(session.createConsumer(replies), 1);
            session.commit();
            attempt(replies::delete);
        }
    }

    private void connectionConsumer() throws Exception {
        try (Connection connection = factory.createConnection()) {
            JmsDefaultPrefetchPolicy prefetch = new JmsDefaultPrefetchPolicy();
            ((JmsConnection) connection).setPrefetchPolicy(prefetch); // with prefetch 0, Qpid never delivers to it
            Session session = connection.createSession(Session.SESSION_TRANSACTED);
            Queue out = session.createQueue(name + ".out");
            session.setMessageListener(message -> guarded(() -> {
                send(session, out, message.getBody(String.class));
                session.commit();
                done.complete(null);
            }));
            ServerSession server = new ServerSession() {
                @Override
                public Session getSession() {
                    return session;
                }

                @Override
                public void start() {
                    session.run();
                }
            };
            ConnectionConsumer consumer =
                    connection.createConnectionConsumer(fill(connection, "a"), null, () -> server, 1);
            await();
            consumer.close();
            take(connection.createSession().createConsumer(out), 1);
        }
    }

    private void misuse() throws JMSException {
        Connection connection = factory.createConnection();
        attempt(() -> seen.add("has ID " + (connection.getClientID() != null)));
        Session plain = connection.createSession();
        Session transacted = connection.createSession(Session.SESSION_TRANSACTED);
        attempt(plain::commit);
        attempt(plain::rollback);
        attempt(transacted::recover);
        attempt(() -> connection.setClientID(name));
        attempt(() -> transacted.createConsumer(transacted.createQueue(name), "= ="));
        attempt(() -> transacted.createProducer(transacted.createQueue(name)).send(null));
        attempt(transacted::commit);
        connection.close();
        attempt(connection::close);
        attempt(transacted::rollback);
        attempt(connection::createSession);
    }
}
