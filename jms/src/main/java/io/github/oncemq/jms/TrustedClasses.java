package io.github.oncemq.jms;

import jakarta.jms.JMSException;
import java.io.Serializable;
import java.util.Set;
import org.apache.qpid.jms.JmsDestination;
import org.apache.qpid.jms.message.JmsMessage;
import org.apache.qpid.jms.message.JmsObjectMessage;
import org.apache.qpid.jms.message.facade.JmsObjectMessageFacade;
import org.apache.qpid.jms.policy.JmsDefaultDeserializationPolicy;

/** Qpid's policy, but with the JDK's value classes besides its allow list, which is empty by default. */
final class TrustedClasses extends JmsDefaultDeserializationPolicy {
    /** Without their subpackages, which have proxies, lambdas and loggers. Concurrent collections contain locks. */
    private static final Set<String> VALUE_PACKAGES = Set.of("java.lang", "java.math", "java.util",
            "java.util.concurrent", "java.util.concurrent.atomic", "java.util.concurrent.locks",
            "java.time", "java.time.chrono", "java.time.temporal", "java.time.zone");
    private static final Set<String> VALUE_CLASSES =
            Set.of("java.io.Serializable", "java.net.URI", "java.sql.Date", "java.sql.Time", "java.sql.Timestamp");

    TrustedClasses() {
        if (getAllowList().equals(CATCH_ALL_WILDCARD) && System.getProperty(ALLOWLIST_PROPERTY) == null) {
            setAllowList("");
        }
    }

    private TrustedClasses(TrustedClasses source) {
        super(source);
    }

    @Override
    public TrustedClasses copy() {
        return new TrustedClasses(this);
    }

    /** Throws Reject instead of returning false, because Qpid's own error names no setting. */
    @Override
    public boolean isTrustedType(JmsDestination destination, Class<?> type) {
        if (super.isTrustedType(destination, type)) {
            return true;
        }
        JmsDefaultDeserializationPolicy denials = new JmsDefaultDeserializationPolicy(this);
        denials.setAllowList(CATCH_ALL_WILDCARD);
        if (!denials.isTrustedType(destination, type)) {
            throw new Reject(type.getName() + " is not trusted: jms.deserializationPolicy.denyList excludes it");
        }
        if (VALUE_PACKAGES.contains(type.getPackageName()) || VALUE_CLASSES.contains(type.getName())) {
            return true;
        }
        throw new Reject(type.getName() + " is not trusted: add its package to jms.deserializationPolicy.allowList "
                + "in the factory's URI, or for the Spring Boot starter's factory to oncemq.packages.trusted");
    }

    /** Returns the message to deliver in place of one that has arrived. It returns null for null. */
    static JmsMessage guard(JmsMessage message) {
        return message instanceof JmsObjectMessage ? new Guarded(message) : message;
    }

    /** Becomes a dead letter if it goes back after its class was refused, even if the program reports nothing. */
    static class Guarded extends JmsObjectMessage {
        Guarded(JmsMessage from) {
            super((JmsObjectMessageFacade) from.getFacade());
            copy(from);
        }

        @Override
        public JmsObjectMessage copy() throws JMSException {
            return new Guarded(super.copy());
        }

        @Override
        public Serializable getObject() throws JMSException {
            try {
                return super.getObject();
            } catch (JMSException e) {
                if (e.getCause() instanceof Reject) {
                    Failures.report(this, e);
                }
                throw e;
            }
        }
    }
}
