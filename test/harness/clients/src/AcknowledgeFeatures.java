import jakarta.jms.Connection;
import jakarta.jms.Destination;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.MessageConsumer;
import jakarta.jms.Queue;
import jakarta.jms.Session;
import jakarta.jms.TextMessage;
import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.Semaphore;

/** The acknowledgement modes, local transactions and redelivery. */
public final class AcknowledgeFeatures {
    private AcknowledgeFeatures() {
    }

    public static void automaticModesConsumeWhatWasReceived(FeatureCase c) throws JMSException {
        for (int mode : new int[] {Session.AUTO_ACKNOWLEDGE, Session.DUPS_OK_ACKNOWLEDGE}) {
            c.fill(c.queue(), 3);
            Connection connection = c.connect(null);
            FeatureCase.expect(connection.createSession(false, mode).createConsumer(c.queue()), "0", "1");
            connection.close();
            c.expectLeft("2");
        }
    }

    public static void clientModeAcknowledgesAllReceivedSoFar(FeatureCase c) throws JMSException {
        c.fill(c.queue(), 5);
        Session session = c.connect(null).createSession(false, Session.CLIENT_ACKNOWLEDGE);
        MessageConsumer consumer = session.createConsumer(c.queue());
        FeatureCase.expect(consumer, "0", "1").acknowledge();
        FeatureCase.expect(consumer, "2", "3");
        session.recover();
        FeatureCase.expect(consumer, "2*").acknowledge();
        FeatureCase.expect(consumer, "3*");
        session.close();
        c.expectLeft("3*", "4");
    }

    public static void vendorModeWithoutAcknowledgementConsumesAtOnce(FeatureCase c) throws Exception {
        FeatureCase.skipUnless(!FeatureCase.is("activemq"), "the client has no such mode");
        c.fill(c.queue(), 2);
        Connection connection = c.connect(null);
        Session session = FeatureCase.is("imq") // the method is older than JMS 2.0 there
            ? (Session) connection.getClass().getMethod("createSession", int.class).invoke(connection, 32768)
            : connection.createSession(false, 100);
        // Open MQ's client allows the mode only for plain subscribers of topics.
        MessageConsumer consumer = session.createConsumer(FeatureCase.is("imq") ? c.topic() : c.queue());
        c.fill(c.topic(), 2);
        FeatureCase.expect(consumer, "0", "1");
        connection.close();
        c.expectLeft(FeatureCase.is("imq") ? new String[] {"0", "1"} : new String[0]);
    }

    public static void individualModeAcknowledgesOneMessage(FeatureCase c) throws JMSException {
        FeatureCase.skipUnless(!FeatureCase.is("imq"), "the client has no such mode");
        c.fill(c.queue(), 3);
        Connection connection = c.connect(null);
        int mode = FeatureCase.is("activemq") ? 4 : 101;
        MessageConsumer consumer = connection.createSession(false, mode).createConsumer(c.queue());
        FeatureCase.expect(consumer, "0", "1").acknowledge();
        connection.close();
        MessageConsumer next = c.session().createConsumer(c.queue());
        for (String text : List.of("0", "2")) {
            FeatureCase.equal(text, ((TextMessage) FeatureCase.receive(next)).getText(), "what is left");
        }
    }

    public static void rollbackUndoesSendsAndReceives(FeatureCase c) throws JMSException {
        Queue in = Clients.queue(c.name("in"));
        c.fill(in, 3);
        Session session = c.connect(null).createSession(true, Session.SESSION_TRANSACTED);
        MessageConsumer consumer = session.createConsumer(in);
        FeatureCase.expect(consumer, "0", "1");
        FeatureCase.send(session, c.queue(), "dropped");
        session.rollback();
        Message again = FeatureCase.expect(consumer, "0*", "1*");
        if (Clients.hasJms2()) {
            FeatureCase.equal(2, again.getIntProperty("JMSXDeliveryCount"), "JMSXDeliveryCount");
        }
        FeatureCase.send(session, c.queue(), "kept");
        c.expectLeft();
        session.commit();
        session.commit(); // an empty transaction
        FeatureCase.expect(consumer, "2");
        c.expectLeft("kept");
    }

    public static void commitCoversConsumersThatWereClosed(FeatureCase c) throws JMSException {
        Session session = c.connect(null).createSession(true, Session.SESSION_TRANSACTED);
        for (Destination from : List.of(c.queue(), c.topic())) {
            MessageConsumer consumer = session.createConsumer(from);
            c.fill(from, 2);
            FeatureCase.expect(consumer, "0");
            consumer.close();
        }
        session.commit();
        c.expectLeft("1");
    }

    public static void closingRollsAnOpenTransactionBack(FeatureCase c) throws JMSException {
        c.fill(c.queue(), 2);
        Connection connection = c.connect(null);
        Session session = connection.createSession(true, Session.SESSION_TRANSACTED);
        FeatureCase.expect(session.createConsumer(c.queue()), "0");
        FeatureCase.send(session, c.queue(), "dropped");
        connection.close();
        c.expectLeft("0*", "1");
    }

    public static void listenerThatThrowsGetsTheMessageAgain(FeatureCase c) throws Exception {
        c.fill(c.queue(), 1);
        BlockingQueue<Message> arrived = new LinkedBlockingQueue<>();
        Semaphore failures = new Semaphore(1);
        c.session().createConsumer(c.queue()).setMessageListener(message -> {
            if (failures.tryAcquire()) {
                throw new IllegalArgumentException("the listener fails once, on purpose");
            }
            arrived.add(message);
        });
        String want = FeatureCase.is("qpid") ? "0" : "0*"; // Qpid JMS releases it, which counts no attempt
        FeatureCase.equal(want, FeatureCase.describe(FeatureCase.take(arrived)), "the second attempt");
    }

    public static void poisonMessageBecomesADeadLetter(FeatureCase c) throws JMSException {
        c.fill(c.queue(), 2);
        Session session = c.connect(null).createSession(true, Session.SESSION_TRANSACTED);
        MessageConsumer consumer = session.createConsumer(c.queue());
        int attempts = FeatureCase.is("activemq") ? 7 : 10; // that client's default, and the test's max-failures
        for (int attempt = 0; attempt < attempts; attempt++) {
            FeatureCase.expect(consumer, attempt == 0 ? "0" : "0*");
            session.rollback();
        }
        FeatureCase.expect(consumer, "1");
        Message dead = FeatureCase.receive(c.session().createConsumer(Clients.queue("DLQ." + c.name("q"))));
        FeatureCase.equal("0", ((TextMessage) dead).getText(), "the dead letter");
    }
}
