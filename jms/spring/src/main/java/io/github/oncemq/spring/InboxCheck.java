package io.github.oncemq.spring;

import java.lang.reflect.Method;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.core.annotation.AnnotatedElementUtils;
import org.springframework.core.annotation.AnnotationUtils;
import org.springframework.jms.annotation.JmsListener;
import org.springframework.jms.annotation.JmsListeners;
import org.springframework.util.ReflectionUtils;

/** Refuses an {@link Inbox} on a method that is no listener, where it would silently do nothing. */
final class InboxCheck implements BeanPostProcessor {
    @Override
    public Object postProcessBeforeInitialization(Object bean, String name) {
        if (AnnotationUtils.isCandidateClass(bean.getClass(), Inbox.class)) {
            ReflectionUtils.doWithMethods(bean.getClass(), InboxCheck::check, ReflectionUtils.USER_DECLARED_METHODS);
        }
        return bean;
    }

    static boolean isListener(Method method) {
        return AnnotatedElementUtils.hasAnnotation(method, JmsListener.class)
                || AnnotatedElementUtils.hasAnnotation(method, JmsListeners.class);
    }

    private static void check(Method method) {
        if (AnnotatedElementUtils.isAnnotated(method, Inbox.class) && !isListener(method)) {
            throw new IllegalStateException(method + " has @Inbox: move that to the method that has @JmsListener");
        }
    }
}
