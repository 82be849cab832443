package io.github.oncemq.spring;

import io.github.oncemq.jms.OutboxMessage;
import jakarta.jms.BytesMessage;
import jakarta.jms.Destination;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.MessageProducer;
import jakarta.jms.ObjectMessage;
import jakarta.jms.Session;
import jakarta.jms.TextMessage;
import java.io.Serializable;
import java.time.Duration;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.function.Consumer;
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
    /** Takes what a producer sends. */
    interface Sink {
        void add(Destination destination, Message message, Consumer<OutboxMessage> options) throws JMSException;
    }

    /** The parts of a message for which Qpid would ask its connection. */
    private static final Set<String> HELD_PARTS = Set.of("Destination", "ReplyTo", "Object");

    private OutboxSession() {}

    static Session create(Sink sink) {
        return Proxies.of(Session.class, null, call -> {
            Object argument = call.arguments().length == 0 ? null : call.arguments()[0];
            return switch (call.name()) {
                case "createMessage" -> new JmsMessage(offline(JmsMessageFacade.class, new AmqpJmsMessageFacade()));
                case "createTextMessage" -> textMessage((String) argument);
                case "createObjectMessage" -> objectMessage((Serializable) argument);
                case "createBytesMessage" -> bytesMessage();
                case "createMapMessage" ->
                        new JmsMapMessage(offline(JmsMapMessageFacade.class, new AmqpJmsMapMessageFacade()));
                case "createQueue" -> new JmsQueue((String) argument);
                case "createTopic" -> new JmsTopic((String) argument);
                case "createProducer" -> Proxies.of(MessageProducer.class, null, new Producer(sink, argument));
                case "getTransacted" -> true;
                case "getAcknowledgeMode" -> Session.SESSION_TRANSACTED;
                default -> throw unsupported(call);
            };
        });
    }

    private static JMSException unsupported(Proxies.Call call) {
        return new jakarta.jms.IllegalStateException(
                "this session only sends, through the outbox, so it does not support this call of " + call.name());
    }

    private static TextMessage textMessage(String text) throws JMSException {
        TextMessage message = new JmsTextMessage(offline(JmsTextMessageFacade.class, new AmqpJmsTextMessageFacade()));
        message.setText(text);
        return message;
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

    /** Its messages are always persistent, and always have an ID and a timestamp. */
    private static final class Producer implements Proxies.Handler {
        private final Sink sink;
        private final Map<String, Object> settings = new HashMap<>(Map.of(
                "DeliveryMode", Message.DEFAULT_DELIVERY_MODE,
                "Priority", Message.DEFAULT_PRIORITY,
                "TimeToLive", Message.DEFAULT_TIME_TO_LIVE,
                "DeliveryDelay", Message.DEFAULT_DELIVERY_DELAY,
                "DisableMessageID", false,
                "DisableMessageTimestamp", false));

        Producer(Sink sink, Object destination) {
            this.sink = sink;
            settings.put("Destination", destination);
        }

        @Override
        public Object answer(Proxies.Call call) throws JMSException {
            String setting = call.name().substring("get".length());
            if (call.name().startsWith("set")) {
                settings.put(setting, call.arguments()[0]);
            } else if (call.name().equals("send")) {
                send(call);
            }
            return call.name().startsWith("get") ? settings.get(setting) : null;
        }

        /** The arguments are an optional destination, the message, and optionally its mode, priority and lifetime. */
        private void send(Proxies.Call call) throws JMSException {
            List<Object> arguments = Arrays.asList(call.arguments());
            Object destination = settings.get("Destination");
            if (arguments.get(0) instanceof Destination) {
                destination = arguments.get(0);
                arguments = arguments.subList(1, arguments.size());
            }
            boolean hasOptions = arguments.size() == 4;
            if (destination == null || !hasOptions && arguments.size() != 1) {
                throw unsupported(call);
            }
            int priority = (Integer) (hasOptions ? arguments.get(2) : settings.get("Priority"));
            long timeToLive = (Long) (hasOptions ? arguments.get(3) : settings.get("TimeToLive"));
            Duration delay = Duration.ofMillis((Long) settings.get("DeliveryDelay"));
            sink.add((Destination) destination, (Message) arguments.get(0), message -> {
                message.priority(priority).timeToLive(Duration.ofMillis(timeToLive));
                if (!delay.isZero()) {
                    message.deliveryDelay(delay);
                }
            });
        }
    }
}
