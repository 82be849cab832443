package oncemq;

import jakarta.jms.CompletionListener;
import jakarta.jms.Connection;
import jakarta.jms.ConnectionFactory;
import jakarta.jms.Destination;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.MessageConsumer;
import jakarta.jms.MessageProducer;
import jakarta.jms.Session;
import jakarta.jms.TextMessage;
import jakarta.jms.Topic;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Objects;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.FutureTask;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicLong;
import java.util.stream.Collectors;
import java.util.stream.IntStream;
import oncemq.Compare.Op;

/**
 * Runs one of the shapes of test/bench/compare/shapes.go through Artemis's client. The command is SHAPE URL QUEUE
 * SESSIONS MILLIS CONSUMERS KEYS COPIES. A run throws if a message is missing or comes twice.
 */
final class Shapes {
    private static final int WORKER_PREFETCH = 100, CONSUMER_CONNECTIONS = 50, ARRIVAL_MILLIS = 60_000;

    private final Compare meter;
    private final String shape, url, queue;
    private final int sessions, consumers, keys, copies;
    private final ConnectionFactory plain;
    private final List<Connection> connections = new CopyOnWriteArrayList<>();
    private final AtomicLong sent = new AtomicLong(), received = new AtomicLong();
    /** Has a permit for each message that may be sent before another is received. */
    private final Semaphore places;
    /** Has each sender's permits for unconfirmed sends. */
    private final List<Semaphore> windows = new CopyOnWriteArrayList<>();
    private volatile Exception failed;

    Shapes(Compare meter, String[] words) throws JMSException {
        this.meter = meter;
        shape = words[0];
        url = words[1];
        queue = words[2];
        sessions = Integer.parseInt(words[3]);
        consumers = Integer.parseInt(words[5]);
        keys = Integer.parseInt(words[6]);
        copies = Integer.parseInt(words[7]);
        plain = Compare.factory(url);
        places = new Semaphore(sessions * Compare.WINDOW);
    }

    String run() throws Exception {
        String result = shape.equals("workers") ? shareConnection() : flow();
        inParallel(connections.size(), i -> connections.get(i).close());
        if (received.get() != sent.get() * copies) {
            throw new JMSException(sent + " messages were sent " + copies + " times, and " + received + " received");
        }
        return result;
    }

    private Connection connect(ConnectionFactory factory) throws JMSException {
        Connection c = factory.createConnection();
        connections.add(c);
        c.start();
        return c;
    }

    private String shareConnection() throws Exception {
        int length = (sessions + 1) * WORKER_PREFETCH;
        Op fill = Compare.sends(connect(plain).createSession(Session.SESSION_TRANSACTED), queue, WORKER_PREFETCH);
        for (int i = 0; i < length; i += WORKER_PREFETCH) {
            fill.run();
        }
        int windowBytes = WORKER_PREFETCH * Compare.BODY.length;
        Connection shared = connect(Compare.factory(url + "?consumerWindowSize=" + windowBytes));
        List<Op> workers = new ArrayList<>();
        for (int i = 0; i < sessions; i++) {
            Session s = shared.createSession(Session.SESSION_TRANSACTED);
            MessageConsumer from = s.createConsumer(s.createQueue(queue));
            Op sendAndCommit = Compare.sends(s, queue, 1);
            workers.add(() -> {
                next(from);
                sendAndCommit.run();
            });
        }
        String result = meter.measure(workers, Long.MAX_VALUE);
        shared.close();
        expectLength(length);
        return result;
    }

    private void expectLength(int length) throws Exception {
        Session s = connect(plain).createSession();
        MessageConsumer from = s.createConsumer(s.createQueue(queue));
        for (int i = 0; i < length; i++) {
            next(from);
        }
        s.createProducer(s.createQueue(queue)).send(s.createTextMessage("last"));
        if (!(next(from) instanceof TextMessage)) {
            throw new JMSException("the queue has grown beyond " + length);
        }
    }

    private static Message next(MessageConsumer from) throws JMSException {
        return Objects.requireNonNull(from.receive(ARRIVAL_MILLIS), "a message is missing");
    }

    private String flow() throws Exception {
        int count = Math.min(consumers, CONSUMER_CONNECTIONS);
        inParallel(count, first -> {
            Connection c = connect(plain);
            for (int i = first; i < consumers; i += count) {
                consumer(c.createSession(), i).setMessageListener(m -> {
                    if (received.incrementAndGet() % copies == 0) {
                        places.release();
                    }
                });
            }
        });
        // Without a confirmation window, the client's asynchronous sends block.
        ConnectionFactory pipelining = Compare.factory(url + "?confirmationWindowSize=1048576");
        Op[] senders = new Op[sessions];
        inParallel(sessions, i -> {
            Op send = shape.equals("connect") ? connectingSender() : sender(connect(pipelining).createSession(), i);
            senders[i] = () -> {
                await(places, 1);
                sent.incrementAndGet();
                send.run();
            };
            // One message with each key, because a first message can be slow.
            for (int left = keysOf(i, sessions).length; left > 0; left--) {
                senders[i].run();
            }
        });
        awaitArrivals();
        String result = meter.measure(List.of(senders), Long.MAX_VALUE);
        awaitArrivals();
        return result;
    }

    /** Waits until every send is confirmed and received. */
    private void awaitArrivals() throws Exception {
        for (Semaphore window : windows) {
            await(window, Compare.WINDOW);
            window.release(Compare.WINDOW);
        }
        await(places, sessions * Compare.WINDOW);
        places.release(sessions * Compare.WINDOW);
    }

    private void await(Semaphore permits, int count) throws Exception {
        if (!permits.tryAcquire(count, ARRIVAL_MILLIS, TimeUnit.MILLISECONDS)) {
            throw new TimeoutException(shape + ": a message or its confirmation is missing");
        }
        if (failed != null) {
            throw failed;
        }
    }

    private Destination destination(Session s, int key) throws JMSException {
        if (shape.equals("topic")) {
            return s.createTopic(shape);
        }
        return s.createQueue(shape.equals("queues") ? shape + key : shape);
    }

    private int[] keysOf(int i, int n) {
        return IntStream.iterate(i, key -> key < keys, key -> key + n).toArray();
    }

    private MessageConsumer consumer(Session s, int i) throws JMSException {
        Destination from = destination(s, i);
        return switch (shape) {
            case "topic" -> s.createSharedDurableConsumer((Topic) from, shape + i);
            case "selectors" -> s.createConsumer(from, Arrays.stream(keysOf(i, consumers))
                .mapToObj(key -> "'" + key + "'").collect(Collectors.joining(", ", "region IN (", ")")));
            default -> s.createConsumer(from);
        };
    }

    private Op sender(Session s, int i) throws JMSException {
        int[] own = keysOf(i, sessions);
        MessageProducer[] producers = new MessageProducer[shape.equals("queues") ? own.length : 1];
        for (int at = 0; at < producers.length; at++) {
            producers[at] = s.createProducer(destination(s, own[at]));
        }
        Semaphore window = new Semaphore(Compare.WINDOW);
        windows.add(window);
        CompletionListener answered = new CompletionListener() {
            @Override
            public void onCompletion(Message m) {
                window.release();
            }

            @Override
            public void onException(Message m, Exception e) {
                failed = e;
                window.release();
            }
        };
        AtomicInteger turns = new AtomicInteger();
        return () -> {
            int at = turns.incrementAndGet() % own.length;
            Message m = Compare.message(s);
            if (shape.equals("groups")) {
                m.setStringProperty("JMSXGroupID", String.valueOf(own[at]));
            }
            if (shape.equals("selectors")) {
                m.setStringProperty("region", String.valueOf(own[at]));
            }
            await(window, 1);
            producers[at % producers.length].send(m, answered);
        };
    }

    /** Each has its own factory, because a factory opens one connection at a time. */
    private Op connectingSender() throws JMSException {
        ConnectionFactory own = Compare.factory(url);
        return () -> {
            try (Connection c = own.createConnection()) {
                Session s = c.createSession();
                s.createProducer(destination(s, 0)).send(Compare.message(s));
            }
        };
    }

    private interface Step { void run(int i) throws Exception; }

    private static void inParallel(int count, Step step) throws Exception {
        List<FutureTask<Void>> tasks = new ArrayList<>();
        for (int i = 0; i < count; i++) {
            int own = i;
            tasks.add(new FutureTask<>(() -> {
                step.run(own);
                return null;
            }));
            new Thread(tasks.get(i)).start();
        }
        for (FutureTask<Void> t : tasks) {
            t.get(5, TimeUnit.MINUTES);
        }
    }
}
