package io.github.oncemq.spring;

import java.lang.reflect.Method;
import java.util.ArrayList;
import java.util.List;
import org.springframework.aop.support.AopUtils;
import org.springframework.core.annotation.AnnotatedElementUtils;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.event.TransactionPhase;
import org.springframework.transaction.event.TransactionalEventListener;
import org.springframework.transaction.interceptor.TransactionAttribute;
import org.springframework.util.ClassUtils;
import org.springframework.util.ReflectionUtils;

/** The rule of {@link WiringCheck} for the event listeners of the beans that have the outbox. */
final class EventWiring {
    private EventWiring() {}

    static List<Finding> findings(Beans beans) {
        List<Finding> findings = new ArrayList<>();
        for (String name : beans.factory().getDependentBeans(OncemqDatabaseAutoConfiguration.OUTBOX)) {
            Object bean = beans.factory().getSingleton(name);
            if (bean == null) {
                continue;
            }
            Class<?> type = ClassUtils.getUserClass(AopUtils.getTargetClass(bean));
            for (Method method : ReflectionUtils.getUniqueDeclaredMethods(type)) {
                if (runsWithoutTransaction(method, type)) {
                    findings.add(new Finding("after-commit", name + "." + method.getName(), "runs when its "
                            + "transaction has ended, so anything that it sends with OutboxTemplate is lost",
                            "Write @TransactionalEventListener(phase = BEFORE_COMMIT), or if it sends nothing, "
                            + "move it to a bean without the outbox"));
                }
            }
        }
        return findings;
    }

    private static boolean runsWithoutTransaction(Method method, Class<?> type) {
        var listener = AnnotatedElementUtils.findMergedAnnotation(method, TransactionalEventListener.class);
        if (listener == null || listener.phase() == TransactionPhase.BEFORE_COMMIT) {
            return false;
        }
        TransactionAttribute own = Beans.transactionOf(method, type);
        return own == null || own.getPropagationBehavior() != TransactionDefinition.PROPAGATION_REQUIRES_NEW;
    }
}
