package io.github.oncemq.spring;

import jakarta.jms.CompletionListener;
import jakarta.jms.Connection;
import jakarta.jms.Destination;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.MessageConsumer;
import jakarta.jms.MessageProducer;
import jakarta.jms.Session;
import jakarta.jms.StreamMessage;
import java.util.stream.Stream;

/**
 * A real session without a transaction, for one thread at a time. A message of a group could pass an earlier one that
 * waits in the outbox, so it follows that one through the outbox. A session that has had a consumer belongs to a
 * listener or waits for a reply, and sends directly.
 */
final class FollowingSession {
    /** Finds the way for a message of a group. */
    interface Routes {
        /** Returns null if the message goes to the broker at once. */
        SinkProducer.Sink to(Destination destination) throws JMSException;
    }

    private final Routes routes;
    private boolean hasConsumed;

    private FollowingSession(Routes routes) {
        this.routes = routes;
    }

    /** Returns a connection whose sessions are of this class, unless they are transacted. */
    static Connection connection(Connection real, Routes routes) {
        return Proxies.of(Connection.class, real, call -> {
            Object result = call.proceed();
            return result instanceof Session session && !session.getTransacted()
                    ? Proxies.of(Session.class, session, new FollowingSession(routes)::answer) : result;
        });
    }

    private Object answer(Proxies.Call call) throws Throwable {
        Object result = call.proceed();
        hasConsumed |= result instanceof MessageConsumer;
        if (result instanceof MessageProducer producer) {
            return Proxies.of(MessageProducer.class, producer,
                    use -> use.name().equals("send") ? use.on(producerFor(use, producer)) : use.proceed());
        }
        return result;
    }

    private MessageProducer producerFor(Proxies.Call send, MessageProducer real) throws JMSException {
        Message message = argument(send, Message.class);
        if (hasConsumed || message == null || message.getStringProperty("JMSXGroupID") == null
                || message instanceof StreamMessage || argument(send, CompletionListener.class) != null) {
            return real;
        }
        Destination destination = send.arguments()[0] instanceof Destination given ? given : real.getDestination();
        SinkProducer.Sink sink = destination == null ? null : routes.to(destination);
        if (sink == null) {
            return real;
        }
        MessageProducer follower = new SinkProducer(sink, destination);
        follower.setPriority(real.getPriority());
        follower.setTimeToLive(real.getTimeToLive());
        follower.setDeliveryDelay(real.getDeliveryDelay());
        return follower;
    }

    private static <T> T argument(Proxies.Call call, Class<T> type) {
        return Stream.of(call.arguments()).filter(type::isInstance).map(type::cast).findFirst().orElse(null);
    }
}
