package io.github.oncemq.spring;

import java.lang.reflect.Method;
import java.util.ArrayList;
import java.util.List;
import java.util.stream.Stream;
import org.springframework.aop.support.AopUtils;
import org.springframework.core.annotation.AnnotatedElementUtils;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.event.TransactionPhase;
import org.springframework.transaction.event.TransactionalEventListener;
import org.springframework.transaction.interceptor.TransactionAttribute;
import org.springframework.util.ClassUtils;
import org.springframework.util.ReflectionUtils;

/** The rule of {@link WiringCheck} for the event listeners of the beans that can send through the outbox. */
final class EventWiring {
    static final String CURE = "Send from a plain @EventListener, which runs at once in the publisher's transaction, "
            + "and not with the phase BEFORE_COMMIT";

    private static final String REMEDY = CURE + ". If it sends nothing, move it to a bean that cannot send";

    private EventWiring() {}

    static List<Finding> findings(Beans beans) {
        List<String> withOutbox = List.of(beans.factory().getDependentBeans(OncemqDatabaseAutoConfiguration.OUTBOX));
        List<Finding> findings = new ArrayList<>();
        for (String name : Stream.concat(withOutbox.stream(), DatabaseWiring.usersOfTemplates(beans)).toList()) {
            Object bean = beans.factory().getSingleton(name);
            if (bean == null) {
                continue;
            }
            Class<?> type = ClassUtils.getUserClass(AopUtils.getTargetClass(bean));
            for (Method method : ReflectionUtils.getUniqueDeclaredMethods(type)) {
                var listener = AnnotatedElementUtils.findMergedAnnotation(method, TransactionalEventListener.class);
                String subject = name + "." + method.getName();
                if (listener != null && listener.phase() == TransactionPhase.BEFORE_COMMIT) {
                    findings.add(new Finding("before-commit", subject, "is never called for an event that is published "
                            + "during the commit or without a transaction, so its message is lost", REMEDY));
                } else if (listener != null && withOutbox.contains(name) && !hasOwnTransaction(method, type)) {
                    findings.add(new Finding("after-commit", subject, "runs when its transaction has ended, so "
                            + "anything that it sends with OutboxTemplate is lost", REMEDY));
                }
            }
        }
        return findings;
    }

    private static boolean hasOwnTransaction(Method method, Class<?> type) {
        TransactionAttribute own = Beans.transactionOf(method, type);
        return own != null && own.getPropagationBehavior() == TransactionDefinition.PROPAGATION_REQUIRES_NEW;
    }
}
