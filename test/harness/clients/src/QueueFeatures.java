import jakarta.jms.Connection;
import jakarta.jms.DeliveryMode;
import jakarta.jms.InvalidSelectorException;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.MessageConsumer;
import jakarta.jms.MessageProducer;
import jakarta.jms.QueueBrowser;
import jakarta.jms.Session;
import jakarta.jms.TextMessage;
import java.util.ArrayList;
import java.util.Enumeration;
import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.stream.IntStream;

/** Consumers and browsers of queues, selectors and flow control. */
public final class QueueFeatures {
    private static final String[] NO_PREFETCH = {"imq:imqConsumerFlowLimit=1", "hornetq:consumerWindowSize=0",
        "artemis:consumerWindowSize=0", "qpid:jms.prefetchPolicy.all=0", "activemq:jms.prefetchPolicy.all=0"};
    private static final String[] SMALL_WINDOWS = {"imq:imqConsumerFlowLimit=10", "hornetq:consumerWindowSize=4000",
        "hornetq:producerWindowSize=4000", "artemis:consumerWindowSize=4000", "artemis:producerWindowSize=4000",
        "qpid:jms.prefetchPolicy.all=10", "activemq:jms.prefetchPolicy.all=10"};

    private QueueFeatures() {
    }

    public static void smallWindowsKeepFlowing(FeatureCase c) throws JMSException {
        Session session = c.connect(null, SMALL_WINDOWS).createSession(true, Session.SESSION_TRANSACTED);
        String[] texts = IntStream.range(0, 200).mapToObj(Integer::toString).toArray(String[]::new);
        FeatureCase.send(session, c.queue(), texts);
        session.commit();
        FeatureCase.expect(session.createConsumer(c.queue()), texts);
        session.commit();
        session.close();
        c.expectLeft();
    }

    public static void idleConsumerWithoutPrefetchLeavesTheRest(FeatureCase c) throws JMSException {
        c.fill(c.queue(), 20);
        FeatureCase.expect(c.session(NO_PREFETCH).createConsumer(c.queue()), "0");
        MessageConsumer busy = c.session().createConsumer(c.queue());
        String first = FeatureCase.describe(FeatureCase.receive(busy));
        FeatureCase.equal(true, List.of("1", "2").contains(first), "it holds at most one, and the next is " + first);
    }

    public static void closedConsumerReturnsWhatItPrefetched(FeatureCase c) throws JMSException {
        c.fill(c.queue(), 4);
        MessageConsumer consumer = c.session().createConsumer(c.queue());
        FeatureCase.expect(consumer, "0");
        consumer.close();
        c.expectLeft("1", "2", "3");
    }

    public static void listenerRunsOnlyWhileStarted(FeatureCase c) throws Exception {
        Connection connection = c.open(c.factory());
        BlockingQueue<Message> arrived = new LinkedBlockingQueue<>();
        FeatureCase.auto(connection).createConsumer(c.queue()).setMessageListener(arrived::add);
        Session sender = c.session();
        for (String text : List.of("first", "second")) {
            FeatureCase.send(sender, c.queue(), text);
            FeatureCase.equal(List.of(text), browse(sender.createBrowser(c.queue(), "text = '" + text + "'")),
                "waiting");
            FeatureCase.equal(null, arrived.peek(), "a message while stopped");
            connection.start();
            FeatureCase.equal(text, FeatureCase.describe(FeatureCase.take(arrived)), "the message");
            connection.stop();
        }
    }

    public static void emptyQueueEndsTheWait(FeatureCase c) throws JMSException {
        for (Session session : List.of(c.session(), c.session(NO_PREFETCH))) {
            MessageConsumer consumer = session.createConsumer(c.queue());
            FeatureCase.equal(null, consumer.receiveNoWait(), "receiveNoWait");
            FeatureCase.equal(null, consumer.receive(10), "receive");
            FeatureCase.send(session, c.queue(), "m");
            FeatureCase.expect(consumer, "m");
            consumer.close();
        }
    }

    public static void selectorsSeeHeadersAndProperties(FeatureCase c) throws JMSException {
        Session session = c.session();
        MessageProducer producer = session.createProducer(c.queue());
        FeatureCase.send(session, c.queue(), "other");
        for (String selector : List.of("n = 5 AND x > 1.2", "colour IN ('red', 'it''s') AND colour LIKE 'r_d'",
                "JMSPriority = 7", "JMSType = 'order'", "JMSCorrelationID = 'c-1'", "JMSTimestamp > 0 AND flag",
                "JMSDeliveryMode = 'NON_PERSISTENT'", "JMSMessageID = '%s'", "JMSXGroupID = 'g'", "text IS NULL")) {
            TextMessage message = session.createTextMessage(selector);
            message.setIntProperty("n", 5);
            message.setDoubleProperty("x", 1.5);
            message.setBooleanProperty("flag", true);
            message.setStringProperty("colour", "red");
            message.setStringProperty("JMSXGroupID", "g");
            message.setJMSType("order");
            message.setJMSCorrelationID("c-1");
            producer.send(message, DeliveryMode.NON_PERSISTENT, 7, 0);
            MessageConsumer consumer = session.createConsumer(c.queue(), selector.formatted(message.getJMSMessageID()));
            Message got = consumer.receive(FeatureCase.PATIENCE);
            FeatureCase.equal(selector, got == null ? null : FeatureCase.describe(got), "the selected message");
            consumer.close();
        }
        c.expectLeft("other");
    }

    public static void invalidSelectorIsRefused(FeatureCase c) throws JMSException {
        Session session = c.session();
        FeatureCase.refused(InvalidSelectorException.class, () -> session.createConsumer(c.queue(), "a = = 1"));
        FeatureCase.refused(InvalidSelectorException.class, () -> session.createConsumer(c.topic(), "a = = 1"));
        FeatureCase.refused(InvalidSelectorException.class, () -> browse(session.createBrowser(c.queue(), "a = = 1")));
        c.expectLeft();
    }

    public static void browserShowsMessagesWithoutTakingThem(FeatureCase c) throws JMSException {
        Session session = c.session();
        FeatureCase.equal(List.of(), browse(session.createBrowser(c.queue())), "a new queue");
        List<String> texts = List.of(c.fill(c.queue(), 1100)); // more than one batch of any client
        QueueBrowser browser = session.createBrowser(c.queue());
        FeatureCase.equal(texts, browse(browser), "all messages");
        FeatureCase.equal(List.of("109", "1090"), browse(session.createBrowser(c.queue(), "text IN ('109', '1090')")),
            "the selected messages");
        browser.close();
        FeatureCase.expect(session.createConsumer(c.queue()), "0", "1");
    }

    static List<String> browse(QueueBrowser browser) throws JMSException {
        List<String> texts = new ArrayList<>();
        for (Enumeration<?> all = browser.getEnumeration(); all.hasMoreElements();) {
            texts.add(FeatureCase.describe((Message) all.nextElement()));
        }
        return texts;
    }

    public static void queueCannotBeUsedAsTopic(FeatureCase c) throws JMSException {
        Session session = c.session();
        FeatureCase.send(session, c.queue(), "m");
        FeatureCase.refused(JMSException.class, () -> session.createConsumer(Clients.topic(c.name("q"))));
        FeatureCase.refused(JMSException.class, () -> FeatureCase.send(session, Clients.topic(c.name("q")), "wrong"));
        c.expectLeft("m");
    }
}
