package oncemq;

import io.github.oncemq.jms.Failures;
import io.github.oncemq.jms.RetryAfter;
import io.github.oncemq.jms.RetryLater;
import jakarta.jms.Connection;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.MessageConsumer;
import jakarta.jms.MessageProducer;
import jakarta.jms.Session;
import java.time.Duration;
import java.util.HashSet;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import org.apache.qpid.jms.message.JmsMessageSupport;

/** Handles the steps 1 to 30 with the default prefetch, and returns every tenth to the broker once. */
final class Steps {
    private static final int STEPS = 30;
    private static final int INDIVIDUAL_ACKNOWLEDGE = 101;
    private static final long PATIENCE_MILLIS = 60_000;
    private static final Map<String, Integer> MODES = Map.of("auto", Session.AUTO_ACKNOWLEDGE,
        "dups-ok", Session.DUPS_OK_ACKNOWLEDGE, "client", Session.CLIENT_ACKNOWLEDGE,
        "individual", INDIVIDUAL_ACKNOWLEDGE);

    private final Connection connection;
    private final Session session;
    private final String way;
    private final Set<Integer> failed = new HashSet<>();
    private final BlockingQueue<String> done = new LinkedBlockingQueue<>();

    /** The way is how a step goes back. Those that end with "listener" use one. */
    Steps(Connection connection, String mode, String way) throws JMSException {
        this.connection = connection;
        this.way = way;
        session = connection.createSession(MODES.getOrDefault(mode, Session.SESSION_TRANSACTED));
    }

    /** Returns the steps in the order of their success. */
    String play(String name, boolean grouped) throws Exception {
        try (session) {
            fill(name, grouped);
            MessageConsumer consumer = session.createConsumer(session.createQueue(name));
            if (way.endsWith("listener")) {
                consumer.setMessageListener(this::handle);
            } else {
                for (int call = 0; call < STEPS + STEPS / 10; call++) {
                    handle(consumer.receive(PATIENCE_MILLIS));
                }
            }
            StringBuilder order = new StringBuilder();
            for (int step = 1; step <= STEPS; step++) {
                order.append(done.poll(PATIENCE_MILLIS, TimeUnit.MILLISECONDS)).append(' ');
            }
            return order.toString();
        }
    }

    /** The messages' size keeps some of them on the wire when the first one fails. */
    private void fill(String name, boolean grouped) throws JMSException {
        try (Session sending = connection.createSession(Session.SESSION_TRANSACTED)) {
            MessageProducer producer = sending.createProducer(sending.createQueue(name));
            for (int step = 1; step <= STEPS; step++) {
                Message message = sending.createTextMessage(".".repeat(16 << 10));
                message.setIntProperty("step", step);
                if (grouped) {
                    message.setStringProperty("JMSXGroupID", "alice");
                }
                producer.send(message);
            }
            sending.commit();
        }
    }

    private void handle(Message message) {
        try {
            int step = message.getIntProperty("step");
            if (step % 10 == 1 && failed.add(step)) {
                giveBack(message);
                return;
            }
            if (session.getTransacted()) {
                session.commit();
            } else {
                message.acknowledge();
            }
            done.add(Integer.toString(step));
        } catch (JMSException e) {
            done.add(e.toString());
        }
    }

    private void giveBack(Message message) throws JMSException {
        if (way.startsWith("later")) {
            Failures.report(message, new RetryLater("the bank is busy"));
        } else if (way.startsWith("after")) {
            Failures.report(message, new RetryAfter(Duration.ofMillis(50)));
        }
        if (way.contains("throw")) {
            throw new IllegalArgumentException("the bank is down");
        } else if (way.contains("ack-type")) {
            message.setIntProperty(JmsMessageSupport.JMS_AMQP_ACK_TYPE, JmsMessageSupport.MODIFIED_FAILED);
            message.acknowledge();
        } else if (session.getTransacted()) {
            session.rollback();
        } else {
            session.recover();
        }
    }
}
