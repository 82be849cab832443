package oncemq;

import jakarta.jms.*;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;

/**
 * A shop that uses many JMS features. Orders go to a topic in transactions. Accountants share a durable subscription
 * with a selector, and turn each order into a bill in one transaction. Reminders are delayed, a queue is browsed, and
 * a bank replies to a temporary queue. Whatever happens to the nodes, the only errors allowed are rollbacks.
 *
 * <p>For each number on the standard input, it waits until every worker has made that many more steps, and prints
 * "went on". When the input ends, it checks its totals and prints "N orders, …". The exit status is 1 on an error.
 */
public final class Shop extends Stories {
    private static final int SHELF = 20;
    private static final long DELAY_MILLIS = 300;

    interface Work {
        /** Makes one step, and returns false if there was nothing to do. */
        boolean once() throws Exception;
    }

    /** A worker that repeats one step. */
    private static final class Worker extends Thread {
        final AtomicLong done = new AtomicLong();
        private final Work work;
        private volatile boolean stopped;

        Worker(String name, Work work) {
            super(name);
            this.work = work;
            workers.add(this);
        }

        @Override
        public void run() {
            while (!stopped) {
                try {
                    if (work.once()) {
                        done.incrementAndGet();
                    }
                } catch (TransactionRolledBackException e) {
                    rolledBack.incrementAndGet();
                } catch (Exception | AssertionError e) {
                    e.printStackTrace(System.out);
                    fail(getName() + ": " + e);
                }
            }
        }

        void end() throws InterruptedException {
            stopped = true;
            join();
        }
    }

    private static final List<Worker> workers = new ArrayList<>();
    private static final AtomicLong rolledBack = new AtomicLong();
    private static final Set<String> billed = ConcurrentHashMap.newKeySet();
    private static final Set<String> reminded = ConcurrentHashMap.newKeySet();

    public static void main(String[] args) throws Exception {
        open(new Flags("shop", args).urls);
        Connection front = connect(null);
        Connection office = connect(null);
        Connection back = connect(null);
        for (Connection c : List.of(office, back)) { // a subscription gets only later orders
            accountant(c);
        }
        Worker orders = orders(front);
        Worker reminders = reminders(front);
        reminded(office);
        Worker shelf = browser(back);
        bank(back);
        Worker clerk = clerk(front);
        workers.forEach(Thread::start);

        BufferedReader in = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line; (line = in.readLine()) != null; ) {
            goOn(Long.parseLong(line));
            System.out.println("went on");
        }
        orders.end();
        reminders.end();
        clerk.end();
        until("each order of the EU has its bill", () -> billed.size() == (orders.done.get() + 1) / 2);
        until("each reminder has come", () -> reminded.size() == reminders.done.get());
        for (Worker w : workers) {
            w.end();
        }
        bills(orders.done.get());
        System.out.printf("%d orders, %d reminders, %d shelves, %d questions, %d rolled back%n", orders.done.get(), reminders.done.get(),
                shelf.done.get(), clerk.done.get(), rolledBack.get());
        for (Connection c : List.of(front, office, back)) {
            c.close();
        }
        System.exit(0);
    }

    private static void fail(String what) {
        System.out.println("FAIL " + what);
        Runtime.getRuntime().halt(1);
    }

    interface Condition {
        boolean holds();
    }

    private static void until(String what, Condition c) throws InterruptedException {
        for (long end = System.nanoTime() + TimeUnit.MILLISECONDS.toNanos(2 * MILLIS); !c.holds(); Thread.sleep(5)) {
            if (System.nanoTime() > end) {
                fail("waited in vain until " + what);
            }
        }
    }

    private static void goOn(long times) throws InterruptedException {
        for (Worker w : workers) {
            long want = w.done.get() + times;
            until(w.getName() + " goes on", () -> w.done.get() >= want);
        }
    }

    /** Every second order is for the EU. */
    private static Worker orders(Connection c) throws JMSException {
        Session tx = newTx(c);
        MessageProducer p = tx.createProducer(tx.createTopic("orders"));
        AtomicLong next = new AtomicLong();
        return new Worker("orders", () -> {
            long number = next.get();
            TextMessage m = tx.createTextMessage(Long.toString(number));
            m.setStringProperty("region", number % 2 == 0 ? "EU" : "US");
            p.send(m);
            tx.commit();
            next.incrementAndGet();
            return true;
        });
    }

    /**
     * Names its transactions, with their number of operations. After a failover Qpid JMS still delivers its prefetch
     * but drops the acknowledgement, so without that number the bill alone would be committed.
     */
    private static void accountant(Connection c) throws JMSException {
        Session tx = newTx(c);
        Outcomes names = new Outcomes(c, MILLIS);
        MessageProducer namer = tx.createProducer(tx.createQueue("$oncemq.tx"));
        MessageConsumer r = tx.createSharedDurableConsumer(tx.createTopic("orders"), "accountants", "region = 'EU'");
        MessageProducer bills = tx.createProducer(tx.createQueue("bills"));
        new Worker("accountant", () -> {
            TextMessage order = (TextMessage) r.receive(100);
            if (order == null) {
                return false;
            }
            bills.send(tx.createTextMessage(order.getText()));
            Outcomes.name(tx, namer, names.next(), 2);
            tx.commit();
            check(billed.add(order.getText()), "order " + order.getText() + " has two bills");
            return true;
        });
    }

    private static Worker reminders(Connection c) throws JMSException {
        Session s = session(c);
        MessageProducer p = s.createProducer(s.createQueue("reminders"));
        p.setDeliveryDelay(DELAY_MILLIS);
        AtomicLong next = new AtomicLong();
        return new Worker("reminders", () -> {
            p.send(s.createTextMessage(Long.toString(next.getAndIncrement())));
            return true;
        });
    }

    private static void reminded(Connection c) throws JMSException {
        MessageConsumer r = session(c).createConsumer(publisher.createQueue("reminders"));
        new Worker("reminded", () -> {
            TextMessage m = (TextMessage) r.receive(100);
            if (m == null) {
                return false;
            }
            long early = m.getJMSDeliveryTime() - System.currentTimeMillis();
            check(m.getJMSDeliveryTime() >= m.getJMSTimestamp() + DELAY_MILLIS && early <= 0, "a reminder comes " + early + " ms early");
            check(reminded.add(m.getText()) || m.getJMSRedelivered(), "reminder " + m.getText() + " comes again as a new one");
            return true;
        });
    }

    /** A browser restarts after a failover, so it may show messages twice, but it never misses one. */
    private static Worker browser(Connection c) throws JMSException {
        Session s = session(c);
        Queue shelf = s.createQueue("shelf");
        send(s, shelf, some(SHELF));
        return new Worker("browser", () -> {
            List<String> seen = new ArrayList<>();
            try (QueueBrowser b = s.createBrowser(shelf)) {
                for (Object m : Collections.list(b.getEnumeration())) {
                    seen.add(((TextMessage) m).getText());
                }
            }
            check(seen.size() >= SHELF && seen.subList(seen.size() - SHELF, seen.size()).equals(numbers(SHELF)), "the shelf has " + seen);
            return true;
        });
    }

    /** Replies to a request in a transaction. */
    private static void bank(Connection c) throws JMSException {
        Session tx = newTx(c);
        MessageConsumer r = tx.createConsumer(tx.createQueue("bank"));
        MessageProducer p = tx.createProducer(null);
        new Worker("bank", () -> {
            TextMessage question = (TextMessage) r.receive(100);
            if (question == null) {
                return false;
            }
            TextMessage answer = tx.createTextMessage("yes " + question.getText());
            answer.setJMSCorrelationID(question.getJMSMessageID());
            p.send(question.getJMSReplyTo(), answer);
            tx.commit();
            return true;
        });
    }

    /** Repeats an unanswered request, because a failover deletes the temporary queue with its replies. */
    private static Worker clerk(Connection c) throws JMSException {
        Session s = session(c);
        TemporaryQueue answers = s.createTemporaryQueue();
        MessageConsumer r = s.createConsumer(answers);
        MessageProducer p = s.createProducer(s.createQueue("bank"));
        p.setTimeToLive(2000);
        return new Worker("clerk", () -> {
            TextMessage question = s.createTextMessage("credit?");
            question.setJMSReplyTo(answers);
            p.send(question);
            for (Message m; (m = r.receive(1000)) != null; ) {
                if (question.getJMSMessageID().equals(m.getJMSCorrelationID())) {
                    return true;
                }
            }
            return false;
        });
    }

    /** One bill for each order of the EU. */
    private static void bills(long orders) throws JMSException {
        List<String> got = new ArrayList<>();
        MessageConsumer r = publisher.createConsumer(publisher.createQueue("bills"));
        for (TextMessage m; (m = (TextMessage) r.receive(got.size() < billed.size() ? MILLIS : 1)) != null; ) {
            got.add(m.getText());
        }
        List<String> want = new ArrayList<>();
        for (long i = 0; i < orders; i += 2) {
            want.add(Long.toString(i));
        }
        Collections.sort(want);
        Collections.sort(got);
        if (!got.equals(want)) {
            fail("the bills are " + got + " for " + want);
        }
    }
}
