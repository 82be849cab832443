package io.github.oncemq.spring;

import io.github.oncemq.jms.OutboxMessage;
import jakarta.jms.BytesMessage;
import jakarta.jms.Destination;
import jakarta.jms.JMSException;
import jakarta.jms.MapMessage;
import jakarta.jms.Message;
import jakarta.jms.MessageFormatException;
import jakarta.jms.ObjectMessage;
import jakarta.jms.Queue;
import jakarta.jms.StreamMessage;
import jakarta.jms.TemporaryTopic;
import jakarta.jms.TextMessage;
import jakarta.jms.Topic;
import java.util.Collections;
import java.util.Enumeration;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.Set;
import java.util.regex.Pattern;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/** Translates the messages and destinations of JMS for the outbox. */
final class OutboxMessages {
    static final String DUPLICATE_ID = "_AMQ_DUPL_ID";

    private static final Logger LOG = LoggerFactory.getLogger(OutboxMessages.class);
    private static final Pattern JMS_NAME =
            Pattern.compile("\\p{javaJavaIdentifierStart}\\p{javaJavaIdentifierPart}*");
    /** These are set in another way, or belong to one delivery. */
    private static final Set<String> NO_PROPERTIES =
            Set.of(DUPLICATE_ID, "JMSXGroupID", "JMSXUserID", "JMSXDeliveryCount");

    private OutboxMessages() {}

    static String addressOf(Destination destination) throws JMSException {
        if (!(destination instanceof Topic topic)) {
            return ((Queue) destination).getQueueName();
        }
        String name = topic.getTopicName();
        return topic instanceof TemporaryTopic || name.contains("://") ? name : PrefixResolver.TOPIC + name;
    }

    /**
     * Copies what a producer would send. A received message does not pass its duplicate ID on, because the broker and
     * the inbox would skip a copy that is sent back to be tried later.
     */
    static OutboxMessage copy(Message from, String address) throws JMSException {
        OutboxMessage to = OutboxMessage.to(address);
        copyBody(from, to);
        for (Object key : Collections.list((Enumeration<?>) from.getPropertyNames())) {
            String name = (String) key;
            if (!NO_PROPERTIES.contains(name) && !name.startsWith("JMS_AMQP_")) {
                copyProperty(name, from.getObjectProperty(name), to);
            }
        }
        if (!isReceived(from)) {
            to.duplicateId(from.getStringProperty(DUPLICATE_ID));
        }
        to.group(from.getStringProperty("JMSXGroupID"));
        to.type(from.getJMSType());
        if (from.getJMSCorrelationID() != null) {
            to.correlationId(from.getJMSCorrelationID());
        }
        if (from.getJMSReplyTo() != null) {
            to.replyTo(addressOf(from.getJMSReplyTo()));
        }
        return to;
    }

    /** Reports whether a message has been at the broker. The outbox gives a message an ID, but no destination. */
    static boolean isReceived(Message message) throws JMSException {
        return message.getJMSMessageID() != null && message.getJMSDestination() != null;
    }

    /** Another protocol's header, such as x-sent-at with a timestamp, must not keep a message from being sent on. */
    private static void copyProperty(String name, Object value, OutboxMessage to) {
        try {
            to.property(name, value);
        } catch (IllegalArgumentException e) {
            if (JMS_NAME.matcher(name).matches()) {
                throw e;
            }
            LOG.warn("The outbox leaves out a header: {}", e.getMessage());
        }
    }

    private static void copyBody(Message from, OutboxMessage to) throws JMSException {
        if (from instanceof TextMessage text) {
            to.text(text.getText());
            var fields = OutboxSession.fieldsOf(text);
            if (fields != null && fields.getContentType() != null) {
                to.contentType(fields.getContentType().toString());
            }
        } else if (from instanceof BytesMessage) {
            byte[] bytes = from.getBody(byte[].class);
            to.bytes(bytes == null ? new byte[0] : bytes);
        } else if (from instanceof ObjectMessage object) {
            to.object(object.getObject());
        } else if (from instanceof MapMessage map) {
            Map<String, Object> entries = new LinkedHashMap<>();
            for (Object name : Collections.list((Enumeration<?>) map.getMapNames())) {
                entries.put((String) name, map.getObject((String) name));
            }
            to.map(entries);
        } else if (from instanceof StreamMessage) {
            throw new MessageFormatException("the outbox takes no StreamMessage: send text, bytes, a map or an object");
        }
    }
}
