package io.github.oncemq.spring;

import jakarta.jms.Connection;
import jakarta.jms.ConnectionFactory;
import jakarta.jms.Destination;
import jakarta.jms.JMSException;
import jakarta.jms.MessageConsumer;
import jakarta.jms.MessageProducer;
import jakarta.jms.Session;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.regex.Pattern;
import org.springframework.jms.connection.ConnectionFactoryUtils;

/**
 * A session in a database's transaction. It gives a template's sends to the outbox, and opens a real session only for
 * other work. So those sends need no broker.
 *
 * <p>Spring binds a template's session to the thread. One that is not bound belongs to sendAndReceive or to plain JMS
 * code, and one with an open consumer belongs to a listener or waits for a reply. Those send directly.
 */
final class DivertedSession {
    /** Opens a real connection or session. */
    interface Opener<T> {
        T open() throws JMSException;
    }

    private static final Pattern SENDING = Pattern.compile("create(Producer|Queue|Topic|\\w*Message)");
    private static final Set<String> ENDING = Set.of("commit", "rollback", "stop", "close");

    /** The view of this object for JMS. */
    final Session jms = Proxies.of(Session.class, null, this::answer);

    private final TemplateSends sends;
    private final ConnectionFactory factory;
    private final TemplateSends.Mark transaction; // null if the real session outlasts it
    private final int mode;
    private final Deferred real;
    private final Set<Object> consumers = ConcurrentHashMap.newKeySet();

    DivertedSession(TemplateSends sends, ConnectionFactory factory, TemplateSends.Mark transaction, int mode,
            Opener<Session> real) {
        this.sends = sends;
        this.factory = factory;
        this.transaction = transaction;
        this.mode = mode;
        this.real = new Deferred(real);
    }

    /** Returns a connection whose sessions are of this class. */
    static Connection connection(TemplateSends sends, ConnectionFactory factory, TemplateSends.Mark transaction,
            Opener<Connection> opener) {
        Deferred real = new Deferred(opener);
        return Proxies.of(Connection.class, null, call -> {
            if (!call.name().equals("createSession") || call.arguments().length != 2) { // a template passes two
                return real.answer(call);
            }
            boolean isTransacted = (Boolean) call.arguments()[0];
            int mode = (Integer) call.arguments()[1];
            return new DivertedSession(sends, factory, transaction, isTransacted ? Session.SESSION_TRANSACTED : mode,
                    () -> ((Connection) real.open()).createSession(isTransacted, mode)).jms;
        });
    }

    private Object answer(Proxies.Call call) throws Throwable {
        if (SENDING.matcher(call.name()).matches() && consumers.isEmpty()
                && ConnectionFactoryUtils.isSessionTransactional(jms, factory)) {
            if (sends.diverts(factory)) {
                return call.on(sends.sessionFor(factory));
            }
            if (call.name().equals("createProducer") && mode == Session.SESSION_TRANSACTED
                    && transaction != null && transaction.hasEnded) {
                return lateProducer(call);
            }
        }
        Object result = switch (call.name()) {
            case "getTransacted" -> mode == Session.SESSION_TRANSACTED;
            case "getAcknowledgeMode" -> mode;
            default -> real.answer(call);
        };
        return result instanceof MessageConsumer ? watch(result, call) : result;
    }

    /** Spring would close the session without a further commit, and so drop what a callback sends after the end. */
    private MessageProducer lateProducer(Proxies.Call creation) throws Throwable {
        Session session = (Session) real.open();
        if (!transaction.isCommitted) {
            session.rollback();
        }
        return Proxies.of(MessageProducer.class, creation.on(session), call -> {
            Object result = call.proceed();
            if (call.name().equals("send")) {
                session.commit();
            }
            return result;
        });
    }

    private Object watch(Object consumer, Proxies.Call creation) {
        consumers.add(consumer);
        return Proxies.of(creation.method().getReturnType(), consumer, call -> {
            if (call.name().equals("close")) {
                consumers.remove(consumer);
            } else if (waitsForEver(call)) {
                sends.requireNoRequestFor((Destination) creation.arguments()[0]);
            }
            return call.proceed();
        });
    }

    private static boolean waitsForEver(Proxies.Call call) {
        return call.name().equals("receive") && (call.arguments().length == 0 || call.arguments()[0].equals(0L));
    }

    /** A connection or session that is opened by the first call that needs it. */
    private static final class Deferred {
        private final Opener<?> opener;
        private volatile Object target;

        Deferred(Opener<?> opener) {
            this.opener = opener;
        }

        Object answer(Proxies.Call call) throws Throwable {
            return target == null && ENDING.contains(call.name()) ? null : call.on(open());
        }

        synchronized Object open() throws JMSException {
            if (target == null) {
                target = opener.open();
            }
            return target;
        }
    }
}
