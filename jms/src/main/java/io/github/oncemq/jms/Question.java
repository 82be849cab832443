package io.github.oncemq.jms;

import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.Session;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;
import org.apache.qpid.jms.JmsMessageDispatcher;
import org.apache.qpid.jms.JmsTemporaryQueue;
import org.apache.qpid.jms.message.JmsInboundMessageDispatch;
import org.apache.qpid.jms.message.JmsMessage;
import org.apache.qpid.jms.meta.JmsConnectionId;
import org.apache.qpid.jms.meta.JmsConsumerId;
import org.apache.qpid.jms.meta.JmsConsumerInfo;
import org.apache.qpid.jms.meta.JmsSessionId;
import org.apache.qpid.jms.meta.JmsSessionInfo;
import org.apache.qpid.jms.provider.ProviderException;

/**
 * One request to $oncemq.outcome. It uses an AMQP session of its own that the JMS connection does not know, so it also
 * works while that connection is stopped.
 */
final class Question {
    /** Counts down, because Qpid numbers the application's sessions from 1 up and uses -1 itself. */
    private static final AtomicLong IDS = new AtomicLong(-1);
    private static final String ADDRESS = "$oncemq.outcome";

    private final Wire wire;
    private final long deadline;
    private final JmsSessionInfo session;
    private final JmsTemporaryQueue replyTo;
    private volatile Message reply;

    /** Prepares a request that may take timeout ms. */
    Question(Wire wire, JmsConnectionId connection, long timeout) {
        this.wire = wire;
        deadline = System.nanoTime() + TimeUnit.MILLISECONDS.toNanos(timeout);
        session = new JmsSessionInfo(new JmsSessionId(connection, IDS.decrementAndGet()));
        session.setAcknowledgementMode(Session.AUTO_ACKNOWLEDGE);
        replyTo = new JmsTemporaryQueue(session.getId().toString());
    }

    /** Reports whether a message is the reply to a question, and so none of the application's. */
    static boolean isReply(JmsInboundMessageDispatch envelope) {
        return envelope.getConsumerInfo().getDispatcher() instanceof Reader;
    }

    /** Sends a request with one property, and returns the reply. */
    Message ask(String property, Object value) throws ProviderException, JMSException {
        DirectSender sender = new DirectSender(wire, session.getId(), ADDRESS, false);
        JmsConsumerInfo consumer = new JmsConsumerInfo(new JmsConsumerId(session.getId(), 1), new Reader());
        consumer.setDestination(replyTo);
        consumer.setAcknowledgementMode(Session.AUTO_ACKNOWLEDGE);
        consumer.setPresettle(true);
        try {
            call(result -> wire.provider.create(session, result));
            call(sender::open); // first, so that the reply queue does not count against the user's quota
            call(result -> wire.provider.create(replyTo, result));
            call(result -> wire.provider.create(consumer, result));

            JmsMessage request = wire.provider.getMessageFactory().createMessage();
            request.setObjectProperty(property, value);
            request.setJMSReplyTo(replyTo);
            call(sender.send(request)); // the broker accepts it once the reply is stored
            call(result -> wire.provider.pull(consumer.getId(), -1, result));
            return reply;
        } finally {
            wire.post(result -> wire.provider.destroy(consumer, result));
            wire.post(result -> wire.provider.destroy(session, result));
            wire.post(result -> wire.provider.destroy(replyTo, result));
        }
    }

    /** Gives a token back. That has no reply. */
    void closeToken(Token token) throws ProviderException, JMSException {
        JmsMessage request = wire.provider.getMessageFactory().createMessage();
        request.getFacade().setProperty("close-token", token.text); // JMS allows no hyphen in a name
        tell(ADDRESS, request);
    }

    /** Sends a message that has no reply to one of the broker's own addresses. */
    void tell(String address, JmsMessage request) throws ProviderException, JMSException {
        DirectSender sender = new DirectSender(wire, session.getId(), address, false);
        try {
            call(result -> wire.provider.create(session, result));
            call(sender::open);
            call(sender.send(request));
        } finally {
            wire.post(result -> wire.provider.destroy(session, result));
        }
    }

    private void call(Wire.Operation operation) throws ProviderException {
        wire.call(operation, Math.max(0, TimeUnit.NANOSECONDS.toMillis(deadline - System.nanoTime())));
    }

    private final class Reader implements JmsMessageDispatcher {
        @Override
        public void onInboundMessage(JmsInboundMessageDispatch envelope) {
            reply = envelope.getMessage();
        }
    }
}
