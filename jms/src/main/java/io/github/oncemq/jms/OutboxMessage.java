package io.github.oncemq.jms;

import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.io.ObjectOutputStream;
import java.io.Serializable;
import java.time.Duration;
import java.util.Date;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import java.util.UUID;
import org.apache.qpid.jms.exceptions.IdConversionException;
import org.apache.qpid.jms.provider.amqp.message.AmqpDestinationHelper;
import org.apache.qpid.jms.provider.amqp.message.AmqpMessageIdHelper;
import org.apache.qpid.jms.provider.amqp.message.AmqpMessageSupport;
import org.apache.qpid.proton.amqp.Binary;
import org.apache.qpid.proton.amqp.Symbol;
import org.apache.qpid.proton.amqp.UnsignedByte;
import org.apache.qpid.proton.amqp.UnsignedInteger;
import org.apache.qpid.proton.amqp.messaging.AmqpValue;
import org.apache.qpid.proton.amqp.messaging.ApplicationProperties;
import org.apache.qpid.proton.amqp.messaging.Data;
import org.apache.qpid.proton.amqp.messaging.Header;
import org.apache.qpid.proton.amqp.messaging.MessageAnnotations;
import org.apache.qpid.proton.amqp.messaging.Properties;
import org.apache.qpid.proton.amqp.messaging.Section;

/**
 * A persistent message for an {@link Outbox}. Unlike a JMS message it needs no session, so a program can create it
 * while the broker is down. Each method changes this object and returns it, or throws IllegalArgumentException for a
 * value that a message cannot have. Not safe for use by several threads.
 */
public final class OutboxMessage {
    private static final Duration MAX_TIME_TO_LIVE = Duration.ofMillis(0xffffffffL);
    private static final Set<Class<?>> VALUE_TYPES = Set.of(
            String.class, Boolean.class, Byte.class, Short.class, Integer.class, Long.class, Float.class, Double.class);
    /** These properties differ if the same work is done again. Spring gives each of its messages a timestamp. */
    private static final Set<String> PASSING = Set.of("oncemq_replay", "traceparent", "tracestate", "timestamp");
    private static final Symbol LIVE_ONLY = Symbol.valueOf("x-opt-oncemq-live-only");

    final String address;
    String group = "";
    String duplicateId;
    String derivedId; // it replaces a random one
    String cause; // it names the message whose handler sends this one, for traces
    private final Header header = new Header();
    private final Map<Symbol, Object> annotations = new LinkedHashMap<>();
    private final Properties fields = new Properties();
    private final Map<String, Object> properties = new LinkedHashMap<>();
    private Section body;
    private String messageId;

    private OutboxMessage(String address) {
        this.address = address;
        header.setDurable(true);
        body(new AmqpValue(null), AmqpMessageSupport.JMS_MESSAGE);
    }

    /** Creates a message without a body. The address is a queue's name, or "topic://" and a topic's name. */
    public static OutboxMessage to(String address) {
        require(address != null && !address.isEmpty(), "an outbox message needs an address");
        return new OutboxMessage(address);
    }

    /** Makes it a TextMessage. */
    public OutboxMessage text(String text) {
        return body(new AmqpValue(text), AmqpMessageSupport.JMS_TEXT_MESSAGE);
    }

    /** Makes it a BytesMessage, with a copy of the bytes. */
    public OutboxMessage bytes(byte[] bytes) {
        return body(new Data(new Binary(bytes.clone())), AmqpMessageSupport.JMS_BYTES_MESSAGE);
    }

    /** Makes it a MapMessage, with a copy of the entries. A value is like that of a property, a char or bytes. */
    public OutboxMessage map(Map<String, ?> entries) {
        Map<String, Object> copy = new LinkedHashMap<>();
        entries.forEach((name, value) -> {
            boolean isBytes = value instanceof byte[];
            checkEntry(name, isBytes || value instanceof Character ? null : value);
            copy.put(name, isBytes ? new Binary(((byte[]) value).clone()) : value);
        });
        return body(new AmqpValue(copy), AmqpMessageSupport.JMS_MAP_MESSAGE);
    }

    /** Makes it an ObjectMessage, with the object as it is now. Only Java can read such a message. */
    public OutboxMessage object(Serializable object) {
        ByteArrayOutputStream bytes = new ByteArrayOutputStream();
        try (ObjectOutputStream out = new ObjectOutputStream(bytes)) {
            out.writeObject(object);
        } catch (IOException e) {
            throw new IllegalArgumentException("the object cannot be serialized: " + e, e);
        }
        body(new Data(new Binary(bytes.toByteArray())), AmqpMessageSupport.JMS_OBJECT_MESSAGE);
        fields.setContentType(AmqpMessageSupport.SERIALIZED_JAVA_OBJECT_CONTENT_TYPE);
        return this;
    }

    private OutboxMessage body(Section section, byte type) {
        body = section;
        fields.setContentType(null);
        annotations.put(AmqpMessageSupport.JMS_MSG_TYPE, type);
        return this;
    }

    /** Sets the content type that other languages see, or none for null. Setting a body resets it. */
    public OutboxMessage contentType(String type) {
        fields.setContentType(Symbol.valueOf(type));
        return this;
    }

    /** Sets a property to a string, a boolean, a primitive number or null. */
    public OutboxMessage property(String name, Object value) {
        checkEntry(name, value);
        require(!name.equals("JMSXGroupID"), "set JMSXGroupID with the method group");
        require(!name.equals(Identity.DUPLICATE_ID), "set _AMQ_DUPL_ID with the method duplicateId");
        if (name.equals("JMSXGroupSeq")) {
            require(value instanceof Integer, "the value of JMSXGroupSeq must be an int");
            fields.setGroupSequence(UnsignedInteger.valueOf((int) value));
        } else {
            properties.put(name, value);
        }
        return this;
    }

    /** Sets JMSXGroupID, or none for null. The messages of a group arrive in commit order. */
    public OutboxMessage group(String name) {
        group = Identity.either(name);
        return this;
    }

    /** Sets the ID by which the broker and inboxes detect a repeat. Without one, each add gives it a random ID. */
    public OutboxMessage duplicateId(String id) {
        duplicateId = id;
        return this;
    }

    /** Sets JMSMessageID, which begins with "ID:". Without one, each add gives it a random ID. */
    public OutboxMessage messageId(String id) {
        require(id.startsWith("ID:"), "a message ID must begin with ID:");
        messageId = id;
        return this;
    }

    /**
     * Lets a topic take the message even if it has no durable subscription, as it takes a direct send. Only its live
     * listeners then get it. Otherwise the message waits in the outbox for such a subscription.
     */
    public OutboxMessage liveOnly() {
        annotations.put(LIVE_ONLY, address);
        return this;
    }

    /** Sets JMSType, which other languages call the subject. */
    public OutboxMessage type(String type) {
        fields.setSubject(type);
        return this;
    }

    /** Sets JMSCorrelationID. */
    public OutboxMessage correlationId(String id) {
        try {
            fields.setCorrelationId(
                    AmqpMessageIdHelper.hasMessageIdPrefix(id) ? AmqpMessageIdHelper.toIdObject(id) : id);
        } catch (IdConversionException e) {
            throw new IllegalArgumentException("the correlation ID is " + id + ": " + e.getMessage(), e);
        }
        return this;
    }

    /** Sets JMSReplyTo to an address like that of {@link #to}. */
    public OutboxMessage replyTo(String replyAddress) {
        boolean isTopic = replyAddress.startsWith("topic://");
        fields.setReplyTo(replyAddress);
        annotations.put(Symbol.valueOf("x-opt-jms-reply-to"),
                isTopic ? AmqpDestinationHelper.TOPIC_TYPE : AmqpDestinationHelper.QUEUE_TYPE);
        return this;
    }

    /** Returns the address that {@link #replyTo} has set, or null. */
    public String getReplyTo() {
        return fields.getReplyTo();
    }

    /** Sets the priority, from 0 to 9. The default is 4. */
    public OutboxMessage priority(int priority) {
        require(priority >= 0 && priority <= 9, "the priority must be from 0 to 9");
        header.setPriority(UnsignedByte.valueOf((byte) priority));
        return this;
    }

    /** Lets the message expire that long after the add: at most 49 days, or never for zero. */
    public OutboxMessage timeToLive(Duration time) {
        require(!time.isNegative() && time.compareTo(MAX_TIME_TO_LIVE) <= 0, "the time to live must be 0 to 49 days");
        header.setTtl(time.isZero() ? null : UnsignedInteger.valueOf(Math.max(1, time.toMillis())));
        return this;
    }

    /** Keeps the message from consumers for that long after the add. A negative delay has passed, and means now. */
    public OutboxMessage deliveryDelay(Duration delay) {
        annotations.put(OutboxCodec.DELAY, delay.isNegative() ? 0L : delay.toMillis());
        return this;
    }

    /**
     * Returns what tells this message from the others of its work. It leaves out how the message is delivered, and
     * sorts the maps, whose order can differ in another process.
     */
    byte[] content() {
        Map<String, Object> lasting = new TreeMap<>(properties);
        lasting.keySet().removeAll(PASSING);
        Object value = body instanceof AmqpValue ? ((AmqpValue) body).getValue() : null;
        Section sorted = value instanceof Map ? new AmqpValue(new TreeMap<>((Map<?, ?>) value)) : body;
        return OutboxCodec.encode(addressedFields(), new ApplicationProperties(lasting), sorted);
    }

    private Properties addressedFields() {
        Properties addressed = new Properties(fields);
        addressed.setTo(address);
        addressed.setGroupId(group.isEmpty() ? null : group);
        return addressed;
    }

    byte[] encode(String id) {
        long delay = (Long) annotations.getOrDefault(OutboxCodec.DELAY, 0L);
        require(header.getTtl() == null || header.getTtl().longValue() > delay,
                "the message would expire before it is due: make its time to live longer than its delay");
        Properties allFields = addressedFields();
        allFields.setMessageId(messageId == null ? "ID:" + UUID.randomUUID() : messageId);
        allFields.setCreationTime(new Date());
        Map<String, Object> allProperties = new LinkedHashMap<>(properties);
        allProperties.put(Identity.DUPLICATE_ID, id);
        Map<Symbol, Object> allAnnotations = new LinkedHashMap<>(annotations);
        if (cause != null) {
            allAnnotations.put(Symbol.valueOf("x-opt-oncemq-cause"), cause);
        }
        if (!id.equals(duplicateId)) {
            allAnnotations.put(Symbol.valueOf(InventedId.MARK), id);
        }
        return OutboxCodec.encode(header, new MessageAnnotations(allAnnotations), allFields,
                new ApplicationProperties(allProperties), body);
    }

    private static void checkEntry(String name, Object value) {
        require(name != null && !name.isEmpty(), "a property or an entry needs a name");
        require(value == null || VALUE_TYPES.contains(value.getClass()),
                "the value of " + name + " must be a string, a boolean or a primitive number");
    }

    private static void require(boolean condition, String problem) {
        if (!condition) {
            throw new IllegalArgumentException(problem);
        }
    }
}
