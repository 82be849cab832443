package io.github.oncemq.spring;

import jakarta.jms.BytesMessage;
import jakarta.jms.Destination;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.ObjectMessage;
import jakarta.jms.Session;
import jakarta.jms.TextMessage;
import java.io.Serializable;
import java.util.HashMap;
import java.util.Map;
import java.util.Set;
import org.apache.qpid.jms.JmsQueue;
import org.apache.qpid.jms.JmsTopic;
import org.apache.qpid.jms.message.JmsBytesMessage;
import org.apache.qpid.jms.message.JmsMapMessage;
import org.apache.qpid.jms.message.JmsMessage;
import org.apache.qpid.jms.message.JmsObjectMessage;
import org.apache.qpid.jms.message.JmsTextMessage;
import org.apache.qpid.jms.message.facade.JmsBytesMessageFacade;
import org.apache.qpid.jms.message.facade.JmsMapMessageFacade;
import org.apache.qpid.jms.message.facade.JmsMessageFacade;
import org.apache.qpid.jms.message.facade.JmsObjectMessageFacade;
import org.apache.qpid.jms.message.facade.JmsTextMessageFacade;
import org.apache.qpid.jms.provider.amqp.AmqpConnection;
import org.apache.qpid.jms.provider.amqp.message.AmqpJmsBytesMessageFacade;
import org.apache.qpid.jms.provider.amqp.message.AmqpJmsMapMessageFacade;
import org.apache.qpid.jms.provider.amqp.message.AmqpJmsMessageFacade;
import org.apache.qpid.jms.provider.amqp.message.AmqpJmsTextMessageFacade;

/**
 * A JMS session without a broker, whose producers write to the outbox. With it, converters and Spring's handling of a
 * listener's reply work unchanged. It has no state, so threads can share it.
 */
final class OutboxSession {
    /** The parts of a message for which Qpid would ask its connection. */
    private static final Set<String> HELD_PARTS = Set.of("Destination", "ReplyTo", "Object");

    private OutboxSession() {}

    static Session create(SinkProducer.Sink sink) {
        return Proxies.of(Session.class, null, call -> {
            Object argument = call.arguments().length == 0 ? null : call.arguments()[0];
            Object result = switch (call.name()) {
                case "createMessage" -> new JmsMessage(offline(JmsMessageFacade.class, new AmqpJmsMessageFacade()));
                case "createTextMessage" -> textMessage((String) argument);
                case "createObjectMessage" -> objectMessage((Serializable) argument);
                case "createBytesMessage" -> bytesMessage();
                case "createMapMessage" ->
                        new JmsMapMessage(offline(JmsMapMessageFacade.class, new AmqpJmsMapMessageFacade()));
                case "createQueue" -> new JmsQueue((String) argument);
                case "createTopic" -> new JmsTopic((String) argument);
                case "createProducer" -> new SinkProducer(sink, (Destination) argument);
                case "getTransacted" -> true;
                case "getAcknowledgeMode" -> Session.SESSION_TRANSACTED;
                default -> throw new jakarta.jms.IllegalStateException("this session only sends, through the outbox, "
                        + "so it does not support this call of " + call.name());
            };
            if (result instanceof JmsMessage message) {
                message.setValidatePropertyNames(false); // Spring would silently drop a header such as tenant-id
            }
            return result;
        });
    }

    private static TextMessage textMessage(String text) throws JMSException {
        TextMessage message = new OfflineText(new AmqpJmsTextMessageFacade());
        message.setText(text);
        return message;
    }

    /** Returns the AMQP fields of a text message from this session or from Qpid's, or else null. */
    static AmqpJmsMessageFacade fieldsOf(Message message) {
        if (message instanceof OfflineText offline) {
            return offline.fields;
        }
        return message instanceof JmsTextMessage text && text.getFacade() instanceof AmqpJmsMessageFacade fields
                ? fields : null;
    }

    private static final class OfflineText extends JmsTextMessage {
        final AmqpJmsMessageFacade fields;

        OfflineText(AmqpJmsTextMessageFacade fields) {
            super(offline(JmsTextMessageFacade.class, fields));
            this.fields = fields;
        }
    }

    private static ObjectMessage objectMessage(Serializable object) throws JMSException {
        ObjectMessage message = new JmsObjectMessage(offline(JmsObjectMessageFacade.class, new AmqpJmsMessageFacade()));
        message.setObject(object);
        return message;
    }

    private static BytesMessage bytesMessage() {
        return new JmsBytesMessage(offline(JmsBytesMessageFacade.class, new AmqpJmsBytesMessageFacade()));
    }

    private static <F> F offline(Class<F> type, AmqpJmsMessageFacade facade) {
        facade.initialize((AmqpConnection) null);
        Map<String, Object> held = new HashMap<>();
        return Proxies.of(type, facade, call -> {
            String part = call.name().substring("get".length());
            if (!HELD_PARTS.contains(part)) {
                return call.proceed();
            }
            return call.name().startsWith("set") ? held.put(part, call.arguments()[0]) : held.get(part);
        });
    }
}
