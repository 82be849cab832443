package oncemq;

import jakarta.jms.*;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.UUID;

/**
 * Checks browsers, temporary queues and request-reply. Each connection starts at another node. The output and exit
 * status are those of {@link Check}.
 */
public final class Queues extends Stories {
    public static void main(String[] args) throws Exception {
        try (Connection c = open(new Flags("queues", args).urls)) {
            story("row 37: a temporary queue ends by hand, and with its connection", Queues::temporary);
            story("row 38: its connection alone receives from it", Queues::owner);
            story("row 39: who sends to a temporary queue hears of its end", Queues::ended);
            story("row 55: request and reply over a temporary queue", Queues::requestAndReply);
            story("row 55: a request that is answered in a transaction", Queues::answerInTransaction);
            story("row 72: a browser sees all, and takes nothing", Queues::browser);
            story("row 72: a browser with a selector", Queues::browserWithSelector);
            story("row 72: a browser beside a consumer", Queues::browserBesideConsumer);
            story("row 72: a browser in a transacted session", Queues::browserInTransaction);
        }
        end();
    }

    private static void temporary() throws Exception {
        Queue left;
        try (Connection c = connect(null)) {
            Session s = session(c);
            TemporaryQueue q = s.createTemporaryQueue();
            TemporaryQueue other = s.createTemporaryQueue();
            check(!q.getQueueName().equals(other.getQueueName()), "two of one name: " + q);
            send(s, q, "1", "2");
            MessageConsumer r = s.createConsumer(q);
            wants(r, "1", "2");
            refused(() -> deleted(q), "is consuming"); // the client refuses this by itself
            r.close();
            q.delete();
            refused(() -> s.createConsumer(publisher.createQueue(q.getQueueName())), "not-found");
            send(s, other, "lost with its queue");
            left = publisher.createQueue(other.getQueueName());
        }
        // A client does not wait until its connection's end is applied.
        long end = System.currentTimeMillis() + MILLIS;
        while (takes(left)) {
            check(System.currentTimeMillis() < end, "the queue outlives its connection");
        }
        refused(() -> publisher.createProducer(left), "not-found");
    }

    private static Object deleted(TemporaryQueue q) throws JMSException {
        q.delete();
        return "deleted";
    }

    private static boolean takes(Queue q) throws JMSException {
        try {
            send(publisher, q, "x");
            return true;
        } catch (JMSException e) {
            return false;
        }
    }

    private static void owner() throws Exception {
        try (Connection c = connect(null); Connection d = connect(null)) {
            TemporaryQueue q = session(c).createTemporaryQueue();
            Session s = session(d);
            refused(() -> s.createConsumer(s.createQueue(q.getQueueName())), "resource-locked");
            refused(() -> s.createBrowser(s.createQueue(q.getQueueName())).getEnumeration().hasMoreElements(), "resource-locked");
            send(s, s.createQueue(q.getQueueName()), "1");
            wants(session(c).createConsumer(q), "1"); // on another session than its own
        }
    }

    private static void ended() throws Exception {
        try (Connection c = connect(null); Connection d = connect(null)) {
            TemporaryQueue q = session(c).createTemporaryQueue();
            Session s = session(d);
            Queue address = s.createQueue(q.getQueueName());
            MessageProducer p = s.createProducer(address);
            MessageProducer relay = s.createProducer(null);
            p.send(s.createTextMessage("1"));
            relay.send(address, s.createTextMessage("2"));
            wants(session(c).createConsumer(q), "1", "2");
            c.close();
            long end = System.currentTimeMillis() + MILLIS;
            for (String heard = ""; !heard.contains("deleted"); ) { // resource-deleted, of the link
                check(System.currentTimeMillis() < end, "the producer heard " + heard);
                try {
                    p.send(s.createTextMessage("3"));
                } catch (JMSException e) {
                    heard = e + " " + e.getCause();
                }
            }
            refused(() -> s.createProducer(address), "not-found");
            refused(() -> sent(relay, address, s.createTextMessage("4")), "not-found");
            Queue other = queue();
            relay.send(other, s.createTextMessage("5")); // the producer still works
            wants(s.createConsumer(other), "5");
        }
    }

    private static Object sent(MessageProducer p, Destination d, Message m) throws JMSException {
        p.send(d, m);
        return "sent";
    }

    /** Replies to a request's JMSReplyTo, with its message ID as the correlation ID. */
    private static void answer(Session s, Message request) throws JMSException {
        Destination to = request.getJMSReplyTo();
        check(to instanceof TemporaryQueue, "reply to " + to);
        TextMessage reply = s.createTextMessage("re " + ((TextMessage) request).getText());
        reply.setJMSCorrelationID(request.getJMSMessageID());
        MessageProducer p = s.createProducer(null);
        p.send(to, reply);
        p.close();
    }

    private static void requestAndReply() throws Exception {
        Queue q = queue();
        try (Connection c = connect(null); Connection d = connect(null)) {
            Session server = session(d);
            server.createConsumer(q).setMessageListener(m -> {
                try {
                    answer(server, m);
                } catch (JMSException e) {
                    throw new AssertionError(e);
                }
            });
            Session s = session(c);
            TemporaryQueue replies = s.createTemporaryQueue();
            MessageConsumer r = s.createConsumer(replies);
            MessageProducer p = s.createProducer(q);
            for (String text : some(50)) {
                TextMessage m = s.createTextMessage(text);
                m.setJMSReplyTo(replies);
                p.send(m);
                TextMessage reply = (TextMessage) r.receive(MILLIS);
                check(reply != null && reply.getText().equals("re " + text), "the answer to " + text + " is " + reply);
                check(m.getJMSMessageID().equals(reply.getJMSCorrelationID()), "the answer is to " + reply.getJMSCorrelationID());
                check(replies.equals(reply.getJMSDestination()), "the answer came to " + reply.getJMSDestination());
            }
        }
    }

    private static void answerInTransaction() throws Exception {
        Queue q = queue();
        try (Connection c = connect(null); Connection d = connect(null)) {
            Session s = session(c);
            TemporaryQueue replies = s.createTemporaryQueue();
            TextMessage m = s.createTextMessage("q");
            m.setJMSReplyTo(replies);
            s.createProducer(q).send(m);
            Session tx = newTx(d);
            MessageConsumer requests = tx.createConsumer(q);
            answer(tx, requests.receive(MILLIS));
            tx.rollback();
            MessageConsumer r = s.createConsumer(replies);
            wants(r);
            Message again = requests.receive(MILLIS);
            check(again.getJMSRedelivered(), "the request comes again as a new one");
            answer(tx, again);
            tx.commit();
            wants(r, "re q");
            wants(requests);
        }
    }

    /** Returns the messages that a browser shows. */
    private static List<String> browse(Session s, Queue q, String selector) throws JMSException {
        List<String> texts = new ArrayList<>();
        try (QueueBrowser b = s.createBrowser(q, selector)) {
            for (Object m : Collections.list(b.getEnumeration())) {
                texts.add(((TextMessage) m).getText());
            }
        }
        return texts;
    }

    private static void shows(Session s, Queue q, String selector, String... want) throws JMSException {
        List<String> got = browse(s, q, selector);
        check(got.equals(List.of(want)), "it shows " + got);
    }

    private static void browser() throws Exception {
        Queue q = queue();
        try (Connection c = connect(null)) {
            Session s = session(c);
            shows(s, q, null);
            Session tx = newTx(c);
            send(tx, q, some(1500)); // more than the client has credit for at once
            tx.commit();
            shows(s, q, null, some(1500));
            try (QueueBrowser b = s.createBrowser(q)) { // abandoned halfway
                check(((TextMessage) b.getEnumeration().nextElement()).getText().equals("000"), "not the first");
            }
            wants(s.createConsumer(q), some(1500));
            shows(s, q, null);
        }
    }

    private static void browserWithSelector() throws Exception {
        Queue q = queue();
        try (Connection c = connect(null)) {
            Session s = session(c);
            send(s, q, "red 1", "blue 2", "red 3");
            shows(s, q, "kind = 'red'", "red 1", "red 3");
            shows(s, q, "kind = 'green'");
            refused(() -> browse(s, q, "kind = "), "kind = "); // the client refuses this by itself
            String id = "ID:" + UUID.randomUUID();
            shows(s, q, "JMSMessageID = '" + id + "'");
            wants(s.createConsumer(q), "red 1", "blue 2", "red 3");
        }
    }

    private static void browserBesideConsumer() throws Exception {
        Queue q = queue();
        try (Connection c = connect(null); Connection d = connect(null)) {
            Session s = session(c);
            send(s, q, "1", "2", "3");
            Session client = d.createSession(Session.CLIENT_ACKNOWLEDGE);
            MessageConsumer r = client.createConsumer(q);
            Message first = r.receive(MILLIS);
            shows(s, q, null, "1", "2", "3"); // until it is acknowledged
            first.acknowledge();
            long end = System.currentTimeMillis() + MILLIS;
            while (browse(s, q, null).size() > 2) { // an acknowledgement has no answer
                check(System.currentTimeMillis() < end, "1 stays");
            }
            wants(r, "2", "3");
        }
    }

    private static void browserInTransaction() throws Exception {
        Queue q = queue();
        try (Connection c = connect(null)) {
            Session tx = newTx(c);
            send(tx, q, "1");
            shows(tx, q, null); // not committed
            tx.commit();
            shows(tx, q, null, "1");
            tx.rollback();
            shows(tx, q, null, "1");
            wants(tx.createConsumer(q), "1");
            tx.commit();
            shows(tx, q, null);
        }
    }
}
