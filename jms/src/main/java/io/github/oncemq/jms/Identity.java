package io.github.oncemq.jms;

import jakarta.jms.JMSException;
import jakarta.jms.Message;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.security.MessageDigest;
import java.security.NoSuchAlgorithmException;
import java.util.function.Supplier;
import java.util.regex.Pattern;

/** What an inbox knows about a received message. A text that is unknown is empty. */
final class Identity {
    static final String DUPLICATE_ID = "_AMQ_DUPL_ID";
    /** The broker gives ActiveMQ's client such an ID for a message that has none. It differs at each delivery. */
    private static final Pattern DELIVERY_ID = Pattern.compile("ID:oncemq-[0-9a-f]+(:\\d+){3}");

    String id = "";
    String address = ""; // where it was sent
    String first = ""; // the queue or subscription that stored it first
    String here = ""; // the one that it was received from
    long position; // its number in the first
    boolean subscribed; // it was received from a subscription
    boolean expired; // in another queue, such as a retry queue
    boolean replayed;
    Supplier<String> body = () -> ""; // its hash
    String notes = ""; // from a worker in another language that has sent it on

    static Identity of(Message message) throws JMSException {
        // Unlike instanceof, this lets a program with another client leave Qpid out.
        if (message.getClass().getName().startsWith("org.apache.qpid.jms.")) {
            return Arrival.identify(message);
        }
        String messageId = either(message.getJMSMessageID());
        if (DELIVERY_ID.matcher(messageId).matches()) {
            messageId = "";
        }
        Identity identity = new Identity();
        identity.id = either(message.getObjectProperty(DUPLICATE_ID), messageId);
        return identity;
    }

    boolean hasPlace() {
        return !here.isEmpty();
    }

    /** Reports whether the message was sent to the queue that it was received from. */
    boolean isDirect() {
        return !subscribed && first.equals(here) && (address.isEmpty() || address.equals(here));
    }

    /** Returns the first value that is a string and not empty, or else "". */
    static String either(Object... values) {
        for (Object value : values) {
            if (value instanceof String && !value.equals("")) {
                return (String) value;
            }
        }
        return "";
    }

    /** Returns the first hexadecimal digits of the SHA-256. */
    static String hash(String text, int digits) {
        return hash(text.getBytes(StandardCharsets.UTF_8), digits);
    }

    static String hash(byte[] bytes, int digits) {
        try {
            return hex(ByteBuffer.wrap(MessageDigest.getInstance("SHA-256").digest(bytes))).substring(0, digits);
        } catch (NoSuchAlgorithmException e) {
            throw new IllegalStateException("every Java platform has SHA-256", e);
        }
    }

    static String hex(ByteBuffer bytes) {
        StringBuilder text = new StringBuilder();
        while (bytes.hasRemaining()) {
            byte next = bytes.get();
            text.append(Character.forDigit(next >> 4 & 15, 16));
            text.append(Character.forDigit(next & 15, 16));
        }
        return text.toString();
    }
}
