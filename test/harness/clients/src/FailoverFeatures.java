import jakarta.jms.Connection;
import jakarta.jms.Destination;
import jakarta.jms.InvalidClientIDException;
import jakarta.jms.MessageConsumer;
import jakarta.jms.MessageProducer;
import jakarta.jms.Session;
import jakarta.jms.TextMessage;
import java.util.ArrayList;
import java.util.List;

/** What a connection keeps when its node dies. The parameter "survivor" is the address of another node. */
public final class FailoverFeatures {
    private FailoverFeatures() {
    }

    /** Pauses for the kill, and again once the client has failed over. */
    public static void keepNames(FeatureCase c) throws Exception {
        Connection connection = c.open(Clients.factory(c.parameter("address"), Clients.failover()));
        connection.setClientID(c.name("id"));
        connection.start();
        Session owner = FeatureCase.auto(connection);
        Destination queue = owner.createTemporaryQueue();
        Destination unread = owner.createTemporaryQueue();
        Destination topic = owner.createTemporaryTopic();
        MessageConsumer queueReplies = owner.createConsumer(queue, "text = 'reply'");
        MessageConsumer stored = FeatureCase.auto(connection).createConsumer(queue, "text = 'stored'");
        MessageConsumer topicReplies = owner.createConsumer(topic);
        MessageConsumer durable = owner.createDurableSubscriber(c.topic(), "s");
        String later = "text = 'afterwards'"; // it may or may not get what is published during the failover
        MessageConsumer shared = Clients.hasJms2()
            ? owner.createSharedConsumer(c.topic(), "shared", later) : owner.createConsumer(c.topic(), later);
        MessageProducer producer = owner.createProducer(c.queue());

        Connection other = c.open(Clients.factory(c.parameter("survivor")));
        other.start();
        Session service = FeatureCase.auto(other);
        List<Destination> replyTo = new ArrayList<>();
        for (Destination temporary : List.of(queue, unread, topic)) {
            TemporaryFeatures.request(c, owner, temporary);
            replyTo.add(TemporaryFeatures.nextReplyTo(c, service));
        }
        FeatureCase.send(service, replyTo.get(0), "stored");
        FeatureCase.send(service, replyTo.get(1), "stored");
        c.pause();

        FeatureCase.send(service, replyTo.get(0), "reply"); // the owner may still be away
        FeatureCase.send(service, c.topic(), "published");
        c.pause();

        // A send waits for the end of the client's recovery. Before that, Open MQ's client fails to acknowledge.
        producer.send(owner.createTextMessage("back"));
        FeatureCase.equal("reply", ((TextMessage) FeatureCase.receive(queueReplies)).getText(), "the reply");
        FeatureCase.equal("published", ((TextMessage) FeatureCase.receive(durable)).getText(), "the publication");
        FeatureCase.send(service, replyTo.get(2), "reply");
        FeatureCase.expect(topicReplies, "reply");
        FeatureCase.send(service, c.topic(), "afterwards");
        FeatureCase.expect(shared, "afterwards");
        FeatureCase.equal("stored", ((TextMessage) FeatureCase.receive(stored)).getText(), "what the queue had");
        if (!FeatureCase.is("imq")) { // that client refuses new consumers on its older temporary destinations
            FeatureCase.expect(owner.createConsumer(unread), "stored");
        }
        Connection rival = c.open(Clients.factory(c.parameter("survivor")));
        FeatureCase.refused(InvalidClientIDException.class, () -> rival.setClientID(c.name("id")));
    }
}
