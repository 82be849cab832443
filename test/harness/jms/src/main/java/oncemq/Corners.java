package oncemq;

import jakarta.jms.*;
import java.util.Collections;

/**
 * Checks what Jakarta Messaging 3.1 requires when two features are combined; the numbers are its sections. Each
 * connection starts at another node. The output and exit status are those of {@link Check}.
 */
public final class Corners extends Stories {
    public static void main(String[] args) throws Exception {
        try (Connection c = open(new Flags("corners", args).urls)) {
            story("3.5.11: each recover and each rollback counts a delivery", Corners::counted);
            story("3.8.1.1: selectors see header fields", Corners::headers);
            story("6.2.15: a closed session gives back what it has not acknowledged", Corners::closedSession);
            story("7.8: what expires in a durable subscription doesn't come", Corners::expired);
            story("7.9: a delayed message is neither browsed nor received, and others pass it", Corners::delayed);
            story("8.3.2: a shared subscription in use takes no other topic", Corners::otherTopic);
            story("8.3.3: no-local holds for later connections of the client id", Corners::noLocalLater);
            story("8.3.4: a shared and an unshared durable subscription have no name in common", Corners::sharedAndNot);
            story("8.3.4: a durable and a volatile shared one may", Corners::durableAndNot);
            story("8.8: what a closed consumer has received is acknowledged, committed or rolled back", Corners::closedConsumer);
        }
        end();
    }

    private static void counted() throws Exception {
        for (int mode : new int[] {Session.CLIENT_ACKNOWLEDGE, Session.SESSION_TRANSACTED}) {
            for (Destination d : new Destination[] {queue(), topic()}) {
                try (Connection c = connect(null)) {
                    Session s = c.createSession(mode);
                    MessageConsumer r = s.createConsumer(d);
                    send(publisher, d, "1", "2");
                    for (int count = 1; count <= 3; count++) {
                        wants(r, count, "1", "2");
                        if (s.getTransacted()) {
                            s.rollback();
                        } else {
                            s.recover();
                        }
                    }
                }
            }
        }
    }

    private static void headers() throws Exception {
        Queue q = queue();
        send(publisher, q, "other");
        TextMessage m = publisher.createTextMessage("it");
        m.setJMSType("order");
        m.setJMSCorrelationID("mine");
        publisher.createProducer(q).send(m, DeliveryMode.NON_PERSISTENT, 2, 0);
        for (String selector : new String[] {
            "JMSType = 'order'", "JMSCorrelationID = 'mine'", "JMSMessageID = '" + m.getJMSMessageID() + "'", "JMSPriority = 2",
            "JMSDeliveryMode = 'NON_PERSISTENT'", "JMSTimestamp = " + m.getJMSTimestamp() + " AND JMSType IS NOT NULL",
        }) {
            check(browsed(q, selector) == 1, selector + " doesn't fit one message");
        }
    }

    private static int browsed(Queue q, String selector) throws JMSException {
        try (QueueBrowser b = publisher.createBrowser(q, selector)) {
            return Collections.list((java.util.Enumeration<?>) b.getEnumeration()).size();
        }
    }

    private static void closedSession() throws Exception {
        for (int mode : new int[] {Session.CLIENT_ACKNOWLEDGE, Session.SESSION_TRANSACTED}) {
            try (Connection c = connect(newName())) {
                Topic t = topic();
                Queue q = queue();
                for (int count = 1; count <= 2; count++) {
                    try (Session s = c.createSession(mode)) {
                        MessageConsumer subscriber = s.createDurableConsumer(t, "s");
                        if (count == 1) {
                            publish(t, "1");
                            send(publisher, q, "2");
                        }
                        wants(subscriber, count, "1");
                        wants(s.createConsumer(q), count, "2");
                    }
                }
                session(c).unsubscribe("s");
            }
        }
    }

    private static void expired() throws Exception {
        try (Connection c = connect(newName())) {
            Topic t = topic();
            Session s = session(c);
            s.createDurableConsumer(t, "s").close();
            MessageProducer p = publisher.createProducer(t);
            p.send(publisher.createTextMessage("short"), DeliveryMode.PERSISTENT, 4, 1);
            p.setDeliveryDelay(20);
            MessageConsumer clock = s.createConsumer(t);
            p.send(publisher.createTextMessage("later"));
            wants(clock, "later");
            wants(s.createDurableConsumer(t, "s"), "later");
        }
    }

    private static void delayed() throws Exception {
        try (Connection c = connect(null)) {
            Queue q = queue();
            Session tx = newTx(c);
            MessageProducer p = tx.createProducer(q);
            p.setDeliveryDelay(3_600_000);
            p.send(tx.createTextMessage("in an hour"), DeliveryMode.NON_PERSISTENT, 9, 0);
            send(tx, q, "now");
            tx.commit();
            check(browsed(q, null) == 1, "a browser doesn't see one message");
            wants(session(c).createConsumer(q), "now");
        }
    }

    private static void otherTopic() throws Exception {
        try (Connection c = connect(null); Connection d = connect(null)) {
            Topic t = topic();
            String name = newName();
            MessageConsumer first = session(c).createSharedConsumer(t, name);
            refused(() -> session(d).createSharedConsumer(topic(), name), "resource-locked");
            publish(t, "1");
            wants(first, "1");
        }
    }

    private static void noLocalLater() throws Exception {
        String id = newName();
        Topic t = topic();
        try (Connection c = connect(id)) {
            session(c).createDurableConsumer(t, "s", null, true).close();
        }
        try (Connection c = connect(id)) {
            send(session(c), t, "own");
            publish(t, "another's");
            wants(session(c).createDurableConsumer(t, "s", null, true), "another's");
        }
    }

    private static void sharedAndNot() throws Exception {
        try (Connection c = connect(newName())) {
            Topic t = topic();
            Session s = session(c);
            s.createDurableConsumer(t, "own").close();
            s.createSharedDurableConsumer(t, "shared").close();
            publish(t, "1");
            refused(() -> s.createSharedDurableConsumer(t, "own"), "not-allowed");
            refused(() -> s.createDurableConsumer(t, "shared"), "not-allowed");
            wants(s.createDurableConsumer(t, "own"), "1");
            wants(s.createSharedDurableConsumer(t, "shared"), "1");
        }
    }

    private static void durableAndNot() throws Exception {
        try (Connection c = connect(newName())) {
            Topic t = topic();
            MessageConsumer durable = session(c).createSharedDurableConsumer(t, "s");
            MessageConsumer other = session(c).createSharedConsumer(t, "s");
            publish(t, "1");
            wants(durable, "1");
            wants(other, "1");
        }
    }

    private static void closedConsumer() throws Exception {
        Queue q = queue();
        send(publisher, q, "acknowledged", "committed", "rolled back");
        try (Connection c = connect(null)) {
            one(c.createSession(Session.CLIENT_ACKNOWLEDGE), q).acknowledge();
            Session tx = newTx(c);
            one(tx, q);
            tx.commit();
            one(tx, q);
            tx.rollback();
            wants(session(c).createConsumer(q), 2, "rolled back");
        }
    }

    /** Returns a message whose consumer is closed. */
    private static Message one(Session s, Queue q) throws JMSException {
        try (MessageConsumer r = s.createConsumer(q)) {
            return r.receive(MILLIS);
        }
    }
}
