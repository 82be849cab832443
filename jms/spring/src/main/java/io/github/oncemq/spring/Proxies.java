package io.github.oncemq.spring;

import java.lang.reflect.InvocationHandler;
import java.lang.reflect.Method;
import java.lang.reflect.Proxy;
import org.springframework.aop.support.AopUtils;

/** Changes a few methods of JMS's large interfaces. */
final class Proxies {
    /** One call of a proxy. It has an empty array if the method has no arguments. */
    record Call(Object target, Method method, Object[] arguments) {
        String name() {
            return method.getName();
        }

        /** Passes the call on to the target. */
        Object proceed() throws Throwable {
            return on(target);
        }

        /** Passes the call on to any object of the proxy's type. */
        Object on(Object other) throws Throwable {
            return AopUtils.invokeJoinpointUsingReflection(other, method, arguments);
        }
    }

    /** Answers the calls of a proxy, other than those of Object's methods. */
    interface Handler {
        Object answer(Call call) throws Throwable;
    }

    private Proxies() {}

    /** Returns a proxy that equals only itself. The target may be null if the handler never proceeds. */
    static <T> T of(Class<T> type, Object target, Handler handler) {
        InvocationHandler dispatcher = (proxy, method, arguments) -> switch (method.getName()) {
            case "equals" -> proxy == arguments[0];
            case "hashCode" -> System.identityHashCode(proxy);
            case "toString" -> target == null ? type.getName() : target.toString();
            default -> handler.answer(new Call(target, method, arguments == null ? new Object[0] : arguments));
        };
        return type.cast(Proxy.newProxyInstance(type.getClassLoader(), new Class<?>[] {type}, dispatcher));
    }
}
