import jakarta.jms.BytesMessage;
import jakarta.jms.Connection;
import jakarta.jms.JMSException;
import jakarta.jms.MapMessage;
import jakarta.jms.Message;
import jakarta.jms.MessageConsumer;
import jakarta.jms.Queue;
import jakarta.jms.Session;
import java.util.Collections;
import java.util.Enumeration;
import java.util.TreeMap;

/**
 * Prints the messages that wait in the queue "odd", which AMQP clients have filled with values that Open MQ's client
 * cannot send. Then it sends itself the oddest message that it can. The arguments are the node and the count.
 */
public final class OddMessages {
    private static final long PATIENCE_MILLIS = 60_000;
    private static final int LONG = 70_000;

    private OddMessages() {
    }

    /** Runs the program. */
    public static void main(String[] args) throws JMSException {
        Connection connection = Clients.factory(args[0]).createConnection();
        try {
            Session session = connection.createSession(false, Session.AUTO_ACKNOWLEDGE);
            Queue queue = session.createQueue("odd");
            MessageConsumer consumer = session.createConsumer(queue);
            connection.start();
            for (int i = Integer.parseInt(args[1]); i > 0; i--) {
                Message m = consumer.receive(PATIENCE_MILLIS);
                Queue replyTo = (Queue) m.getJMSReplyTo();
                System.out.println(m.getJMSMessageID() + " " + (replyTo == null ? null : replyTo.getQueueName())
                    + " " + describe(m));
            }
            MapMessage sent = session.createMapMessage();
            sent.setString("long", "\ud83d".repeat(LONG));
            sent.setChar("half", '\ude00');
            sent.setStringProperty("halves", "\ude00\0\ud83d");
            sent.setJMSCorrelationID("\0\ud83d\ude00");
            session.createProducer(queue).send(sent);
            Message back = consumer.receive(PATIENCE_MILLIS);
            System.out.println("same id: " + sent.getJMSMessageID().equals(back.getJMSMessageID()) + " "
                + show(back.getJMSCorrelationID()) + " " + describe(back));
            Queue alias = session.createQueue("$$back$2Fto");
            sent.setJMSReplyTo(alias);
            session.createProducer(alias).send(sent);
            System.out.println(sent.getJMSMessageID());
        } finally {
            connection.close();
        }
    }

    private static String describe(Message m) throws JMSException {
        TreeMap<String, String> properties = new TreeMap<>();
        for (Object name : Collections.list((Enumeration<?>) m.getPropertyNames())) {
            if (!name.toString().startsWith("JMS")) {
                properties.put(name.toString(), show(m.getObjectProperty(name.toString())));
            }
        }
        TreeMap<String, String> body = new TreeMap<>();
        if (m instanceof MapMessage map) {
            for (Object name : Collections.list((Enumeration<?>) map.getMapNames())) {
                body.put(name.toString(), show(map.getObject(name.toString())));
            }
        } else if (m instanceof BytesMessage bytes) {
            body.put("bytes", show(bytes.getBodyLength()));
        }
        return properties + " " + body;
    }

    /** Returns the value's class and text in ASCII. A long text is reduced to its length and its last character. */
    private static String show(Object value) {
        if (value == null) {
            return "null";
        }
        String text = value.toString();
        if (text.length() >= LONG) {
            text = text.length() + "*" + text.substring(text.length() - 1);
        }
        StringBuilder shown = new StringBuilder(value.getClass().getSimpleName()).append(':');
        text.chars().forEach(c -> shown.append(c > ' ' && c <= '~' ? String.valueOf((char) c) : "<%x>".formatted(c)));
        return shown.toString();
    }
}
