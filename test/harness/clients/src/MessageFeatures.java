import jakarta.jms.BytesMessage;
import jakarta.jms.CompletionListener;
import jakarta.jms.DeliveryMode;
import jakarta.jms.Destination;
import jakarta.jms.JMSContext;
import jakarta.jms.JMSException;
import jakarta.jms.MapMessage;
import jakarta.jms.Message;
import jakarta.jms.MessageConsumer;
import jakarta.jms.MessageEOFException;
import jakarta.jms.MessageProducer;
import jakarta.jms.ObjectMessage;
import jakarta.jms.Queue;
import jakarta.jms.Session;
import jakarta.jms.StreamMessage;
import jakarta.jms.TextMessage;
import java.util.List;
import java.util.Map;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;

/** What a message carries, and when it is delivered. */
public final class MessageFeatures {
    private static final int LARGE = 300_000;

    private MessageFeatures() {
    }

    public static void everyTypeKeepsBodyHeadersAndProperties(FeatureCase c) throws JMSException {
        roundTrip(c, c.session(), c.queue(), 20);
        roundTrip(c, c.session(), c.topic(), 20);
    }

    public static void largeMessagesArriveWhole(FeatureCase c) throws JMSException {
        roundTrip(c, c.session(), c.queue(), LARGE);
    }

    public static void compressedMessagesArriveWhole(FeatureCase c) throws JMSException {
        FeatureCase.skipUnless(!FeatureCase.is("qpid"), "the client does not compress");
        CrossingFeatures.sendCompressed(c);
        CrossingFeatures.receiveCompressed(c);
    }

    private static void roundTrip(FeatureCase c, Session session, Destination via, int size) throws JMSException {
        MessageConsumer consumer = session.createConsumer(via);
        Specimens.send(c, session, via, size);
        Specimens.expect(c, consumer, via, size);
    }

    public static void emptyBodiesKeepTheirType(FeatureCase c) throws JMSException {
        Session session = c.session();
        MessageProducer producer = session.createProducer(c.queue());
        BytesMessage bytes = session.createBytesMessage();
        bytes.writeBytes(new byte[0]); // Artemis's client sends four bytes for a body that was never touched
        for (Message message : List.of(session.createTextMessage(), bytes, session.createMapMessage(),
                session.createStreamMessage(), session.createObjectMessage())) {
            producer.send(message);
        }
        MessageConsumer consumer = session.createConsumer(c.queue());
        FeatureCase.equal(null, ((TextMessage) FeatureCase.receive(consumer)).getText(), "the text");
        FeatureCase.equal(0L, ((BytesMessage) FeatureCase.receive(consumer)).getBodyLength(), "the length");
        FeatureCase.equal(false, ((MapMessage) FeatureCase.receive(consumer)).getMapNames().hasMoreElements(), "names");
        FeatureCase.refused(MessageEOFException.class, ((StreamMessage) FeatureCase.receive(consumer))::readObject);
        FeatureCase.equal(null, ((ObjectMessage) FeatureCase.receive(consumer)).getObject(), "the object");
    }

    public static void receivedMessageCanBeSentOnTwice(FeatureCase c) throws JMSException {
        Session session = c.connect(null).createSession(true, Session.SESSION_TRANSACTED);
        Queue first = Clients.queue(c.name("first"));
        c.fill(first, 1);
        MessageConsumer consumer = session.createConsumer(first);
        FeatureCase.expect(consumer, "0");
        session.rollback();
        Message message = FeatureCase.expect(consumer, "0*");
        MessageProducer producer = session.createProducer(null);
        producer.send(c.queue(), message);
        producer.send(c.queue(), message);
        session.commit();
        c.expectLeft("0", "0");
    }

    public static void higherPriorityComesFirst(FeatureCase c) throws JMSException {
        Session session = c.session();
        MessageProducer producer = session.createProducer(c.queue());
        for (int priority : new int[] {0, 4, 9, 5}) {
            producer.send(session.createTextMessage("p" + priority), DeliveryMode.PERSISTENT, priority, 0);
        }
        MessageConsumer consumer = session.createConsumer(c.queue());
        FeatureCase.expect(consumer, "p9", "p5", "p4", "p0");
        consumer.close();
        c.expectLeft();
    }

    public static void delayedMessageWaitsAndExpiredOneIsDropped(FeatureCase c) throws JMSException {
        FeatureCase.needJms2();
        Session session = c.session();
        MessageProducer producer = session.createProducer(c.queue());
        producer.setDeliveryDelay(3_600_000);
        producer.send(session.createTextMessage("much later"));
        producer.setDeliveryDelay(0);
        TextMessage brief = session.createTextMessage("brief");
        brief.setStringProperty("text", "brief");
        producer.send(brief, DeliveryMode.PERSISTENT, 4, 50);
        producer.setDeliveryDelay(300);
        TextMessage later = session.createTextMessage("later");
        producer.send(later);
        MessageConsumer consumer = session.createConsumer(c.queue(), "text IS NULL");
        Message got = FeatureCase.expect(consumer, "later");
        if (!Clients.playsHornetQ()) { // that client renames the property in the message that it has sent
            FeatureCase.equal(later.getJMSDeliveryTime(), got.getJMSDeliveryTime(), "JMSDeliveryTime");
        }
        FeatureCase.equal(true, System.currentTimeMillis() >= got.getJMSDeliveryTime(), "it has waited");
        consumer.close();
        c.expectLeft();
    }

    public static void asynchronousSendsCompleteInOrder(FeatureCase c) throws Exception {
        FeatureCase.needJms2();
        Session session = c.session("hornetq:confirmationWindowSize=1000000", "artemis:confirmationWindowSize="
            + (Clients.name().startsWith("artemis-2.19") ? 1000000 : -1));
        MessageProducer producer = session.createProducer(c.queue());
        BlockingQueue<Object> completed = new LinkedBlockingQueue<>();
        CompletionListener listener = new CompletionListener() {
            @Override
            public void onCompletion(Message message) {
                completed.add(message);
            }

            @Override
            public void onException(Message message, Exception e) {
                completed.add(e);
            }
        };
        for (String text : List.of("a", "b", "c")) {
            producer.send(session.createTextMessage(text), listener);
        }
        for (String text : List.of("a", "b", "c")) {
            Object result = FeatureCase.take(completed);
            FeatureCase.equal(text, result instanceof TextMessage sent ? sent.getText() : result, "the completion");
        }
        c.expectLeft("a", "b", "c");
    }

    public static void simplifiedApiSendsAndReceives(FeatureCase c) {
        FeatureCase.needJms2();
        try (JMSContext context = c.factory().createContext(c.parameter("user"), c.parameter("password"))) {
            Queue queue = context.createQueue(c.name("q").replace('.', '_'));
            context.createProducer().send(queue, Map.of("n", 1));
            Object body = context.createConsumer(queue).receiveBody(Map.class, FeatureCase.PATIENCE);
            FeatureCase.equal(Map.of("n", 1), body, "the body");
        }
    }
}
