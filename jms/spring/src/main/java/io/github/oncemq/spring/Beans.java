package io.github.oncemq.spring;

import jakarta.jms.ConnectionFactory;
import java.lang.reflect.AnnotatedElement;
import java.lang.reflect.Executable;
import java.lang.reflect.Method;
import java.util.ArrayList;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Set;
import java.util.stream.Stream;
import org.springframework.aop.support.AopUtils;
import org.springframework.beans.BeanWrapper;
import org.springframework.beans.PropertyAccessorFactory;
import org.springframework.beans.factory.BeanFactory;
import org.springframework.beans.factory.ObjectFactory;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.beans.factory.config.DependencyDescriptor;
import org.springframework.boot.jms.ConnectionFactoryUnwrapper;
import org.springframework.context.ApplicationEventPublisher;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Lazy;
import org.springframework.core.MethodParameter;
import org.springframework.jms.config.MethodJmsListenerEndpoint;
import org.springframework.jms.connection.DelegatingConnectionFactory;
import org.springframework.jms.connection.SingleConnectionFactory;
import org.springframework.jms.core.JmsMessageOperations;
import org.springframework.jms.core.JmsOperations;
import org.springframework.transaction.annotation.AnnotationTransactionAttributeSource;
import org.springframework.transaction.interceptor.TransactionAttribute;
import org.springframework.transaction.support.TransactionSynchronizationUtils;
import org.springframework.util.ClassUtils;
import org.springframework.util.ReflectionUtils;

/** Looks at an application's beans without creating any. */
record Beans(ConfigurableListableBeanFactory factory) {
    private static final List<Class<?>> WAYS_TO_SEND = List.of(ApplicationEventPublisher.class, BeanFactory.class,
            ObjectFactory.class, JmsOperations.class, JmsMessageOperations.class);

    /** Returns the existing singletons of a type. */
    <T> List<T> of(Class<T> type) {
        return named(Stream.of(factory.getBeanNamesForType(type, false, false)), type);
    }

    /** Returns the singletons of a type that Spring has injected into a bean. */
    <T> List<T> injectedInto(Object bean, Class<T> type) {
        return named(Stream.of(factory.getDependenciesForBean(nameOf(bean))), type);
    }

    /**
     * Returns the names of a bean's dependencies. Instead of the bean that has its @Bean method, it names those of that
     * one's dependencies for which the bean has a field.
     */
    Stream<String> givenTo(String name) {
        String maker = factory.containsBeanDefinition(name)
                ? factory.getBeanDefinition(name).getFactoryBeanName() : null;
        Stream<String> direct = Stream.of(factory.getDependenciesForBean(name)).filter(other -> !other.equals(maker));
        Stream<String> ofMaker = Stream.ofNullable(maker).map(factory::getDependenciesForBean).flatMap(Stream::of)
                .filter(other -> hasFieldFor(finished(name), other));
        return Stream.of(direct, ofMaker, lazyOf(finished(name))).flatMap(names -> names);
    }

    /** Spring records a @Lazy dependency only at its first use. */
    private Stream<String> lazyOf(Object bean) {
        if (bean == null) {
            return Stream.empty();
        }
        Class<?> type = ClassUtils.getUserClass(AopUtils.getTargetClass(bean));
        List<DependencyDescriptor> points = new ArrayList<>();
        ReflectionUtils.doWithFields(type, field -> points.add(new DependencyDescriptor(field, false)), Beans::isLazy);
        Stream<Method> setters = Stream.of(ReflectionUtils.getAllDeclaredMethods(type))
                .filter(method -> !method.isAnnotationPresent(Bean.class));
        Stream.<Executable>concat(Stream.of(type.getDeclaredConstructors()), setters)
                .flatMap(each -> Stream.of(each.getParameters()))
                .filter(parameter -> isLazy(parameter) || isLazy(parameter.getDeclaringExecutable()))
                .forEach(each -> points.add(new DependencyDescriptor(MethodParameter.forParameter(each), false)));
        return points.stream().flatMap(this::onlyCandidate);
    }

    private static boolean isLazy(AnnotatedElement element) {
        return element.isAnnotationPresent(Lazy.class);
    }

    /** Returns the names of the beans that suit the fields of an object that is no bean, such as a lambda. */
    Stream<String> heldBy(Object holder) {
        List<DependencyDescriptor> points = new ArrayList<>();
        ReflectionUtils.doWithFields(holder.getClass(), field -> points.add(new DependencyDescriptor(field, false)),
                field -> !field.getType().getName().startsWith("java.")); // a Runnable or a List says too little
        return points.stream().flatMap(this::onlyCandidate);
    }

    private Stream<String> onlyCandidate(DependencyDescriptor point) {
        List<String> names = Stream.of(factory.getBeanNamesForType(point.getResolvableType(), true, false))
                .filter(name -> factory.isAutowireCandidate(name, point)).toList();
        return names.size() == 1 ? names.stream() : Stream.empty();
    }

    private boolean hasFieldFor(Object bean, String other) {
        return bean != null && factory.containsBean(other) && fieldsOf(AopUtils.getTargetClass(bean))
                .anyMatch(type -> type != Object.class && factory.isTypeMatch(other, type));
    }

    private static Stream<Class<?>> fieldsOf(Class<?> type) {
        Stream.Builder<Class<?>> fields = Stream.builder();
        ReflectionUtils.doWithFields(type, field -> fields.add(field.getType()));
        return fields.build();
    }

    /** Like {@link #injectedInto}, but it also looks into the injected beans, at any depth. */
    <T> List<T> reachableFrom(Object bean, Class<T> type) {
        Set<String> names = new LinkedHashSet<>();
        collect(nameOf(bean), names);
        return named(names.stream(), type);
    }

    /**
     * Reports whether a handler may use a template that is not {@linkplain #reachableFrom reachable}: it is no
     * singleton, or one of its beans has a field for events, for look-ups, or for a template that it gets later.
     */
    boolean mayFindTemplate(Object handler) {
        List<Object> reachable = reachableFrom(handler, Object.class);
        List<Class<?>> fields = reachable.stream().map(bean -> ClassUtils.getUserClass(AopUtils.getTargetClass(bean)))
                .filter(type -> !type.getName().startsWith("org.springframework."))
                .flatMap(Beans::fieldsOf).toList();
        return reachable.isEmpty()
                || WAYS_TO_SEND.stream().anyMatch(way -> fields.stream().anyMatch(way::isAssignableFrom));
    }

    private void collect(String name, Set<String> names) {
        if (names.add(name)) {
            Stream.of(factory.getDependenciesForBean(name)).forEach(next -> collect(next, names));
        }
    }

    private <T> List<T> named(Stream<String> names, Class<T> type) {
        return names.map(this::finished).filter(type::isInstance).map(type::cast).toList();
    }

    /** Returns the name of a singleton, or else the name that Spring would give its class. */
    String nameOf(Object bean) {
        return Stream.of(factory.getSingletonNames())
                .filter(name -> finished(name) == bean)
                .findFirst()
                .orElseGet(() -> ClassUtils.getShortNameAsProperty(AopUtils.getTargetClass(bean)));
    }

    /** Returns null for a bean in creation. An early reference would keep Spring from giving it its proxies. */
    Object finished(String name) {
        return factory.isCurrentlyInCreation(name) ? null : factory.getSingleton(name);
    }

    String nameOfMethod(MethodJmsListenerEndpoint endpoint) {
        return nameOf(endpoint.getBean()) + "." + endpoint.getMethod().getName();
    }

    /** Returns what a method's or its class's @Transactional says, or null if there is none. */
    static TransactionAttribute transactionOf(Method method, Class<?> type) {
        return new AnnotationTransactionAttributeSource(false).getTransactionAttribute(method, type);
    }

    /** Returns the factory behind any caches and pools. */
    static ConnectionFactory rootOf(ConnectionFactory factory) {
        ConnectionFactory target = ConnectionFactoryUnwrapper.unwrap(factory);
        if (factory instanceof SingleConnectionFactory single) {
            target = single.getTargetConnectionFactory();
        } else if (factory instanceof DelegatingConnectionFactory delegating) {
            target = delegating.getTargetConnectionFactory();
        }
        return target == null || target == factory ? factory : rootOf(target);
    }

    /** Calls a public getter of an optional library. It returns null for a null bean, or one without that getter. */
    static Object property(Object bean, String name) {
        if (bean == null) {
            return null;
        }
        BeanWrapper wrapper = PropertyAccessorFactory.forBeanPropertyAccess(bean);
        return wrapper.isReadableProperty(name) ? wrapper.getPropertyValue(name) : null;
    }

    /** Reports whether a transaction on one factory or data source also covers the other. */
    static boolean shareTransactions(Object one, Object other) {
        return TransactionSynchronizationUtils.unwrapResourceIfNecessary(one)
                .equals(TransactionSynchronizationUtils.unwrapResourceIfNecessary(other));
    }
}
