import jakarta.jms.Connection;
import jakarta.jms.Destination;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.MessageConsumer;
import jakarta.jms.MessageProducer;
import jakarta.jms.Queue;
import jakarta.jms.Session;
import jakarta.jms.Topic;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;

/** Short scenes of a {@link JmsProgram} on destinations of their own, so that a difference in one ends with it. */
final class JmsProbes {
    private final Run run;
    private final Dice dice;
    private final Transcript log;
    private final Messages messages;
    private int serial;

    JmsProbes(Run run, Messages messages) {
        this.run = run;
        this.messages = messages;
        dice = run.dice();
        log = run.log();
    }

    private String newName() {
        return run.scope() + "probe" + ++serial;
    }

    /** Has two listeners share a new queue or subscription, and records what they get together. */
    void compete(Connection connection) throws Exception {
        // ActiveMQ's client refuses a listener if its connection has no prefetch.
        String name = newName() + (run.vendor() instanceof Classic ? "?consumer.prefetchSize=10" : "");
        boolean topic = dice.percent(50) && run.vendor().subscriptionKinds().contains("shared");
        BlockingQueue<Object> got = new LinkedBlockingQueue<>();
        try (Session first = connection.createSession(); Session second = connection.createSession();
            Session sending = connection.createSession()) {
            Destination d = topic ? sending.createTopic(name) : sending.createQueue(name);
            for (Session s : List.of(first, second)) {
                (topic ? s.createSharedConsumer((Topic) d, name) : s.createConsumer(d)).setMessageListener(m -> {
                    try {
                        got.add(m.getIntProperty("n") + " " + m.getJMSRedelivered());
                    } catch (JMSException e) {
                        got.add(e);
                    }
                });
            }
            MessageProducer producer = sending.createProducer(d);
            List<String> all = new ArrayList<>();
            for (int i = 0; i < 3; i++) {
                messages.send("send to listeners", sending, producer, null, messages.basePriority, null);
            }
            while (all.size() < 3) {
                all.add(String.valueOf(got.poll(Messages.WAIT, TimeUnit.MILLISECONDS)));
            }
            log.record("listen topic=" + topic, Map.of("messages", all.stream().sorted().toList()));
        }
    }

    /** Uses one name for a queue and a topic. */
    void shareName(Connection connection) throws JMSException {
        String name = newName();
        try (Session session = connection.createSession()) {
            session.createConsumer(session.createQueue(name));
            log.attempt("subscribe to a topic with the name of a queue",
                () -> session.createConsumer(session.createTopic(name)));
        }
    }

    /** Evaluates selectors on which a broker departs from JMS. {@link Selectors} avoids them. */
    void selectOddly(Connection connection) throws JMSException {
        try (Session session = connection.createSession()) {
            Queue queue = session.createQueue(newName());
            Message m = session.createMessage();
            m.setJMSType("");
            m.setStringProperty("empty", "");
            m.setShortProperty("small", (short) 3);
            MessageProducer producer = session.createProducer(queue);
            producer.setDisableMessageTimestamp(true);
            producer.send(m);
            // Classic cannot negate a short, and its browser then never ends.
            String arithmetic = run.vendor() instanceof Classic ? "JMSTimestamp = 0" : "-small < 0";
            String selector = dice.of("JMSType = ''", arithmetic, "empty LIKE 'a%' OR small = 3",
                "absent NOT BETWEEN 1 AND 2", "absent NOT IN ('a')", "absent NOT LIKE 'a'", "NOT (absent = 1)",
                "NOT (absent + 1 > 2)", "absent <> 1", "small = '3'", "small / 2 = 1", "empty <> 1");
            log.query("select " + selector,
                () -> Map.of("result", session.createBrowser(queue, selector).getEnumeration().hasMoreElements()));
            try (MessageConsumer consumer = session.createConsumer(queue)) {
                consumer.receive(Messages.WAIT);
            }
        }
    }
}
