package io.github.oncemq.spring;

import static org.springframework.core.GenericTypeResolver.resolveType;

import jakarta.jms.Session;
import java.lang.reflect.Type;
import java.nio.ByteBuffer;
import java.util.Arrays;
import java.util.List;
import java.util.Optional;
import org.springframework.core.MethodParameter;
import org.springframework.core.ResolvableType;
import org.springframework.core.convert.ConversionService;
import org.springframework.core.convert.TypeDescriptor;
import org.springframework.format.support.DefaultFormattingConversionService;
import org.springframework.jms.config.MethodJmsListenerEndpoint;
import org.springframework.messaging.Message;
import org.springframework.messaging.MessageHeaders;
import org.springframework.messaging.handler.HandlerMethod;
import org.springframework.messaging.handler.annotation.Header;
import org.springframework.messaging.handler.annotation.Headers;
import org.springframework.messaging.handler.annotation.Payload;
import org.springframework.messaging.support.MessageHeaderAccessor;

/** The parameter in which a listener gets the body. The type is without an Optional or a Message around it. */
record PayloadParameter(ResolvableType type, boolean isOptional) {
    private static final ConversionService SPRINGS = new DefaultFormattingConversionService();
    private static final List<Class<?>> RAW = List.of(CharSequence.class, char[].class, byte[].class, ByteBuffer.class);
    private static final List<Class<?>> NO_BODIES =
            List.of(jakarta.jms.Message.class, Session.class, MessageHeaders.class, MessageHeaderAccessor.class);

    /** Returns null unless exactly one parameter names a type for the body. */
    static PayloadParameter of(MethodJmsListenerEndpoint endpoint) {
        HandlerMethod method = new HandlerMethod(endpoint.getBean(), endpoint.getMethod());
        List<PayloadParameter> found = Arrays.stream(method.getMethodParameters())
                .filter(PayloadParameter::getsBody)
                .map(PayloadParameter::describe)
                .filter(each -> each.type.toClass() != Object.class)
                .toList();
        return found.size() == 1 ? found.get(0) : null;
    }

    private static boolean getsBody(MethodParameter parameter) {
        return !parameter.hasParameterAnnotation(Header.class) && !parameter.hasParameterAnnotation(Headers.class)
                && NO_BODIES.stream().noneMatch(other -> other.isAssignableFrom(parameter.getParameterType()));
    }

    private static PayloadParameter describe(MethodParameter parameter) {
        Type declared = parameter.getGenericParameterType();
        ResolvableType type = ResolvableType.forType(resolveType(declared, parameter.getContainingClass()));
        if (type.toClass() == Optional.class) {
            return new PayloadParameter(type.getGeneric(), true);
        }
        if (Message.class.isAssignableFrom(type.toClass())) {
            return new PayloadParameter(type.as(Message.class).getGeneric(), false);
        }
        Payload annotation = parameter.getParameterAnnotation(Payload.class);
        return new PayloadParameter(type, annotation != null && !annotation.required());
    }

    /** Returns whether it takes the body's own characters or bytes. */
    boolean isRaw() {
        Class<?> raw = type.toClass();
        return raw.isAssignableFrom(String.class) || RAW.stream().anyMatch(each -> each.isAssignableFrom(raw));
    }

    /** Returns whether Spring by itself makes the type from such a body, as it makes a number from text. */
    boolean springConverts(Class<?> body) {
        return SPRINGS.canConvert(TypeDescriptor.valueOf(body), new TypeDescriptor(type, null, null));
    }
}
