package io.github.oncemq.jms;

import jakarta.jms.JMSException;
import jakarta.jms.Message;
import java.nio.ByteBuffer;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.UUID;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.apache.qpid.jms.JmsDestination;
import org.apache.qpid.jms.message.JmsInboundMessageDispatch;
import org.apache.qpid.jms.message.JmsMessage;
import org.apache.qpid.jms.message.facade.JmsMessageFacade;
import org.apache.qpid.jms.meta.JmsConsumerInfo;
import org.apache.qpid.jms.provider.amqp.AmqpConnection;
import org.apache.qpid.jms.provider.amqp.message.AmqpDestinationHelper;
import org.apache.qpid.jms.provider.amqp.message.AmqpJmsMessageFacade;
import org.apache.qpid.proton.amqp.Binary;
import org.apache.qpid.proton.amqp.Symbol;
import org.apache.qpid.proton.amqp.UnsignedLong;
import org.apache.qpid.proton.engine.Delivery;

/**
 * How a message has reached its consumer, which JMS does not tell. It yields the same {@link Identity} as Go's
 * received.Locate. The application gets a copy of the message, so its changes and sends do not affect that.
 */
final class Arrival {
    /** The flags of a delivery-tag: the broker obeys a delay; the message is in a serial group; it has no order. */
    static final int RETRY_TIMES = 1;
    private static final int SERIAL = 2;
    private static final int UNORDERED = 4;
    private static final int MAY_WAIT = 8; // it may wait in the broker, as its worker has several handlers

    private static final String KEY = Arrival.class.getName();
    private static final Pattern PREFIX = Pattern.compile(
            "^(queue://|topic://|/queue/|/topic/|jms\\.queue\\.|jms\\.topic\\.)");
    private static final Pattern WILDCARD = Pattern.compile("(^|\\.)[*#](\\.|$)");
    private static final int POSITION_OFFSET = 8; // in a delivery-tag
    private static final int ATTEMPT_OFFSET = 16;
    private static final int FLAGS_OFFSET = 20;

    final JmsInboundMessageDispatch envelope;
    final Retries retries; // null if the consumer does not acknowledge
    final boolean hasFailedBefore;
    private final JmsMessageFacade original;
    private final JmsConsumerInfo consumer;
    private final AmqpConnection connection;
    private final byte[] tag;

    private Arrival(JmsInboundMessageDispatch envelope, AmqpConnection connection, Retries retries) {
        this.envelope = envelope;
        this.retries = retries;
        this.connection = connection;
        original = envelope.getMessage().getFacade();
        consumer = envelope.getConsumerInfo();
        tag = tagOf(envelope);
        // The error is not true of a copy that the application sends on.
        hasFailedBefore = original.removeTracingAnnotation(Failure.LAST_ERROR) != null;
        original.removeTracingAnnotation(Failure.RETRY_REASON);
    }

    /** Puts the arrival into the message's tracing context, which Qpid passes on to copies and never sends. */
    static void note(JmsInboundMessageDispatch envelope, AmqpConnection connection, Retries retries) {
        if (envelope.getMessage() != null) {
            envelope.getMessage().getFacade().setTracingContext(KEY, new Arrival(envelope, connection, retries));
        }
    }

    static byte[] tagOf(JmsInboundMessageDispatch envelope) {
        return ((Delivery) envelope.getProviderHint()).getTag();
    }

    /** Returns null unless the message has come through our factory. */
    static Arrival of(Message message) {
        if (!(message instanceof JmsMessage)) {
            return null;
        }
        return (Arrival) ((JmsMessage) message).getFacade().getTracingContext(KEY);
    }

    /** Reports whether the node sends flags. Only such a node takes the announcement of a rollback. */
    boolean hasFlags() {
        return tag.length == FLAGS_OFFSET + 1;
    }

    boolean has(int flag) {
        return hasFlags() && (tag[FLAGS_OFFSET] & flag) != 0;
    }

    /**
     * Reports whether a consumer may have prefetched messages that must not overtake this one, as in a sticky group or
     * an exclusive queue. The broker ignores groups in a subscription with one reader, so the flags alone do not tell.
     */
    boolean isOrdered() {
        return !has(SERIAL) && (original.getGroupId() != null || has(RETRY_TIMES) && !has(UNORDERED));
    }

    /** Reports whether the message can spend a pause in the broker, without any loss of order. */
    boolean mayWaitInBroker(int handlers) {
        return has(MAY_WAIT) || has(SERIAL) || handlers > 1 && has(UNORDERED) && !isOrdered();
    }

    /** Returns a key that is the same for every delivery of the message. */
    ByteBuffer messageKey() {
        return ByteBuffer.wrap(tag, 0, Math.min(tag.length, ATTEMPT_OFFSET));
    }

    /** Returns the number of this delivery, from 1. */
    int attempt() {
        return tag.length < FLAGS_OFFSET ? 1 : ByteBuffer.wrap(tag).getInt(ATTEMPT_OFFSET);
    }

    /** Returns the queue's settle-timeout, or Long.MAX_VALUE if the node has stated none. */
    long settleTimeoutMillis() {
        Map<Symbol, Object> link = ((Delivery) envelope.getProviderHint()).getLink().getRemoteProperties();
        Object stated = link == null ? null : link.get(Symbol.valueOf("oncemq:settle-timeout"));
        long millis = stated instanceof Number ? ((Number) stated).longValue() : 0;
        return millis > 0 ? millis : Long.MAX_VALUE;
    }

    /** Identifies a message of Qpid JMS. It has a place only if it has come through our factory. */
    static Identity identify(Message message) throws JMSException {
        JmsMessageFacade given = ((JmsMessage) message).getFacade();
        Arrival arrival = of(message);
        JmsMessageFacade facade = arrival == null ? given : arrival.original;
        String id = Identity.either(
                facade.getProperty(Identity.DUPLICATE_ID), idText(facade.getProviderMessageIdObject()));
        String renaming = Identity.either(facade.getTracingAnnotation("x-opt-oncemq-inbox-id"));
        Identity identity = new Identity();
        identity.id = renaming.startsWith(id + " ") ? renaming.substring(id.length() + 1) : id;
        identity.notes = Identity.either(facade.getTracingAnnotation("x-opt-oncemq-inbox-notes"));
        identity.replayed = facade.propertyExists("oncemq_replay");
        if (arrival != null) {
            arrival.locate(identity);
            identity.body = arrival::bodyHash;
        }
        return identity;
    }

    /** Returns "" for a message that Qpid can decode but not encode, as with some nested arrays. */
    private String bodyHash() {
        try {
            return BodyHash.of(((AmqpJmsMessageFacade) original).encodeMessage().nioBuffer());
        } catch (RuntimeException e) {
            return "";
        }
    }

    private static String idText(Object id) {
        if (id instanceof UnsignedLong) {
            return "ulong:" + id;
        }
        if (id instanceof UUID) {
            return "uuid:" + id.toString().replace("-", "");
        }
        if (id instanceof Binary && ((Binary) id).getLength() > 0) {
            return "binary:" + Identity.hex(((Binary) id).asByteBuffer());
        }
        return Identity.either(id);
    }

    private void locate(Identity identity) {
        String source = AmqpDestinationHelper.getDestinationAddress(consumer.getDestination(), connection);
        if (consumer.getSubscriptionName() != null) {
            source += "::" + consumer.getSubscriptionName();
        }
        Matcher prefix = PREFIX.matcher(source);
        boolean isTopic = consumer.getDestination().isTopic() || prefix.find() && prefix.group().contains("topic");
        identity.subscribed = isTopic || source.contains("::") || isWildcard(source);
        identity.here = queueOf(source);

        Object first = annotation("x-opt-ORIG-QUEUE");
        Object position = annotation("x-opt-ORIG-MESSAGE-ID");
        String to;
        if (first instanceof String && position instanceof Long) {
            identity.first = queueOf(first);
            identity.position = (Long) position;
            identity.expired = !identity.first.equals(identity.here) && annotation("x-opt-ACTUAL-EXPIRY") != null;
            undoReplay(identity);
            to = Identity.either(to(), routeSource()); // leaving a queue has overwritten the address of a route
        } else {
            identity.first = identity.here;
            if (tag.length >= POSITION_OFFSET + Long.BYTES) {
                identity.position = ByteBuffer.wrap(tag).getLong(POSITION_OFFSET);
            }
            undoReplay(identity);
            to = Identity.either(to(), annotation("x-opt-ORIG-ADDRESS"), identity.first);
        }
        identity.address = isWildcard(to) ? "" : nameOf(to);
    }

    /** Returns the address that the message names, or null. Qpid then shows the consumer's own destination object. */
    private String to() {
        JmsDestination named = original.getDestination();
        return named == consumer.getDestination()
                ? null : AmqpDestinationHelper.getDestinationAddress(named, connection);
    }

    /**
     * Gives a replayed copy the first queue and the position of its original. The mark names the copy's own place, so
     * it means nothing on a message that a program has sent on.
     */
    private void undoReplay(Identity identity) {
        Object mark = annotation("x-opt-oncemq-replay");
        Object position = field(mark, "first-position");
        boolean isOwn = queueOf(field(mark, "queue")).equals(identity.first)
                && Objects.equals(field(mark, "position"), identity.position);
        if (isOwn && position instanceof Long) {
            identity.first = queueOf(field(mark, "first-queue"));
            identity.position = (Long) position;
        }
    }

    /** Returns the source of the route that brought a dead letter to its first queue, or null. */
    private Object routeSource() {
        Object value = annotation("x-opt-oncemq-death");
        List<?> deaths = value instanceof List ? (List<?>) value : List.of();
        return deaths.isEmpty() ? null : field(deaths.get(0), "routed-from");
    }

    private Object annotation(String key) {
        return original.getTracingAnnotation(key);
    }

    private static Object field(Object value, String key) {
        Map<?, ?> map = value instanceof Map ? (Map<?, ?>) value : Map.of();
        return map.containsKey(key) ? map.get(key) : map.get(Symbol.valueOf(key));
    }

    /** Returns one name for all spellings of a queue or a subscription. "q::q" is also a spelling of the queue q. */
    private static String queueOf(Object source) {
        String[] parts = Identity.either(source).split("::", 2);
        String name = nameOf(parts[0]);
        return parts.length == 1 || parts[1].isEmpty() || parts[1].equals(name) ? name : name + "::" + parts[1];
    }

    /** Returns the name of an address without its prefix and its subscription. */
    static String nameOf(String address) {
        return PREFIX.matcher(address.split("::", 2)[0]).replaceFirst("");
    }

    private static boolean isWildcard(String address) {
        return WILDCARD.matcher(nameOf(address)).find();
    }
}
