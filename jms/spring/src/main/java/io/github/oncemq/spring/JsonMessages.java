package io.github.oncemq.spring;

import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.Session;
import org.apache.qpid.jms.provider.amqp.message.AmqpJmsMessageFacade;
import org.apache.qpid.proton.amqp.Symbol;
import org.springframework.jms.core.MessageCreator;

/**
 * Makes messages that any language can read: JSON text with the content type application/json, and no class name. The
 * starter provides this bean. Safe for use by several threads.
 */
public final class JsonMessages {
    private final Jackson jackson;

    JsonMessages(Jackson jackson) {
        this.jackson = jackson;
    }

    /**
     * Writes a value with the application's Jackson mapper. Pass the result to {@code JmsTemplate.send} or
     * {@link OutboxTemplate#send}, or return it from a listener. It bypasses the application's MessageConverter.
     *
     * @throws IllegalArgumentException if the mapper cannot write the value
     * @throws IllegalStateException if the application has no single or primary mapper
     */
    public MessageCreator of(Object value) {
        return new Text(jackson.write(value));
    }

    record Text(String json) implements MessageCreator {
        @Override
        public Message createMessage(Session session) throws JMSException {
            Message message = session.createTextMessage(json);
            AmqpJmsMessageFacade fields = OutboxSession.fieldsOf(message);
            if (fields != null) { // JMS itself has no content type
                fields.setContentType(Symbol.valueOf("application/json"));
            }
            return message;
        }
    }
}
