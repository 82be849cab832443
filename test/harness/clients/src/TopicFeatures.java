import jakarta.jms.Connection;
import jakarta.jms.InvalidDestinationException;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.MessageConsumer;
import jakarta.jms.Session;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;

/** Subscriptions of all kinds, and client IDs. */
public final class TopicFeatures {
    private TopicFeatures() {
    }

    public static void eachSubscriberGetsWhatItSelects(FeatureCase c) throws JMSException {
        Session session = c.session();
        FeatureCase.send(session, c.topic(), "early");
        MessageConsumer all = session.createConsumer(c.topic());
        MessageConsumer some = c.session().createConsumer(c.topic(), "text <> 'a'");
        FeatureCase.send(session, c.topic(), "a", "b");
        FeatureCase.expect(all, "a", "b");
        FeatureCase.expect(some, "b");
    }

    public static void noLocalSkipsTheConnectionsOwnMessages(FeatureCase c) throws JMSException {
        Session session = FeatureCase.auto(c.connect(c.name("id")));
        Session anonymous = c.session();
        List<MessageConsumer> named = List.of(session.createConsumer(c.topic(), null, true),
            session.createDurableSubscriber(c.topic(), "s", null, true));
        MessageConsumer unnamed = anonymous.createConsumer(c.topic(), null, true);
        FeatureCase.send(session, c.topic(), "first");
        FeatureCase.send(anonymous, c.topic(), "second");
        FeatureCase.send(session, c.topic(), "third");
        for (MessageConsumer consumer : named) {
            FeatureCase.expect(consumer, "second");
        }
        FeatureCase.expect(unnamed, "first", "third");
    }

    public static void wildcardMatchesSeveralTopics(FeatureCase c) throws JMSException {
        Session session = c.session();
        MessageConsumer consumer = session.createConsumer(Clients.topic(c.name("*")));
        for (String name : List.of("a", "a.b", "c")) {
            FeatureCase.send(session, Clients.topic(c.name(name)), name);
        }
        Message last = FeatureCase.expect(consumer, "a", "c");
        FeatureCase.equal("topic " + c.name("c"), Specimens.nameOf(last.getJMSDestination()), "JMSDestination");
    }

    public static void durableSubscriptionCollectsUntilItChangesOrEnds(FeatureCase c) throws JMSException {
        Session publisher = c.session();
        Connection first = c.connect(c.name("id"));
        FeatureCase.auto(first).createDurableSubscriber(c.topic(), "a.b", "text <> 'x'", false);
        first.close();
        FeatureCase.send(publisher, c.topic(), "x", "kept", "replaced");

        Session session = FeatureCase.auto(c.connect(c.name("id")));
        MessageConsumer consumer = session.createDurableSubscriber(c.topic(), "a.b", "text <> 'x'", false);
        FeatureCase.expect(consumer, "kept");
        consumer.close();
        consumer = session.createDurableSubscriber(c.topic(), "a.b");
        FeatureCase.send(publisher, c.topic(), "x", "unsubscribed");
        FeatureCase.expect(consumer, "x");
        consumer.close();
        session.unsubscribe("a.b");
        consumer = session.createDurableSubscriber(c.topic(), "a.b");
        FeatureCase.send(publisher, c.topic(), "new");
        FeatureCase.expect(consumer, "new");
    }

    public static void durableSubscriptionInUseIsProtected(FeatureCase c) throws JMSException {
        Connection connection = c.connect(c.name("id"));
        MessageConsumer consumer = FeatureCase.auto(connection).createDurableSubscriber(c.topic(), "s");
        Session other = FeatureCase.auto(connection);
        FeatureCase.refused(JMSException.class, () -> other.createDurableSubscriber(c.topic(), "s"));
        FeatureCase.refused(JMSException.class, () -> other.unsubscribe("s"));
        FeatureCase.refused(InvalidDestinationException.class, () -> other.unsubscribe("unknown"));
        FeatureCase.send(other, c.topic(), "m");
        FeatureCase.expect(consumer, "m");
    }

    public static void sharedSubscriptionEndsWithItsLastConsumer(FeatureCase c) throws Exception {
        FeatureCase.needJms2();
        String name = c.name("s");
        List<MessageConsumer> consumers = List.of(c.session().createSharedConsumer(c.topic(), name),
            c.session().createSharedConsumer(c.topic(), name));
        shareAndClose(c, consumers);
        Session session = c.session();
        FeatureCase.send(session, c.topic(), "lost");
        MessageConsumer next = session.createSharedConsumer(c.topic(), name);
        FeatureCase.send(session, c.topic(), "new");
        FeatureCase.expect(next, "new");
    }

    public static void sharedDurableSubscriptionOutlivesItsConsumers(FeatureCase c) throws Exception {
        FeatureCase.needJms2();
        String name = c.name("s");
        Session session = c.session();
        List<MessageConsumer> consumers = List.of(c.session().createSharedDurableConsumer(c.topic(), name),
            c.session().createSharedDurableConsumer(c.topic(), name));
        FeatureCase.refused(JMSException.class, () -> session.createSharedDurableConsumer(c.topic(), name, "a = 1"));
        shareAndClose(c, consumers);
        FeatureCase.send(session, c.topic(), "kept", "unsubscribed");
        MessageConsumer next = session.createSharedDurableConsumer(c.topic(), name);
        FeatureCase.expect(next, "kept");
        next.close();
        session.unsubscribe(name);
        next = session.createSharedDurableConsumer(c.topic(), name);
        FeatureCase.send(session, c.topic(), "new");
        FeatureCase.expect(next, "new");
    }

    /** Checks that the consumers together get each message once. */
    private static void shareAndClose(FeatureCase c, List<MessageConsumer> consumers) throws Exception {
        BlockingQueue<Message> arrived = new LinkedBlockingQueue<>();
        for (MessageConsumer consumer : consumers) {
            consumer.setMessageListener(arrived::add);
        }
        List<String> missing = new ArrayList<>(List.of(c.fill(c.topic(), 10)));
        while (!missing.isEmpty()) {
            String text = FeatureCase.describe(FeatureCase.take(arrived));
            FeatureCase.equal(true, missing.remove(text), "message " + text + " is new");
        }
        for (MessageConsumer consumer : consumers) {
            consumer.close();
        }
        FeatureCase.equal(null, arrived.peek(), "a further message");
    }

    public static void clientIdHasOneConnectionAtATime(FeatureCase c) throws JMSException {
        Connection first = c.connect(c.name("id"));
        CrossingFeatures.findClientIdInUse(c);
        first.close();
        FeatureCase.send(FeatureCase.auto(c.connect(c.name("id"))), c.queue(), "m");
    }

    public static void sharedClientIdSharesADurableSubscription(FeatureCase c) throws Exception {
        FeatureCase.skipUnless(FeatureCase.is("imq"), "only Open MQ's client can share its ID");
        List<MessageConsumer> consumers = new ArrayList<>();
        while (consumers.size() < 2) {
            Session session = FeatureCase.auto(c.connect(c.name("id"), "imq:imqEnableSharedClientID=true"));
            consumers.add(session.createDurableSubscriber(c.topic(), "s"));
        }
        CrossingFeatures.findClientIdInUse(c);
        shareAndClose(c, consumers);
    }
}
