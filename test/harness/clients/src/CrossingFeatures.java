import jakarta.jms.Connection;
import jakarta.jms.Destination;
import jakarta.jms.InvalidClientIDException;
import jakarta.jms.InvalidDestinationException;
import jakarta.jms.JMSException;
import jakarta.jms.MessageConsumer;
import jakarta.jms.Session;
import jakarta.jms.TemporaryQueue;
import jakarta.jms.TemporaryTopic;
import java.util.ArrayList;
import java.util.List;

/** The halves of cases in which two different clients take part. Both get the same scope. */
public final class CrossingFeatures {
    private static final int COMPRESSED = 200_000;
    private static final String SELECTOR = "text <> 'skipped' AND JMSPriority = 4";

    private CrossingFeatures() {
    }

    public static void send(FeatureCase c) throws JMSException {
        Specimens.send(c, c.session(), c.queue(), 20);
    }

    public static void receive(FeatureCase c) throws JMSException {
        Specimens.expect(c, c.session().createConsumer(c.queue()), c.queue(), 20);
    }

    /** Sends large messages, which every client but Qpid JMS compresses. */
    public static void sendCompressed(FeatureCase c) throws JMSException {
        Session session = c.session("artemis:compressLargeMessage=true", "hornetq:compressLargeMessage=true",
            "activemq:jms.useCompression=true");
        Specimens.send(c, session, c.queue(), COMPRESSED,
            FeatureCase.is("imq") ? new String[] {"JMS_SUN_COMPRESS"} : new String[0]);
    }

    public static void receiveCompressed(FeatureCase c) throws JMSException {
        Specimens.expect(c, c.session().createConsumer(c.queue()), c.queue(), COMPRESSED);
    }

    /** Sends two requests, and pauses while it has a client ID and a no-local subscriber. */
    public static void request(FeatureCase c) throws JMSException {
        Session session = FeatureCase.auto(c.connect(c.name("id")));
        List<MessageConsumer> consumers = new ArrayList<>(List.of(session.createConsumer(c.topic(), null, true)));
        for (Destination temporary : TemporaryFeatures.createBoth(session)) {
            consumers.add(session.createConsumer(temporary));
            TemporaryFeatures.request(c, session, temporary);
        }
        c.pause();
        for (MessageConsumer consumer : consumers) {
            FeatureCase.expect(consumer, "reply");
        }
    }

    public static void reply(FeatureCase c) throws JMSException {
        Session session = c.session();
        FeatureCase.send(session, c.topic(), "reply");
        for (Class<?> kind : List.of(TemporaryQueue.class, TemporaryTopic.class)) {
            Destination replyTo = TemporaryFeatures.nextReplyTo(c, session);
            FeatureCase.equal(true, kind.isInstance(replyTo), replyTo + " is a " + kind.getSimpleName());
            FeatureCase.send(session, replyTo, "reply");
        }
    }

    public static void findClientIdInUse(FeatureCase c) {
        boolean old = Clients.name().startsWith("hornetq-2.3"); // it has this exception for every broker
        Class<? extends JMSException> type = old ? jakarta.jms.IllegalStateException.class
            : InvalidClientIDException.class;
        FeatureCase.refused(type, () -> c.connect(c.name("id")));
    }

    /** Creates a durable subscription and leaves a message in it. */
    public static void subscribe(FeatureCase c) throws JMSException {
        Session session = FeatureCase.auto(c.connect(c.name("id")));
        session.createDurableSubscriber(c.topic(), "audit.log", SELECTOR, false).close();
        FeatureCase.send(session, c.topic(), "skipped", "kept");
    }

    public static void takeSubscriptionOver(FeatureCase c) throws JMSException {
        Session session = FeatureCase.auto(c.connect(c.name("id")));
        MessageConsumer consumer = session.createDurableSubscriber(c.topic(), "audit.log", SELECTOR, false);
        FeatureCase.send(session, c.topic(), "new");
        FeatureCase.expect(consumer, "kept", "new");
        consumer.close();
        session.unsubscribe("audit.log");
    }

    /** Leaves a message in each of two shared durable subscriptions: one of a client ID, and a global one. */
    public static void subscribeShared(FeatureCase c) throws JMSException {
        for (Connection connection : List.of(c.connect(c.name("id")), c.connect(null))) {
            FeatureCase.auto(connection).createSharedDurableConsumer(c.topic(), c.name("s"), SELECTOR).close();
        }
        FeatureCase.send(c.session(), c.topic(), "skipped", "kept");
    }

    public static void takeSharedSubscriptionsOver(FeatureCase c) throws JMSException {
        for (Connection connection : List.of(c.connect(c.name("id")), c.connect(null))) {
            Session session = FeatureCase.auto(connection);
            MessageConsumer consumer = session.createSharedDurableConsumer(c.topic(), c.name("s"), SELECTOR);
            FeatureCase.expect(consumer, "kept");
            consumer.close();
            session.unsubscribe(c.name("s"));
        }
    }

    /** Checks that another user's subscription of the same client ID and name is out of reach, and gets no twin. */
    public static void missSubscription(FeatureCase c) throws JMSException {
        Session session = FeatureCase.auto(c.connect(c.name("id")));
        FeatureCase.refused(InvalidDestinationException.class, () -> session.unsubscribe("audit.log"));
        FeatureCase.refused(
                JMSException.class, () -> session.createDurableSubscriber(c.topic(), "audit.log", SELECTOR, false));
    }
}
