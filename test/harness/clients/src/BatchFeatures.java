import jakarta.jms.JMSException;
import jakarta.jms.MessageConsumer;
import jakarta.jms.Session;

/** Transactions with many messages. The parameter "count" says how many. */
public final class BatchFeatures {
    private BatchFeatures() {
    }

    public static void takeAllInOneTransaction(FeatureCase c) throws JMSException {
        String[] texts = c.fill(c.queue(), Integer.parseInt(c.parameter("count")));
        Session session = c.connect(null).createSession(true, Session.SESSION_TRANSACTED);
        FeatureCase.expect(session.createConsumer(c.queue()), texts);
        session.commit();
        session.close();
        c.expectLeft();
    }

    public static void getNothingTwicePastTheLimit(FeatureCase c) throws JMSException {
        String[] first = c.fill(c.queue(), 100_000);
        String[] more = c.fill(c.queue(), Integer.parseInt(c.parameter("count")));
        Session session = c.connect(null).createSession(true, Session.SESSION_TRANSACTED);
        MessageConsumer consumer = session.createConsumer(c.queue());
        FeatureCase.expect(consumer, first);
        FeatureCase.expect(consumer, more);
        FeatureCase.refused(JMSException.class, session::commit);
        FeatureCase.expect(consumer, "0*", "1*");
        session.commit();
    }
}
