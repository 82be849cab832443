package io.github.oncemq.jms;

import jakarta.jms.*;
import java.lang.reflect.InvocationHandler;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.lang.reflect.Proxy;
import java.util.List;
import org.apache.qpid.jms.exceptions.JmsExceptionSupport;

/**
 * Stands before an object of Qpid JMS, and passes all calls on; it counts what is sent and received in transactions, and ends those. One proxy serves all fifteen
 * interfaces, since they have the same few names for that. Sessions without transactions, and browsers, are Qpid JMS's own.
 */
final class Wrapper implements InvocationHandler {
    private static final List<Class<?>> INTERFACES = List.of(
            Connection.class, QueueConnection.class, TopicConnection.class, Session.class, QueueSession.class, TopicSession.class, JMSContext.class,
            MessageProducer.class, QueueSender.class, TopicPublisher.class, JMSProducer.class,
            MessageConsumer.class, QueueReceiver.class, TopicSubscriber.class, JMSConsumer.class);

    private final Object target;
    private final Outcomes outcomes;
    private final Transactions transactions; // null for a connection, and a context without them

    private Wrapper(Object target, Outcomes outcomes, Transactions transactions) {
        this.target = target;
        this.outcomes = outcomes;
        this.transactions = transactions;
    }

    /** What the application gets for something that was made within these transactions, which may be null. */
    static Object wrap(Object made, Outcomes outcomes, Transactions transactions) throws JMSException {
        if (made instanceof Session) {
            transactions = ((Session) made).getTransacted() ? new Transactions(outcomes, (Session) made) : null;
        } else if (made instanceof JMSContext) {
            transactions = ((JMSContext) made).getTransacted() ? new Transactions(outcomes, (JMSContext) made) : null;
        }
        if (transactions == null && !(made instanceof Connection || made instanceof JMSContext)) {
            return made;
        }
        Class<?>[] interfaces = INTERFACES.stream().filter(i -> i.isInstance(made)).toArray(Class<?>[]::new);
        return Proxy.newProxyInstance(Wrapper.class.getClassLoader(), interfaces, new Wrapper(made, outcomes, transactions));
    }

    static JMSRuntimeException unchecked(JMSException e) {
        return JmsExceptionSupport.createRuntimeException(e);
    }

    @Override
    public Object invoke(Object proxy, Method method, Object[] args) throws Throwable {
        if (method.getName().equals("equals")) {
            return proxy == args[0];
        }
        try {
            Object result = transactions == null ? call(method, args) : transacted(method, args);
            if (result == target) { // JMSProducer's chains
                return proxy;
            }
            return INTERFACES.contains(method.getReturnType()) ? wrap(result, outcomes, transactions) : result;
        } catch (JMSException e) {
            throw method.getExceptionTypes().length == 0 ? unchecked(e) : e;
        }
    }

    private Object call(Method method, Object... args) throws Throwable {
        try {
            return method.invoke(target, args);
        } catch (InvocationTargetException e) {
            throw e.getCause();
        }
    }

    private Object transacted(Method method, Object[] args) throws Throwable {
        switch (method.getName()) {
            case "commit":
                transactions.commit();
                return null;
            case "rollback":
                transactions.rollback();
                return null;
            case "close":
                call(method);
                if (target instanceof Session || target instanceof JMSContext) {
                    transactions.close();
                }
                return null;
            case "send":
            case "publish":
                Object result = call(method, args);
                transactions.count();
                return result;
            case "receive":
            case "receiveNoWait":
                return counted((Message) call(method, args));
            case "receiveBody":
                return body(((JMSConsumer) target).receive(args.length > 1 ? (Long) args[1] : 0), (Class<?>) args[0]);
            case "receiveBodyNoWait":
                return body(((JMSConsumer) target).receiveNoWait(), (Class<?>) args[0]);
            case "setMessageListener":
                return call(method, args[0] == null ? null : new Counting((MessageListener) args[0]));
            case "getMessageListener":
                Counting counting = (Counting) call(method);
                return counting == null ? null : counting.listener;
            default:
                return call(method, args);
        }
    }

    private Message counted(Message message) {
        if (message != null) {
            transactions.count();
        }
        return message;
    }

    /** By the message: a body may be null, or of another type, and it is consumed all the same. */
    private Object body(Message message, Class<?> type) throws JMSException {
        return counted(message) == null ? null : message.getBody(type);
    }

    /** Counts before the listener is called, which may commit. */
    private final class Counting implements MessageListener {
        final MessageListener listener;

        Counting(MessageListener listener) {
            this.listener = listener;
        }

        @Override
        public void onMessage(Message message) {
            listener.onMessage(counted(message));
        }
    }
}
