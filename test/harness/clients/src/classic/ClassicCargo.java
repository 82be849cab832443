import jakarta.jms.BytesMessage;
import jakarta.jms.Connection;
import jakarta.jms.DeliveryMode;
import jakarta.jms.JMSException;
import jakarta.jms.MapMessage;
import jakarta.jms.Message;
import jakarta.jms.MessageProducer;
import jakarta.jms.ObjectMessage;
import jakarta.jms.Session;
import jakarta.jms.StreamMessage;
import jakarta.jms.TextMessage;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Enumeration;
import java.util.List;
import org.apache.activemq.ActiveMQConnection;
import org.apache.activemq.ActiveMQConnectionFactory;
import org.apache.activemq.ActiveMQSession;
import org.apache.activemq.command.ActiveMQBlobMessage;
import org.apache.activemq.command.ActiveMQDestination;

/**
 * Sends and browses messages over OpenWire, for the tests of bridges. Each line of input is a verb, a broker's address
 * and a destination, and is answered with "done".
 *
 * <p>"fill" sends the numbers from a fourth word up to a fifth, and "plain" a number of messages without a body.
 * "kinds" sends a message of each kind that AMQP can carry, "damaged" those that Classic damages, and "hidden" one that
 * it does not deliver. "hold" leaves an exclusive consumer open. "browse" adds a description of each message to the
 * answer, with tabs between them.
 */
public final class ClassicCargo {
    private static final List<Object> VALUES = List.of(true, (byte) -1, (short) 2, 3, 4L, 5.5f, 6.5, "Köln");
    private static final byte[] BYTES = {1, -1, 0, 2};

    private ClassicCargo() {
    }

    /** Serves the standard input. */
    public static void main(String[] args) throws Exception {
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        try {
            for (String line = in.readLine(); line != null; line = in.readLine()) {
                System.out.println("done " + serve(line.split(" ")));
            }
        } catch (JMSException | RuntimeException e) {
            e.printStackTrace();
            System.exit(1);
        }
    }

    private static String serve(String[] words) throws JMSException {
        ActiveMQConnectionFactory factory = new ActiveMQConnectionFactory("tcp://" + words[1]);
        factory.setTrustedPackages(List.of("java.lang", "java.util"));
        Connection connection = factory.createConnection();
        connection.start();
        Session session = connection.createSession(true, Session.SESSION_TRANSACTED);
        if (words[0].equals("hold")) {
            session.createConsumer(session.createQueue(words[2] + "?consumer.exclusive=true&consumer.prefetchSize=0"));
            return "";
        }
        try (connection) {
            if (words[0].equals("browse")) {
                return browse(session, words[2]);
            }
            MessageProducer out = session.createProducer(
                ActiveMQDestination.createDestination(words[2], ActiveMQDestination.QUEUE_TYPE));
            switch (words[0]) {
                case "fill" -> fill(session, out, Long.parseLong(words[3]), Long.parseLong(words[4]));
                case "damaged" -> sendDamaged((ActiveMQSession) session, out);
                case "hidden" -> sendHidden(session, out);
                case "plain" -> {
                    for (int n = Integer.parseInt(words[3]); n > 0; n--) {
                        out.send(session.createMessage());
                    }
                }
                default -> {
                    sendKinds(session, out);
                    out.send(session.createObjectMessage(-1));
                    ((ActiveMQConnection) connection).setUseCompression(true);
                    sendKinds(session, out);
                }
            }
            session.commit();
            return "";
        }
    }

    private static void fill(Session session, MessageProducer out, long from, long to) throws JMSException {
        for (long n = from; n < to; n++) {
            BytesMessage m = session.createBytesMessage();
            m.writeLong(n);
            m.writeBytes(new byte[200]);
            out.send(m);
        }
    }

    private static void sendKinds(Session session, MessageProducer out) throws JMSException {
        BytesMessage bytes = session.createBytesMessage();
        MapMessage map = session.createMapMessage();
        StreamMessage stream = session.createStreamMessage();
        Message plain = session.createMessage();
        for (int i = 0; i < VALUES.size(); i++) {
            map.setObject("v" + i, VALUES.get(i));
            stream.writeObject(VALUES.get(i));
            plain.setObjectProperty("v" + i, VALUES.get(i));
        }
        bytes.writeBytes(BYTES);
        map.setBytes("v" + VALUES.size(), BYTES);
        stream.writeChar('c');
        plain.setJMSReplyTo(session.createQueue("replies"));
        plain.setJMSCorrelationID("order-7");
        plain.setJMSType("order");
        plain.setStringProperty("JMSXGroupID", "eu");
        bytes.setJMSReplyTo(session.createTopic("news"));
        bytes.setJMSCorrelationID("ID:host-1-2-1:1:1:1:1");
        for (int days : new int[] {3, 50}) {
            out.send(session.createTextMessage("Köln 🚚"), DeliveryMode.PERSISTENT, 4, Duration.ofDays(days).toMillis());
        }
        for (Message m : List.of(plain, bytes, map, stream, session.createTextMessage(),
                session.createObjectMessage(new ArrayList<>(List.of("a", 1))))) {
            out.send(m);
        }
    }

    private static void sendDamaged(ActiveMQSession session, MessageProducer out) throws JMSException {
        session.getConnection().setUseCompression(true);
        for (int mode : new int[] {DeliveryMode.PERSISTENT, DeliveryMode.NON_PERSISTENT}) {
            out.setDeliveryMode(mode);
            ActiveMQBlobMessage blob = new ActiveMQBlobMessage();
            blob.setRemoteBlobUrl("file:/blobs/1");
            out.send(blob);
            out.send(session.createObjectMessage(-1));
            Message invalid = session.createTextMessage("emoji");
            invalid.setStringProperty("v0", "🚚");
            out.send(invalid);
        }
    }

    private static void sendHidden(Session session, MessageProducer out) throws JMSException {
        StreamMessage stuck = session.createStreamMessage();
        for (int i = 0; i <= VALUES.size(); i++) {
            stuck.writeBytes(BYTES);
        }
        out.send(stuck);
    }

    private static String browse(Session session, String queue) throws JMSException {
        List<String> all = new ArrayList<>();
        Enumeration<?> messages = session.createBrowser(session.createQueue(queue)).getEnumeration();
        while (messages.hasMoreElements()) {
            Message m = (Message) messages.nextElement();
            double days = Math.max(0, m.getJMSExpiration() - m.getJMSTimestamp()) / 86_400_000.0;
            List<Object> parts = new ArrayList<>(Arrays.asList(m.getClass().getSimpleName(), m.getJMSMessageID(),
                m.getJMSTimestamp(), Math.round(days), m.getJMSReplyTo(), m.getJMSCorrelationID(), m.getJMSType(),
                m.getStringProperty("JMSXGroupID")));
            for (int i = 0; i <= VALUES.size(); i++) {
                parts.add(value(m, "v" + i));
            }
            parts.add(body(m));
            all.add(Arrays.deepToString(parts.toArray()).chars().mapToObj(
                c -> c < 128 ? Character.toString(c) : "&" + c).reduce("", String::concat));
        }
        return String.join("\t", all);
    }

    private static Object value(Message m, String name) throws JMSException {
        Object value = m.getObjectProperty(name);
        if (m instanceof MapMessage map) {
            value = map.getObject(name);
        } else if (m instanceof StreamMessage stream) {
            value = stream.readObject();
        }
        return value == null ? "" : new Object[] {value.getClass().getSimpleName(), value};
    }

    private static Object body(Message m) throws JMSException {
        if (m instanceof BytesMessage bytes) {
            byte[] body = new byte[(int) bytes.getBodyLength()];
            bytes.readBytes(body);
            return body;
        }
        if (m instanceof ActiveMQBlobMessage blob) {
            return blob.getRemoteBlobUrl();
        }
        if (m instanceof ObjectMessage object) {
            return object.getObject();
        }
        return m instanceof TextMessage text ? text.getText() : "";
    }
}
