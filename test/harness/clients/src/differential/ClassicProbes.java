import jakarta.jms.Connection;
import jakarta.jms.Destination;
import jakarta.jms.JMSException;
import jakarta.jms.MessageConsumer;
import jakarta.jms.MessageProducer;
import jakarta.jms.Session;
import java.util.List;

/** Short scenes of a {@link JmsProgram} with ActiveMQ's own kinds of destination. */
final class ClassicProbes {
    private final Run run;
    private final Messages messages;
    private int serial;

    ClassicProbes(Run run, Messages messages) {
        this.run = run;
        this.messages = messages;
    }

    /** Receives through a wildcard, a virtual topic, or a part of a composite destination. */
    void route(Connection connection) throws JMSException {
        String name = run.scope() + "route" + ++serial;
        try (Session s = connection.createSession()) {
            switch (run.dice().below(3)) {
                case 0 -> {
                    String pattern = run.dice().of(".>", ".*.b", ".a.*", ".a.>", ".*.>", ".*.*");
                    pass("wildcard " + pattern, s, s.createTopic(name + pattern), List.of(s.createTopic(name + ".a.b"),
                        s.createTopic(name + ".a"), s.createTopic(name + ".c.b"), s.createTopic(name + ".a.b.c")));
                }
                case 1 -> pass("virtual", s, s.createQueue("Consumer.A.VirtualTopic." + name),
                    List.of(s.createTopic("VirtualTopic." + name)));
                default -> pass("composite", s, run.dice().of(s.createQueue(name + "q"), s.createTopic(name + "t")),
                    List.of(s.createQueue(name + "q,topic://" + name + "t")));
            }
        }
    }

    /** Sends a message to each target, and records what arrives. The first target must reach the source. */
    private void pass(String kind, Session session, Destination source, List<Destination> targets) throws JMSException {
        MessageConsumer consumer = session.createConsumer(source, Selectors.forConsumer(run.dice()));
        MessageProducer producer = session.createProducer(null);
        for (Destination to : targets) {
            messages.send("send " + kind, session, producer, to, messages.basePriority, null);
        }
        messages.receive(kind, consumer, targets.get(0), Integer.MAX_VALUE, true);
    }
}
