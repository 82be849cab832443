package io.github.oncemq.spring;

import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import javax.sql.DataSource;
import org.springframework.aop.support.AopUtils;
import org.springframework.beans.factory.annotation.BeanFactoryAnnotationUtils;
import org.springframework.core.annotation.MergedAnnotations;
import org.springframework.jms.config.MethodJmsListenerEndpoint;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.TransactionManager;
import org.springframework.transaction.interceptor.TransactionAttribute;
import org.springframework.util.ClassUtils;
import org.springframework.util.ReflectionUtils;
import org.springframework.util.StringUtils;

/** Tells from annotations and injected beans whether a listener can write in a database. */
record DatabaseWrites(Beans beans) {
    private static final Set<Integer> BEGINNING = Set.of(TransactionDefinition.PROPAGATION_REQUIRED,
            TransactionDefinition.PROPAGATION_REQUIRES_NEW, TransactionDefinition.PROPAGATION_NESTED);
    private static final String REPOSITORY = "org.springframework.data.repository.Repository";
    /** The subject keywords of Spring Data's queries. */
    private static final Pattern QUERY = Pattern.compile("(find|read|get|query|search|stream|exists|count).*");
    /** The fields of their listeners do not tell where a message goes. */
    private static final Pattern FRAMEWORK = Pattern.compile("org\\.(springframework|apache\\.camel)\\..*");

    boolean areMadeBy(MethodJmsListenerEndpoint endpoint) {
        return areMadeBy(endpoint.getBean(), endpoint.getMostSpecificMethod());
    }

    /** Takes the listener of a container, which need not be a bean. */
    boolean areMadeByPlain(Object listener) {
        if (beans.finished(beans.nameOf(listener)) == listener) {
            return methodsOf(listener).filter(method -> method.getName().equals("onMessage"))
                    .anyMatch(method -> areMadeBy(listener, method));
        }
        Set<String> seen = new HashSet<>();
        return !FRAMEWORK.matcher(listener.getClass().getName()).matches()
                && beans.heldBy(listener).anyMatch(name -> canWrite(name, seen));
    }

    /** A transaction of the listener's own decides. Otherwise its beans must have no way to a data source. */
    private boolean areMadeBy(Object bean, Method method) {
        TransactionAttribute own = transactionOf(bean, method);
        if (own != null) {
            return !own.isReadOnly();
        }
        Set<String> seen = new HashSet<>();
        return beans.givenTo(beans.nameOf(bean)).anyMatch(name -> canWrite(name, seen));
    }

    static boolean isOfDatabase(TransactionManager manager) {
        return Beans.property(manager, "dataSource") != null;
    }

    /** Reports whether a bean has a field for the plain inbox, with which it records messages itself. */
    static boolean recordsByHand(Object bean) {
        return ReflectionUtils.findField(AopUtils.getTargetClass(bean), null, io.github.oncemq.jms.Inbox.class) != null;
    }

    private boolean canWrite(String name, Set<String> seen) {
        Object bean = beans.finished(name);
        if (!seen.add(name) || bean != null && recordsByHand(bean) || isReadingRepository(name)) {
            return false;
        }
        if (AopUtils.isAopProxy(bean)) {
            List<TransactionAttribute> all = methodsOf(bean).map(method -> transactionOf(bean, method)).toList();
            if (all.stream().anyMatch(each -> each != null && !each.isReadOnly())) {
                return true;
            }
            if (!all.isEmpty() && all.stream().allMatch(each -> each != null)) {
                return false;
            }
        }
        return bean instanceof DataSource || Beans.property(bean, "dataSource") != null // as JPA's factory has
                || beans.givenTo(name).anyMatch(next -> canWrite(next, seen));
    }

    private boolean isReadingRepository(String name) {
        Class<?> type = beans.factory().containsBeanDefinition(name) ? beans.factory().getType(name, false) : null;
        return type != null && type.isInterface() && ClassUtils.isPresent(REPOSITORY, type.getClassLoader())
                && ClassUtils.resolveClassName(REPOSITORY, type.getClassLoader()).isAssignableFrom(type)
                && Stream.of(type.getMethods()).allMatch(method -> QUERY.matcher(method.getName()).matches()
                        && MergedAnnotations.from(method).stream()
                                .noneMatch(each -> each.getType().getSimpleName().matches("Modifying|Procedure")));
    }

    private static Stream<Method> methodsOf(Object bean) {
        return Stream.of(ReflectionUtils.getUniqueDeclaredMethods(
                AopUtils.getTargetClass(bean), ReflectionUtils.USER_DECLARED_METHODS))
                .filter(method -> !Modifier.isStatic(method.getModifiers()))
                .filter(method -> !Modifier.isPrivate(method.getModifiers()));
    }

    /** Returns null unless the method begins a transaction of a database. Without a proxy, annotations do nothing. */
    private TransactionAttribute transactionOf(Object bean, Method method) {
        TransactionAttribute attribute = Beans.transactionOf(method, AopUtils.getTargetClass(bean));
        if (!AopUtils.isAopProxy(bean) || attribute == null
                || !BEGINNING.contains(attribute.getPropagationBehavior())) {
            return null;
        }
        TransactionManager manager = StringUtils.hasText(attribute.getQualifier())
                ? BeanFactoryAnnotationUtils.qualifiedBeanOfType(
                        beans.factory(), TransactionManager.class, attribute.getQualifier())
                : beans.factory().getBeanProvider(TransactionManager.class).getIfUnique();
        return isOfDatabase(manager) ? attribute : null;
    }
}
