package io.github.oncemq.jms;

import jakarta.jms.JMSException;
import java.util.Collections;
import java.util.Enumeration;
import java.util.List;
import org.apache.qpid.jms.message.JmsBytesMessage;
import org.apache.qpid.jms.message.JmsMapMessage;
import org.apache.qpid.jms.message.JmsMessage;
import org.apache.qpid.jms.message.JmsObjectMessage;
import org.apache.qpid.jms.message.JmsStreamMessage;
import org.apache.qpid.jms.message.JmsTextMessage;
import org.apache.qpid.jms.message.facade.JmsBytesMessageFacade;
import org.apache.qpid.jms.message.facade.JmsMapMessageFacade;
import org.apache.qpid.jms.message.facade.JmsMessageFacade;
import org.apache.qpid.jms.message.facade.JmsStreamMessageFacade;
import org.apache.qpid.jms.message.facade.JmsTextMessageFacade;

/**
 * Leaves a duplicate ID that an outbox has invented out of a received message's property names. Frameworks copy all
 * listed properties to each part of a message, and the broker would skip every part but the first. The property can
 * still be read by its name, and is sent on with the message itself.
 *
 * <p>Each kind of message has a subclass, because applications cast both messages and facades to Qpid's classes.
 */
final class InventedId {
    /** The message annotation that repeats an invented ID. It says nothing about an ID that has replaced that one. */
    static final String MARK = "x-opt-oncemq-invented-id";

    private InventedId() {}

    /** Returns the message to deliver in place of one that has arrived. It returns null for null. */
    static JmsMessage unlist(JmsMessage message) {
        if (message == null || message.getFacade().getTracingAnnotation(MARK) == null) {
            return message;
        }
        if (message instanceof JmsTextMessage) {
            return new TextView(message);
        }
        if (message instanceof JmsBytesMessage) {
            return new BytesView(message);
        }
        if (message instanceof JmsMapMessage) {
            return new MapView(message);
        }
        if (message instanceof JmsObjectMessage) {
            return new ObjectView(message);
        }
        if (message instanceof JmsStreamMessage) {
            return new StreamView(message);
        }
        return new EmptyView(message);
    }

    private static Enumeration<?> listed(JmsMessage message, Enumeration<?> all) throws JMSException {
        List<?> names = Collections.list(all);
        JmsMessageFacade facade = message.getFacade();
        String id = String.valueOf(facade.getProperty(Identity.DUPLICATE_ID));
        Object mark = facade.getTracingAnnotation(MARK);
        // A replay as new work, and a client that sends the message on, may have added a suffix.
        if (id.equals(mark) || id.startsWith(mark + "#replay-") || id.startsWith(mark + "#from-")) {
            names.remove(Identity.DUPLICATE_ID);
        }
        return Collections.enumeration(names);
    }

    private static final class TextView extends JmsTextMessage {
        TextView(JmsMessage from) {
            super((JmsTextMessageFacade) from.getFacade());
            copy(from);
        }

        @Override
        public JmsTextMessage copy() throws JMSException {
            return new TextView(super.copy());
        }

        @Override
        public Enumeration<?> getPropertyNames() throws JMSException {
            return listed(this, super.getPropertyNames());
        }
    }

    private static final class BytesView extends JmsBytesMessage {
        BytesView(JmsMessage from) {
            super((JmsBytesMessageFacade) from.getFacade());
            copy(from);
        }

        @Override
        public JmsBytesMessage copy() throws JMSException {
            return new BytesView(super.copy());
        }

        @Override
        public Enumeration<?> getPropertyNames() throws JMSException {
            return listed(this, super.getPropertyNames());
        }
    }

    private static final class MapView extends JmsMapMessage {
        MapView(JmsMessage from) {
            super((JmsMapMessageFacade) from.getFacade());
            copy(from);
        }

        @Override
        public JmsMapMessage copy() throws JMSException {
            return new MapView(super.copy());
        }

        @Override
        public Enumeration<?> getPropertyNames() throws JMSException {
            return listed(this, super.getPropertyNames());
        }
    }

    private static final class ObjectView extends TrustedClasses.Guarded {
        ObjectView(JmsMessage from) {
            super(from);
        }

        @Override
        public JmsObjectMessage copy() throws JMSException {
            return new ObjectView(super.copy());
        }

        @Override
        public Enumeration<?> getPropertyNames() throws JMSException {
            return listed(this, super.getPropertyNames());
        }
    }

    private static final class StreamView extends JmsStreamMessage {
        StreamView(JmsMessage from) {
            super((JmsStreamMessageFacade) from.getFacade());
            copy(from);
        }

        @Override
        public JmsStreamMessage copy() throws JMSException {
            return new StreamView(super.copy());
        }

        @Override
        public Enumeration<?> getPropertyNames() throws JMSException {
            return listed(this, super.getPropertyNames());
        }
    }

    private static final class EmptyView extends JmsMessage {
        EmptyView(JmsMessage from) {
            super(from.getFacade());
            copy(from);
        }

        @Override
        public JmsMessage copy() throws JMSException {
            return new EmptyView(super.copy());
        }

        @Override
        public Enumeration<?> getPropertyNames() throws JMSException {
            return listed(this, super.getPropertyNames());
        }
    }
}
