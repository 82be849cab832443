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
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.TreeMap;

/** Messages of every JMS type, with all headers and all types of properties. The receiver may be another client. */
final class Specimens {
    private static final String TEXT = "Gr\u00fc\u00dfe \u0000 \u4e16\u754c \ud83d\ude00";
    private static final List<String> TYPES = List.of("plain", "text", "bytes", "map", "stream", "object");
    private static final long LIFETIME = 3_600_000;

    private Specimens() {
    }

    private static Map<String, Object> properties() {
        return new TreeMap<>(Map.of("aBoolean", true, "aByte", Byte.MIN_VALUE, "aShort", (short) -300, "anInt", 1,
            "aLong", 2L, "aBigLong", Long.MIN_VALUE, "aFloat", 1.5f, "aDouble", -2.25e100, "aString", TEXT,
            "empty", ""));
    }

    /** Returns the values of a map or stream. One of them has the given size. */
    private static Map<String, Object> values(int size) {
        Map<String, Object> values = properties();
        values.putAll(Map.of("aChar", '\u00e9', "bytes", bytes(size)));
        return values;
    }

    private static byte[] bytes(int size) {
        byte[] bytes = new byte[size];
        Random random = new Random(size);
        for (int i = 0; i < size; i += 4) { // the gaps let it compress, but not to nothing
            bytes[i] = (byte) random.nextInt();
        }
        return bytes;
    }

    private static String text(int size) {
        return TEXT.repeat(size / TEXT.length() + 1);
    }

    private static Message create(Session session, String type, int size) throws JMSException {
        switch (type) {
            case "text":
                return session.createTextMessage(text(size));
            case "object":
                return session.createObjectMessage(new ArrayList<>(List.of(text(size), 7)));
            case "bytes":
                BytesMessage bytes = session.createBytesMessage();
                bytes.writeBytes(bytes(size));
                return bytes;
            case "map":
                MapMessage map = session.createMapMessage();
                for (Map.Entry<String, Object> entry : values(size).entrySet()) {
                    map.setObject(entry.getKey(), entry.getValue());
                }
                return map;
            case "stream":
                StreamMessage stream = session.createStreamMessage();
                for (Object value : values(size).values()) {
                    stream.writeObject(value);
                }
                return stream;
            default:
                return session.createMessage();
        }
    }

    /** Sends one message of each type, each followed by a message that says what the client has put in its headers. */
    static void send(FeatureCase c, Session session, Destination to, int size, String... flags) throws JMSException {
        MessageProducer producer = session.createProducer(to);
        for (String type : TYPES) {
            Message message = create(session, type, size);
            for (Map.Entry<String, Object> entry : properties().entrySet()) {
                message.setObjectProperty(entry.getKey(), entry.getValue());
            }
            for (String flag : flags) {
                message.setBooleanProperty(flag, true);
            }
            message.setJMSCorrelationID("order-" + type);
            message.setJMSType(type);
            message.setJMSReplyTo(type.equals("text") ? c.topic() : c.queue());
            message.setStringProperty("JMSXGroupID", "group");
            message.setIntProperty("JMSXGroupSeq", 3);
            producer.send(message, mode(type), 7, type.equals("map") ? 0 : LIFETIME);
            String stamps = message.getJMSMessageID() + " " + message.getJMSTimestamp() + " "
                + message.getJMSExpiration();
            producer.send(session.createTextMessage(stamps), DeliveryMode.PERSISTENT, 7, 0);
        }
        producer.close();
    }

    private static int mode(String type) {
        return type.equals("bytes") ? DeliveryMode.NON_PERSISTENT : DeliveryMode.PERSISTENT;
    }

    /** Receives and checks what {@link #send} has sent. */
    static void expect(FeatureCase c, MessageConsumer consumer, Destination from, int size) throws JMSException {
        for (String type : TYPES) {
            Message message = FeatureCase.receive(consumer);
            checkBody(message, type, size); // a large body is gone after the next receive
            checkHeaders(c, message, type, from);
            for (Map.Entry<String, Object> entry : properties().entrySet()) {
                FeatureCase.equal(entry.getValue(), message.getObjectProperty(entry.getKey()), entry.getKey());
            }
            String[] stamps = ((TextMessage) FeatureCase.receive(consumer)).getText().split(" ");
            // The core protocol's ID is a UUID, so it carries any other ID in a property.
            String nativeId = message.getStringProperty("NATIVE_MESSAGE_ID");
            FeatureCase.equal(stamps[0], nativeId == null ? message.getJMSMessageID() : nativeId, "JMSMessageID");
            FeatureCase.equal(Long.valueOf(stamps[1]), message.getJMSTimestamp(), "JMSTimestamp");
            FeatureCase.equal(Long.valueOf(stamps[2]), message.getJMSExpiration(), "JMSExpiration");
        }
    }

    private static void checkHeaders(FeatureCase c, Message message, String type, Destination from)
            throws JMSException {
        FeatureCase.equal(type, message.getJMSType(), "JMSType");
        FeatureCase.equal("order-" + type, message.getJMSCorrelationID(), "JMSCorrelationID");
        FeatureCase.equal(mode(type), message.getJMSDeliveryMode(), "JMSDeliveryMode");
        FeatureCase.equal(7, message.getJMSPriority(), "JMSPriority");
        FeatureCase.equal(false, message.getJMSRedelivered(), "JMSRedelivered");
        FeatureCase.equal(nameOf(from), nameOf(message.getJMSDestination()), "JMSDestination");
        FeatureCase.equal(nameOf(type.equals("text") ? c.topic() : c.queue()), nameOf(message.getJMSReplyTo()),
            "JMSReplyTo");
        FeatureCase.equal("group", message.getStringProperty("JMSXGroupID"), "JMSXGroupID");
        FeatureCase.equal(3, message.getIntProperty("JMSXGroupSeq"), "JMSXGroupSeq");
    }

    static String nameOf(Destination destination) throws JMSException {
        return destination instanceof Queue queue
            ? "queue " + queue.getQueueName() : "topic " + ((Topic) destination).getTopicName();
    }

    private static void checkBody(Message message, String type, int size) throws JMSException {
        if (message instanceof TextMessage text) {
            FeatureCase.equal(type, "text", "the type");
            FeatureCase.equal(text(size), text.getText(), "the text");
        } else if (message instanceof ObjectMessage object) {
            FeatureCase.equal(type, "object", "the type");
            FeatureCase.equal(List.of(text(size), 7), object.getObject(), "the object");
        } else if (message instanceof BytesMessage bytes) {
            FeatureCase.equal(type, "bytes", "the type");
            byte[] body = new byte[(int) bytes.getBodyLength()];
            bytes.readBytes(body);
            FeatureCase.equal(bytes(size), body, "the bytes");
        } else if (message instanceof MapMessage map) {
            FeatureCase.equal(type, "map", "the type");
            for (Map.Entry<String, Object> entry : values(size).entrySet()) {
                FeatureCase.equal(entry.getValue(), map.getObject(entry.getKey()), "the entry " + entry.getKey());
            }
        } else if (message instanceof StreamMessage stream) {
            FeatureCase.equal(type, "stream", "the type");
            for (Map.Entry<String, Object> entry : values(size).entrySet()) {
                FeatureCase.equal(entry.getValue(), stream.readObject(), "the item " + entry.getKey());
            }
            FeatureCase.refused(MessageEOFException.class, stream::readObject);
        } else {
            FeatureCase.equal(type, "plain", "the type");
        }
    }
}
