import jakarta.jms.BytesMessage;
import jakarta.jms.DeliveryMode;
import jakarta.jms.Destination;
import jakarta.jms.JMSException;
import jakarta.jms.MapMessage;
import jakarta.jms.Message;
import jakarta.jms.MessageConsumer;
import jakarta.jms.MessageEOFException;
import jakarta.jms.MessageProducer;
import jakarta.jms.ObjectMessage;
import jakarta.jms.Queue;
import jakarta.jms.Session;
import jakarta.jms.StreamMessage;
import jakarta.jms.TextMessage;
import jakarta.jms.Topic;
import java.util.ArrayList;
import java.util.Collections;
import java.util.Enumeration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.TreeMap;

/** Generates, sends, receives and describes the JMS messages of one program. The property "n" numbers them. */
final class Messages {
    /** How long to wait for a message that must come, in ms. Only a difference can make it pass. */
    static final long WAIT = Long.getLong("wait", 30_000);
    private static final long HOUR = 3_600_000;

    /** What the sender saw of a message. */
    private record Sent(String traits, String id, long timestamp, long expiration, long deliveryTime) {
    }

    /** The priority of markers, and the lowest of the program. */
    final int basePriority;
    /** Whether the client accepts null as a property, a map entry or an object. */
    private final boolean takesNull;
    /** Whether the real broker keeps persistent and non-persistent messages in one order, which JMS does not ask. */
    private final boolean mixesModes;
    /** The delivery mode of markers, and of all messages unless the modes are mixed. */
    private final int baseMode;
    private final Dice dice;
    private final Transcript log;
    private final Session markerSession;
    private final MessageProducer markerProducer;
    private final Map<Integer, Sent> sent = new HashMap<>();
    /** How often the program has received each message, or null if delivery counts may exceed that. */
    private final Map<Integer, Integer> receipts;
    private int count;

    /** The session sends the markers, and must not be transacted. */
    Messages(Run run, Session session) throws JMSException {
        dice = run.dice();
        log = run.log();
        basePriority = dice.of(4, 4, 4, 0, 7);
        takesNull = !(run.vendor() instanceof OpenMq);
        mixesModes = !(run.vendor() instanceof Classic);
        baseMode = mixesModes ? DeliveryMode.PERSISTENT : anyMode();
        receipts = run.vendor() instanceof Classic ? new HashMap<>() : null;
        markerSession = session;
        markerProducer = session.createProducer(null);
    }

    private int anyMode() {
        return dice.of(DeliveryMode.PERSISTENT, DeliveryMode.PERSISTENT, DeliveryMode.NON_PERSISTENT);
    }

    /** Sends a new message. The producer is anonymous unless {@code to} is null. */
    void send(String call, Session session, MessageProducer producer, Destination to, int priority, Destination replyTo)
            throws JMSException {
        StringBuilder traits = new StringBuilder();
        Message m = body(session, traits);
        m.setJMSReplyTo(replyTo);
        addProperties(m);
        addHeaders(m, traits);
        producer.setDisableMessageID(dice.percent(5));
        producer.setDisableMessageTimestamp(dice.percent(5));
        send(call, producer, to, m, priority, traits.toString());
    }

    /** Sends a received message again, under a new number. */
    void forward(String call, MessageProducer producer, Destination to, Message m) throws JMSException {
        String traits = sent.get(m.getIntProperty("n")).traits();
        traits += m.getJMSRedelivered() ? " redelivered" : "";
        m.clearProperties();
        send(call, producer, to, m, basePriority, traits.replace(" binary-correlation", "") + " forwarded");
    }

    private void send(String call, MessageProducer producer, Destination to, Message m, int priority, String traits)
            throws JMSException {
        int n = ++count;
        m.setIntProperty("n", n);
        int mode = mixesModes ? anyMode() : baseMode;
        long life = dice.percent(15) ? HOUR : 0;
        log.attempt(call + " n=" + n + " priority=" + priority + " " + traits, () -> {
            if (to == null) {
                producer.send(m, mode, priority, life);
            } else {
                producer.send(to, m, mode, priority, life);
            }
        });
        remember(n, m, traits);
    }

    private void remember(int n, Message m, String traits) throws JMSException {
        sent.put(n,
            new Sent(traits, m.getJMSMessageID(), m.getJMSTimestamp(), m.getJMSExpiration(), m.getJMSDeliveryTime()));
    }

    private Message body(Session session, StringBuilder traits) throws JMSException {
        String kind = dice.of("plain", "text", "text", "bytes", "bytes", "map", "stream", "object");
        int size = dice.percent(5) ? -1 : dice.size();
        traits.append("body=").append(kind).append(" size=").append(size);
        switch (kind) {
            case "text":
                return session.createTextMessage(size < 0 ? null : dice.text(size));
            case "object":
                return session.createObjectMessage(size < 0 && takesNull ? null : dice.bytes(Math.max(size, 0)));
            case "bytes":
                BytesMessage bytes = session.createBytesMessage();
                bytes.writeBytes(dice.bytes(Math.max(size, 0)));
                return bytes;
            case "map":
                MapMessage map = session.createMapMessage();
                for (int i = dice.below(6); i > 0; i--) {
                    Object item = dice.item();
                    map.setObject(dice.of("key", "a b", "\u00e9") + i, item == null && !takesNull ? "" : item);
                }
                return map;
            case "stream":
                StreamMessage stream = session.createStreamMessage();
                // Open MQ's client cannot read an empty stream from its own broker.
                for (int i = dice.below(6) + (takesNull ? 0 : 1); i > 0; i--) {
                    stream.writeObject(dice.item());
                }
                return stream;
            default:
                return session.createMessage();
        }
    }

    /** Returns values for the properties that {@link Selectors} uses, and some others. */
    static Map<String, Object> properties(Dice dice) {
        Map<String, Object> all = new TreeMap<>();
        all.put("color", dice.of("red", "green", "r_d", "it's", " "));
        all.put("size", dice.<Object>of(1, 2, 5L, (short) 3, (byte) 8));
        all.put("weight", dice.<Object>of(0.5, 2.5f, 5.0));
        all.put("urgent", dice.percent(50));
        all.keySet().removeIf(name -> dice.percent(25));
        for (int i = dice.below(3); i > 0; i--) {
            all.put(dice.of("p", "_p", "$\u00e9") + i, dice.percent(5) ? null : dice.primitive());
        }
        return all;
    }

    private void addProperties(Message m) throws JMSException {
        for (Map.Entry<String, Object> property : properties(dice).entrySet()) {
            if (property.getValue() != null || takesNull) {
                m.setObjectProperty(property.getKey(), property.getValue());
            }
        }
    }

    private void addHeaders(Message m, StringBuilder traits) throws JMSException {
        if (dice.percent(30)) {
            m.setJMSCorrelationID(dice.of("request", "ID:4711", "", "\u20ac", "ID:AMQP_ULONG:7"));
        } else if (dice.percent(5)) {
            m.setJMSCorrelationIDAsBytes(new byte[] {'a', 'b', 1});
            traits.append(" binary-correlation");
        }
        if (dice.percent(20)) {
            m.setJMSType(dice.of("order", "order", "", "\u4e16"));
        }
        if (dice.percent(10)) {
            m.setStringProperty("JMSXGroupID", dice.of("g", "h") + count); // a shared group would make messages wait
            traits.append(" grouped");
            if (dice.percent(50)) {
                m.setIntProperty("JMSXGroupSeq", dice.of(1, 2, 0, -1));
            }
        }
    }

    /**
     * Receives up to {@code most} messages, records them, and returns them. It first sends a marker, which every
     * consumer's selector matches, and stops at that. So it never waits for a time-out to learn that nothing is left.
     * Unless {@code ordered}, it reads up to the marker and sorts the messages.
     */
    List<Message> receive(String circumstances, MessageConsumer consumer, Destination from, int most, boolean ordered)
            throws JMSException {
        int marker = ++count;
        Message m = markerSession.createMessage();
        m.setIntProperty("n", marker);
        m.setBooleanProperty("marker", true);
        if (!log.attempt("send marker n=" + marker,
            () -> markerProducer.send(from, m, baseMode, basePriority, 0))) {
            return List.of();
        }
        remember(marker, m, "marker");
        List<Seen> seen = new ArrayList<>();
        Map<String, Object> results = new TreeMap<>(Map.of("result", "ok"));
        try {
            for (int n = 0; n != marker && (seen.size() < most || !ordered);) {
                Message next = consumer.receive(WAIT);
                if (next == null) {
                    results.put("result", "no marker");
                    log.giveUp();
                    break;
                }
                n = next.getIntProperty("n");
                seen.add(see(next));
                if (receipts != null) {
                    receipts.merge(n, 1, Integer::sum);
                }
            }
        } catch (JMSException e) {
            results.putAll(Transcript.failure(e));
            log.giveUp();
        }
        if (!ordered) {
            seen.sort((a, b) -> a.n() - b.n());
        }
        results.put("messages", seen.stream().map(Seen::n).toList());
        log.record("receive " + circumstances + (ordered ? "" : " sorted"), results);
        seen.forEach(s -> record(circumstances, s));
        return seen.stream().map(Seen::message).toList();
    }

    /** A message with its description, which must be made before the next one is received. */
    record Seen(int n, Message message, Map<String, Object> fields) {
    }

    void record(String circumstances, Seen s) {
        log.record("message n=" + s.n() + " " + circumstances + " " + sent.get(s.n()).traits(), s.fields());
    }

    Seen see(Message m) throws JMSException {
        int n = m.getIntProperty("n");
        Sent original = sent.get(n);
        Map<String, Object> fields = new TreeMap<>();
        fields.put("class", m.getClass().getSimpleName());
        fields.put("body", describeBody(m));
        fields.put("JMSMessageID", relative(m.getJMSMessageID(), original.id()));
        fields.put("JMSTimestamp", relative(m.getJMSTimestamp(), original.timestamp()));
        fields.put("JMSExpiration", relative(m.getJMSExpiration(), original.expiration()));
        fields.put("JMSDeliveryTime", relative(m.getJMSDeliveryTime(), original.deliveryTime()));
        fields.put("JMSDestination", describe(m.getJMSDestination()));
        fields.put("JMSReplyTo", describe(m.getJMSReplyTo()));
        fields.put("JMSDeliveryMode", m.getJMSDeliveryMode());
        fields.put("JMSPriority", m.getJMSPriority());
        fields.put("JMSRedelivered", m.getJMSRedelivered());
        fields.put("JMSType", log.value(m.getJMSType()));
        fields.put("JMSCorrelationID", log.value(m.getJMSCorrelationID()));
        if (original.traits().contains("binary-correlation")) {
            fields.put("JMSCorrelationIDAsBytes", log.value(m.getJMSCorrelationIDAsBytes()));
        }
        for (String name : names(m.getPropertyNames())) {
            boolean varies = name.equals("__AMQ_CID") || name.equals("JMSXAppID");
            fields.put("property " + name, varies ? "set" : log.value(m.getObjectProperty(name)));
        }
        if (receipts != null && m.getIntProperty("JMSXDeliveryCount") > receipts.getOrDefault(n, 0) + 1) {
            fields.put("counted too often", true);
        }
        return new Seen(n, m, fields);
    }

    /** Describes a value that differs from run to run by comparing it with the sender's. */
    static String relative(Object got, Object original) {
        if (got == null || got.equals(0L)) {
            return "none";
        }
        return Objects.equals(got, original) ? "as sent" : "changed";
    }

    private String describeBody(Message m) throws JMSException {
        List<String> parts = new ArrayList<>();
        if (m instanceof TextMessage text) {
            parts.add(log.value(text.getText()));
        } else if (m instanceof ObjectMessage object) {
            parts.add(log.value(object.getObject()));
        } else if (m instanceof BytesMessage bytes) {
            byte[] content = new byte[(int) bytes.getBodyLength()];
            bytes.readBytes(content);
            parts.add(log.value(content));
        } else if (m instanceof MapMessage map) {
            for (String name : names(map.getMapNames())) {
                parts.add(name + ":" + log.value(map.getObject(name)));
            }
        } else if (m instanceof StreamMessage stream) {
            try {
                while (true) {
                    parts.add(log.value(stream.readObject()));
                }
            } catch (MessageEOFException e) {
                parts.add("end");
            }
        }
        return parts.toString();
    }

    private static List<String> names(Enumeration<?> names) {
        return Collections.list(names).stream().map(String::valueOf).sorted().toList();
    }

    private static String describe(Destination d) throws JMSException {
        if (d == null) {
            return "null";
        }
        String name = d instanceof Queue queue ? queue.getQueueName() : ((Topic) d).getTopicName();
        return d.getClass().getSimpleName() + ":" + name;
    }
}
