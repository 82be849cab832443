package io.github.oncemq.spring;

import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.util.List;
import java.util.Set;
import java.util.stream.Stream;
import org.springframework.aop.support.AopUtils;
import org.springframework.beans.factory.annotation.BeanFactoryAnnotationUtils;
import org.springframework.core.annotation.AnnotatedElementUtils;
import org.springframework.jms.config.MethodJmsListenerEndpoint;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.TransactionManager;
import org.springframework.transaction.interceptor.TransactionAttribute;
import org.springframework.util.ReflectionUtils;
import org.springframework.util.StringUtils;

/** Tells from annotations whether a listener writes in a transaction of a database. */
record DatabaseWrites(Beans beans) {
    private static final Set<Integer> WRITING = Set.of(TransactionDefinition.PROPAGATION_REQUIRED,
            TransactionDefinition.PROPAGATION_REQUIRES_NEW, TransactionDefinition.PROPAGATION_NESTED);

    /**
     * Reports whether the listener has such a transaction, or is given a bean whose methods all have one. The latter
     * does not count beside a listener with {@link Inbox}, which may be that bean's only caller.
     */
    boolean areMadeBy(MethodJmsListenerEndpoint endpoint) {
        Object bean = endpoint.getBean();
        Method method = endpoint.getMostSpecificMethod();
        if (AopUtils.isAopProxy(bean) && Beans.transactionOf(method, AopUtils.getTargetClass(bean)) != null) {
            return writes(bean, method);
        }
        return methodsOf(bean).noneMatch(each -> AnnotatedElementUtils.hasAnnotation(each, Inbox.class))
                && beans.injectedInto(bean, Object.class).stream().anyMatch(this::alwaysWrites);
    }

    static boolean isOfDatabase(TransactionManager manager) {
        return Beans.property(manager, "dataSource") != null;
    }

    /** Reports whether a bean has a field for the plain inbox, with which it records messages itself. */
    static boolean recordsByHand(Object bean) {
        return ReflectionUtils.findField(AopUtils.getTargetClass(bean), null, io.github.oncemq.jms.Inbox.class) != null;
    }

    private boolean alwaysWrites(Object bean) {
        if (!AopUtils.isAopProxy(bean) || recordsByHand(bean)) { // without a proxy, annotations do nothing
            return false;
        }
        List<Method> callable = methodsOf(bean).filter(method -> !Modifier.isPrivate(method.getModifiers())).toList();
        return !callable.isEmpty() && callable.stream().allMatch(method -> writes(bean, method));
    }

    private static Stream<Method> methodsOf(Object bean) {
        return Stream.of(ReflectionUtils.getUniqueDeclaredMethods(
                AopUtils.getTargetClass(bean), ReflectionUtils.USER_DECLARED_METHODS))
                .filter(method -> !Modifier.isStatic(method.getModifiers()));
    }

    private boolean writes(Object bean, Method method) {
        TransactionAttribute attribute = Beans.transactionOf(method, AopUtils.getTargetClass(bean));
        if (attribute == null || attribute.isReadOnly() || !WRITING.contains(attribute.getPropagationBehavior())) {
            return false;
        }
        return isOfDatabase(StringUtils.hasText(attribute.getQualifier())
                ? BeanFactoryAnnotationUtils.qualifiedBeanOfType(
                        beans.factory(), TransactionManager.class, attribute.getQualifier())
                : beans.factory().getBeanProvider(TransactionManager.class).getIfUnique());
    }
}
