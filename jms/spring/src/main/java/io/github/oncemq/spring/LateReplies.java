package io.github.oncemq.spring;

import jakarta.jms.ConnectionFactory;
import jakarta.jms.Destination;
import jakarta.jms.InvalidDestinationException;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.MessageConsumer;
import jakarta.jms.Session;
import org.aopalliance.intercept.MethodInterceptor;
import org.aopalliance.intercept.MethodInvocation;
import org.apache.qpid.jms.JmsDestination;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import org.springframework.aop.framework.ProxyFactory;
import org.springframework.jms.connection.ConnectionFactoryUtils;

/**
 * Makes a listener's session drop what it sends to a temporary address that is gone. Otherwise the request would fail
 * until it is a dead letter, and the callers behind it would time out too. It is for one thread at a time.
 */
final class LateReplies implements MethodInterceptor {
    private static final Logger LOG = LoggerFactory.getLogger(LateReplies.class);

    private final boolean hasRequest;
    private MessageConsumer consumer; // the oldest that may be open, or null

    private LateReplies(boolean hasRequest) {
        this.hasRequest = hasRequest;
    }

    /** Wraps a new session, which drops only while it has a consumer. A mere sender still gets the exception. */
    static Session whileConsuming(Session session) {
        return new LateReplies(false).wrap(session);
    }

    /** Makes a call of onMessage drop its late replies, also if the container's factory is not the starter's. */
    static Object answer(MethodInvocation call, ConnectionFactory factory) throws Throwable {
        Object[] arguments = call.getArguments();
        if (arguments.length < 2 || !(arguments[1] instanceof Session session)
                || !isTemporary(((Message) arguments[0]).getJMSReplyTo())) {
            return call.proceed();
        }
        Session dropping = new LateReplies(true).wrap(session);
        arguments[1] = dropping;
        if (!ConnectionFactoryUtils.isSessionTransactional(session, factory)) { // templates do not use this session
            return call.proceed();
        }
        var bound = TemplateSession.bind(factory, dropping);
        try {
            return call.proceed();
        } finally {
            bound.restore();
        }
    }

    private Session wrap(Session session) {
        ProxyFactory factory = new ProxyFactory(session);
        factory.addAdvice(this);
        return (Session) factory.getProxy(LateReplies.class.getClassLoader());
    }

    /** It goes by the name, because Qpid shows the reply address of another language's client as a plain queue. */
    static boolean isTemporary(Object destination) {
        return destination instanceof JmsDestination named
                && (named.getAddress().startsWith("temp-queue:") || named.getAddress().startsWith("temp-topic:"));
    }

    @Override
    public Object invoke(MethodInvocation call) throws Throwable {
        try {
            Object result = call.proceed();
            if (result instanceof MessageConsumer created && !isConsuming()) {
                consumer = created;
            }
            return result;
        } catch (InvalidDestinationException e) {
            boolean isGone = call.getMethod().getName().equals("createProducer") && isTemporary(call.getArguments()[0]);
            if (isGone && (hasRequest || isConsuming())) {
                return new SinkProducer((to, message, options) -> LOG.debug("A reply is dropped: {} is gone", to),
                        (Destination) call.getArguments()[0]);
            }
            throw e;
        }
    }

    private boolean isConsuming() {
        if (consumer == null) {
            return false;
        }
        try {
            consumer.getMessageSelector(); // JMS has no other way to ask whether it is open
            return true;
        } catch (JMSException closed) {
            return false;
        }
    }
}
