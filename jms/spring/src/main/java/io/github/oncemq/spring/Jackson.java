package io.github.oncemq.spring;

import io.github.oncemq.jms.Reject;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Type;
import java.util.List;
import org.springframework.beans.PropertyAccessorFactory;
import org.springframework.context.ApplicationContext;
import org.springframework.core.convert.support.DefaultConversionService;
import org.springframework.util.ClassUtils;
import org.springframework.util.ObjectUtils;
import org.springframework.util.function.SingletonSupplier;

/** The application's JSON mapper. Jackson 2 and 3 have the same public methods in other packages, hence reflection. */
final class Jackson {
    private static final List<String> MAPPERS =
            List.of("tools.jackson.databind.json.JsonMapper", "com.fasterxml.jackson.databind.ObjectMapper");

    private final ApplicationContext context;
    private final SingletonSupplier<Object> mapper = SingletonSupplier.of(this::findMapper);

    Jackson(ApplicationContext context) {
        this.context = context;
    }

    private Object findMapper() {
        for (String name : MAPPERS) {
            if (ClassUtils.isPresent(name, context.getClassLoader())) {
                Class<?> type = ClassUtils.resolveClassName(name, context.getClassLoader());
                Object bean = context.getBeanProvider(type).getIfUnique();
                if (bean != null) {
                    return bean;
                }
            }
        }
        throw new IllegalStateException("JSON needs a single or primary bean of Jackson's mapper: "
                + "add spring-boot-starter-jackson, or spring-boot-starter-json in Boot 3");
    }

    String write(Object value) {
        try {
            return (String) call(mapper.obtain(), "writeValueAsString", Object.class, value);
        } catch (InvocationTargetException e) {
            throw new IllegalArgumentException("cannot write the value as JSON: " + e.getCause(), e.getCause());
        }
    }

    /** Throws Reject unless the text is one value of that type. A class that Jackson cannot build is no such fault. */
    Object read(String text, Type type) {
        try {
            // By default, Jackson 2 would consume a body of two orders after reading only the first.
            Object reader = with(readerFor(type), "FAIL_ON_TRAILING_TOKENS");
            if (Fractions.exceedDouble(text)) { // a Map or a JsonNode would get a double
                reader = with(reader, "USE_BIG_DECIMAL_FOR_FLOATS");
            }
            Object value = call(reader, "readValue", String.class, text);
            if (value == null) {
                throw new Reject("the body does not fit " + type.getTypeName() + ": it is null");
            }
            return value;
        } catch (InvocationTargetException e) {
            Throwable cause = e.getCause();
            if (cause.getClass().getSimpleName().equals("InvalidDefinitionException")) {
                throw new IllegalStateException(cause.getMessage(), cause);
            }
            throw new Reject("the body does not fit " + type.getTypeName() + ": " + cause.getMessage(), cause);
        }
    }

    /** Returns whether a type would drop every field, like a class that parses JSON in its constructor. */
    boolean dropsAll(Type type) {
        try {
            call(with(readerFor(type), "FAIL_ON_UNKNOWN_PROPERTIES"), "readValue", String.class, "{\"?\": 0}");
            return false;
        } catch (InvocationTargetException e) {
            return databind("exc.UnrecognizedPropertyException").isInstance(e.getCause()) && ObjectUtils.isEmpty(
                    PropertyAccessorFactory.forBeanPropertyAccess(e.getCause()).getPropertyValue("knownPropertyIds"));
        }
    }

    private Object readerFor(Type type) throws InvocationTargetException {
        Object javaType = call(mapper.obtain(), "constructType", Type.class, type);
        return call(mapper.obtain(), "readerFor", databind("JavaType"), javaType);
    }

    private Object with(Object reader, String feature) throws InvocationTargetException {
        Class<?> features = databind("DeserializationFeature");
        return call(reader, "with", features, DefaultConversionService.getSharedInstance().convert(feature, features));
    }

    private Class<?> databind(String name) {
        Class<?> reader = ClassUtils.getMethod(mapper.obtain().getClass(), "readerFor", Class.class).getReturnType();
        return ClassUtils.resolveClassName(reader.getPackageName() + "." + name, reader.getClassLoader());
    }

    private static Object call(Object target, String method, Class<?> parameter, Object argument)
            throws InvocationTargetException {
        try {
            return ClassUtils.getMethod(target.getClass(), method, parameter).invoke(target, argument);
        } catch (IllegalAccessException e) {
            throw new IllegalStateException(e);
        }
    }
}
