package io.github.oncemq.spring;

import io.github.oncemq.jms.Reject;
import jakarta.jms.BytesMessage;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.TextMessage;
import java.nio.ByteBuffer;
import java.nio.charset.CharacterCodingException;
import java.nio.charset.StandardCharsets;
import java.util.Set;
import java.util.regex.Pattern;
import org.apache.qpid.jms.provider.amqp.message.AmqpJmsMessageFacade;
import org.springframework.core.annotation.AnnotatedElementUtils;
import org.springframework.jms.annotation.JmsListener;
import org.springframework.jms.config.MethodJmsListenerEndpoint;
import org.springframework.jms.listener.adapter.MessagingMessageListenerAdapter;
import org.springframework.jms.support.converter.MessageConversionException;
import org.springframework.jms.support.converter.MessageConverter;
import org.springframework.jms.support.converter.SimpleMessageConverter;
import org.springframework.util.function.SingletonSupplier;

/**
 * Reads JSON into the type of a listener's parameter, if the message says that it is JSON, or where Spring's own
 * converters would fail. Any other converter keeps the last word, because it may decrypt or check a body.
 */
final class JsonReading extends JsonSending {
    private static final Set<String> JACKSON_CONVERTERS = Set.of(
            "org.springframework.jms.support.converter.MappingJackson2MessageConverter",
            "org.springframework.jms.support.converter.JacksonJsonMessageConverter");
    private static final Pattern JSON_TYPE = Pattern.compile("(?i)application/([^;]+\\+)?json\\s*(;.*)?");

    private final PayloadParameter parameter; // null unless the method names one type
    private final Jackson jackson;
    private final SingletonSupplier<Boolean> dropsAll;
    private final boolean isPlain;

    /** The converter may be null. An application's own MessageHandlerMethodFactory may convert any text. */
    JsonReading(MessageConverter converter, MethodJmsListenerEndpoint endpoint, Jackson jackson,
            boolean hasOwnMethodFactory) {
        super(converter == null ? new SimpleMessageConverter() : converter);
        parameter = PayloadParameter.of(endpoint);
        this.jackson = jackson;
        dropsAll = SingletonSupplier.of(() -> jackson.dropsAll(parameter.type().getType()));
        isPlain = this.converter.getClass() == SimpleMessageConverter.class && !hasOwnMethodFactory;
    }

    /** A listener that the application has built itself may have converters that its container does not know. */
    static boolean suits(MessagingMessageListenerAdapter listener, MethodJmsListenerEndpoint endpoint) {
        return listener.getClass() == MessagingMessageListenerAdapter.class && !AnnotatedElementUtils
                .getMergedRepeatableAnnotations(endpoint.getMostSpecificMethod(), JmsListener.class).isEmpty();
    }

    @Override
    public Object fromMessage(Message message) throws JMSException {
        if (parameter == null || !(message instanceof TextMessage || message instanceof BytesMessage)) {
            return converter.fromMessage(message);
        }
        Class<?> body = message instanceof TextMessage ? String.class : byte[].class;
        if (isPlain && (!parameter.springConverts(body) || prefersJson(message))) {
            return read(message);
        }
        try {
            return converter.fromMessage(message);
        } catch (MessageConversionException | IllegalArgumentException e) {
            // The second comes from a converter that has no name for the property with the class.
            // A message that names an unknown class is of another kind, even if its fields fit.
            boolean lacksClass = e.getCause() == null;
            if (lacksClass && JACKSON_CONVERTERS.contains(converter.getClass().getName())) {
                return read(message);
            }
            throw e;
        }
    }

    /** Spring would pass the whole text to a constructor, or cut it at its commas. */
    private boolean prefersJson(Message message) throws JMSException {
        AmqpJmsMessageFacade fields = OutboxSession.fieldsOf(message);
        return !parameter.isRaw() && fields != null
                && JSON_TYPE.matcher(String.valueOf(fields.getContentType())).matches()
                && !(dropsAll.obtain() && textOf(message).stripLeading().startsWith("{"));
    }

    private Object read(Message message) throws JMSException {
        String text = textOf(message);
        if (text.isBlank() && parameter.isOptional()) {
            return text; // Spring passes nothing for it
        }
        return jackson.read(text.startsWith("\uFEFF") ? text.substring(1) : text, parameter.type().getType());
    }

    private static String textOf(Message message) throws JMSException {
        if (message instanceof TextMessage text) {
            return text.getText() == null ? "" : text.getText();
        }
        byte[] bytes = message.getBody(byte[].class);
        try {
            return bytes == null ? "" : StandardCharsets.UTF_8.newDecoder().decode(ByteBuffer.wrap(bytes)).toString();
        } catch (CharacterCodingException e) {
            throw new Reject("the body is not JSON: it is not UTF-8", e);
        }
    }
}
