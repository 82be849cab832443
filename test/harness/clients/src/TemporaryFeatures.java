import jakarta.jms.Connection;
import jakarta.jms.Destination;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.MessageConsumer;
import jakarta.jms.Session;
import jakarta.jms.TemporaryQueue;
import jakarta.jms.TemporaryTopic;
import java.util.List;

/** Temporary queues and topics. */
public final class TemporaryFeatures {
    private TemporaryFeatures() {
    }

    static List<Destination> createBoth(Session session) throws JMSException {
        return List.of(session.createTemporaryQueue(), session.createTemporaryTopic());
    }

    /** Sends a request to the case's queue. */
    static void request(FeatureCase c, Session session, Destination replyTo) throws JMSException {
        Message request = session.createTextMessage("request");
        request.setJMSReplyTo(replyTo);
        session.createProducer(c.queue()).send(request);
    }

    /** Receives a request from the case's queue, and returns where its reply should go. */
    static Destination nextReplyTo(FeatureCase c, Session session) throws JMSException {
        MessageConsumer requests = session.createConsumer(c.queue());
        Destination replyTo = FeatureCase.receive(requests).getJMSReplyTo();
        requests.close();
        return replyTo;
    }

    public static void onlyTheOwnerReadsReplies(FeatureCase c) throws JMSException {
        Connection connection = c.connect(null);
        Session creator = FeatureCase.auto(connection);
        List<Destination> both = createBoth(creator);
        creator.close(); // they belong to the connection
        Session owner = FeatureCase.auto(connection);
        Session service = c.session();
        for (Destination temporary : both) {
            MessageConsumer replies = owner.createConsumer(temporary);
            request(c, owner, temporary);
            Destination replyTo = nextReplyTo(c, service);
            FeatureCase.equal(Specimens.nameOf(temporary), Specimens.nameOf(replyTo), "JMSReplyTo");
            FeatureCase.refused(JMSException.class, () -> service.createConsumer(replyTo));
            FeatureCase.send(service, replyTo, "reply");
            Message reply = FeatureCase.expect(replies, "reply");
            FeatureCase.equal(Specimens.nameOf(temporary), Specimens.nameOf(reply.getJMSDestination()),
                "JMSDestination");
        }
    }

    public static void managementRequestsGetAFailure(FeatureCase c) throws JMSException {
        boolean hornetQ = FeatureCase.is("hornetq") || System.getProperty("client").endsWith("-hq");
        String vendor = hornetQ ? "_HQ_" : "_AMQ_";
        Session session = c.session();
        Destination management = session.createQueue(hornetQ ? "hornetq.management" : "activemq.management");
        TemporaryQueue replyTo = session.createTemporaryQueue();
        MessageConsumer replies = session.createConsumer(replyTo);
        Message request = session.createTextMessage("[]");
        request.setStringProperty(vendor + "ResourceName", "broker");
        request.setJMSCorrelationID("asked");
        String reason = FeatureCase.refused(JMSException.class, () -> session.createProducer(management).send(request));
        FeatureCase.equal(true, reason.contains("admin API"), reason);
        request.setJMSReplyTo(replyTo);
        session.createProducer(management).send(request);
        session.createProducer(null).send(management, request);
        for (int i = 0; i < 2; i++) {
            Message reply = FeatureCase.receive(replies);
            FeatureCase.equal(false, reply.getObjectProperty(vendor + "OperationSucceeded"), "the result");
            FeatureCase.equal("asked", reply.getJMSCorrelationID(), "JMSCorrelationID");
            FeatureCase.equal(true, FeatureCase.describe(reply).contains("admin API"), "names the admin API");
        }
    }

    public static void deletedDestinationTakesNoMessages(FeatureCase c) throws JMSException {
        Session owner = c.session();
        for (Destination temporary : createBoth(owner)) {
            FeatureCase.Step delete = temporary instanceof TemporaryQueue queue
                ? queue::delete : ((TemporaryTopic) temporary)::delete;
            MessageConsumer consumer = owner.createConsumer(temporary);
            FeatureCase.refused(JMSException.class, delete);
            consumer.close();
            request(c, owner, temporary);
            if (temporary instanceof TemporaryQueue queue) {
                queue.delete();
            } else {
                ((TemporaryTopic) temporary).delete();
            }
            expectGone(c);
        }
    }

    public static void destinationsEndWithTheirConnection(FeatureCase c) throws JMSException {
        Connection connection = c.connect(null);
        Session owner = FeatureCase.auto(connection);
        for (Destination temporary : createBoth(owner)) {
            request(c, owner, temporary);
        }
        connection.close();
        expectGone(c);
        expectGone(c);
    }

    private static void expectGone(FeatureCase c) throws JMSException {
        Session service = c.session();
        Destination replyTo = nextReplyTo(c, service);
        if (FeatureCase.is("artemis") && !Clients.playsHornetQ()) {
            FeatureCase.send(service, replyTo, "late"); // as with its own broker, the reply goes nowhere
        } else {
            FeatureCase.refused(JMSException.class, () -> FeatureCase.send(service, replyTo, "late"));
        }
    }
}
