package io.github.oncemq.spring;

import io.github.oncemq.jms.Failures;
import io.github.oncemq.jms.RetryAfter;
import jakarta.jms.ConnectionFactory;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import java.lang.reflect.Modifier;
import org.aopalliance.intercept.MethodInterceptor;
import org.aopalliance.intercept.MethodInvocation;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import org.springframework.aop.framework.ProxyFactory;
import org.springframework.jms.listener.adapter.ListenerExecutionFailedException;
import org.springframework.util.ErrorHandler;

/**
 * Reports a listener's exception before its container rolls back. An ErrorHandler would get it only afterwards.
 * A {@linkplain LateReplies late reply} is no failure.
 */
record FailureReporter(ConnectionFactory connections) implements MethodInterceptor {
    /** Keeps the listener's class if it can, because an application may cast the listener of a container. */
    static Object around(Object listener, ConnectionFactory connections) {
        ProxyFactory factory = new ProxyFactory(listener);
        factory.setProxyTargetClass(!Modifier.isFinal(listener.getClass().getModifiers()));
        factory.addAdvice(new FailureReporter(connections));
        return factory.getProxy(listener.getClass().getClassLoader());
    }

    /** Returns an ErrorHandler that logs as the container does without one, except that RetryAfter is no fault. */
    static ErrorHandler logFor(Object container) {
        Logger log = LoggerFactory.getLogger(container.getClass());
        return error -> {
            if (InboxListener.choiceIn(error) instanceof RetryAfter pause) {
                log.debug("A listener has postponed its message: {}", pause.getMessage());
            } else {
                log.warn("Execution of JMS message listener failed, and no ErrorHandler has been set.", error);
            }
        };
    }

    @Override
    public Object invoke(MethodInvocation call) throws Throwable {
        Object[] arguments = call.getArguments();
        if (!call.getMethod().getName().equals("onMessage") || !(arguments[0] instanceof Message message)) {
            return call.proceed();
        }
        try {
            return LateReplies.answer(call, connections);
        } catch (JMSException | RuntimeException e) {
            boolean isWrapped = e instanceof ListenerExecutionFailedException && e.getCause() != null;
            Failures.report(message, isWrapped ? e.getCause() : e);
            throw e;
        }
    }
}
