package io.github.oncemq.spring;

import jakarta.jms.DeliveryMode;
import jakarta.jms.Destination;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.MessageProducer;
import jakarta.jms.Session;
import jakarta.jms.TemporaryQueue;
import jakarta.jms.TemporaryTopic;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.concurrent.atomic.AtomicBoolean;
import org.springframework.jms.support.JmsUtils;

/**
 * Keeps a session's producers open between sends, which saves two round trips each time. Spring's own cache has no
 * limit, and goes on offering a producer that the broker has closed. Like its session, it is for one thread at a time.
 */
final class KeptProducers {
    private static final int MOST = 16;

    private final Session session;
    private final Map<Destination, MessageProducer> idle = new LinkedHashMap<>(); // least recently used first

    private KeptProducers(Session session) {
        this.session = session;
    }

    static Session wrap(Session session) {
        KeptProducers producers = new KeptProducers(session);
        return Proxies.of(Session.class, session, call -> {
            boolean isKept = call.name().equals("createProducer") && isLasting(call.arguments()[0]);
            return isKept ? producers.lend((Destination) call.arguments()[0]) : call.proceed();
        });
    }

    private static boolean isLasting(Object destination) {
        return destination != null && !(destination instanceof TemporaryQueue || destination instanceof TemporaryTopic);
    }

    private MessageProducer lend(Destination destination) throws JMSException {
        MessageProducer kept = idle.remove(destination);
        MessageProducer producer = kept != null && reset(kept) ? kept : session.createProducer(destination);
        AtomicBoolean returned = new AtomicBoolean();
        return Proxies.of(MessageProducer.class, producer, call -> {
            if (call.name().equals("close")) {
                if (!returned.getAndSet(true)) {
                    keep(destination, producer);
                }
                return null;
            }
            if (returned.get()) {
                throw new jakarta.jms.IllegalStateException("the producer is closed");
            }
            return call.proceed();
        });
    }

    /** Gives a producer the settings of a new one. It returns false if the producer is closed. */
    private static boolean reset(MessageProducer producer) throws JMSException {
        try {
            producer.setDeliveryMode(DeliveryMode.PERSISTENT);
            producer.setPriority(Message.DEFAULT_PRIORITY);
            producer.setTimeToLive(Message.DEFAULT_TIME_TO_LIVE);
            producer.setDeliveryDelay(Message.DEFAULT_DELIVERY_DELAY);
            producer.setDisableMessageID(false);
            producer.setDisableMessageTimestamp(false);
            return true;
        } catch (jakarta.jms.IllegalStateException closed) {
            return false;
        }
    }

    private void keep(Destination destination, MessageProducer producer) {
        JmsUtils.closeMessageProducer(idle.put(destination, producer));
        if (idle.size() > MOST) {
            JmsUtils.closeMessageProducer(idle.remove(idle.keySet().iterator().next()));
        }
    }
}
