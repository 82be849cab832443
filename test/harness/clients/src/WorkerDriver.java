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
import jakarta.jms.TransactionRolledBackException;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.FutureTask;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.atomic.AtomicInteger;

/**
 * Drives a JMS client for test/guarantees/workers; test/guarantees/workers/workers.md describes the protocol.
 * An instance is one consume or produce command. The system property "layer" selects OncemQ's factory, and "listener"
 * a MessageListener in place of a loop that receives.
 */
public final class WorkerDriver {
    private static final AtomicInteger ATTEMPTS = new AtomicInteger();
    private static final Map<String, BlockingQueue<String[]>> STEPS = new ConcurrentHashMap<>();
    private static final Thread HOOK = new Thread(WorkerDriver::shutDown);
    private static final boolean LAYER = Boolean.getBoolean("layer");
    private static volatile WorkerDriver current;

    private final Map<String, String> settings = new HashMap<>();
    private final CountDownLatch stopping = new CountDownLatch(1);
    private final Thread runner = new Thread(this::run);
    private volatile ConnectionFactory factory;
    private volatile Thread committing;
    private volatile boolean interrupted;

    private WorkerDriver(String[] words) {
        for (String word : words) {
            String[] parts = word.split("=", 2);
            settings.put(parts[0], parts[1]);
        }
    }

    public static void main(String[] args) throws Exception {
        Runtime.getRuntime().addShutdownHook(HOOK);
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in));
        for (String line = in.readLine(); line != null; line = in.readLine()) {
            String[] words = line.split(" ");
            String[] rest = Arrays.copyOfRange(words, 1, words.length);
            switch (words[0]) {
                case "consume" -> {
                    current = new WorkerDriver(rest);
                    current.runner.start();
                }
                case "produce" -> {
                    current = new WorkerDriver(rest);
                    new Thread(current::produce).start();
                }
                case "connected" ->
                    say("connected " + current.factory.getClass().getMethod("hasConnection").invoke(current.factory));
                case "stop" -> current.stop();
                case "interrupt" -> {
                    current.interruptCommit();
                    current.stop();
                }
                default -> STEPS.get(words[0]).add(rest);
            }
        }
        System.exit(0);
    }

    private static void say(String line) {
        System.out.println(line.replace('\n', ' '));
    }

    private static void shutDown() {
        current.stop();
        try {
            current.runner.join();
        } catch (InterruptedException e) {
            throw new IllegalStateException(e);
        }
    }

    private synchronized void interruptCommit() {
        interrupted = true;
        if (committing != null) {
            committing.interrupt();
        }
    }

    /** Keeps a late interrupt from the next receive, after which plain Qpid JMS can wait for ever in rollback. */
    private synchronized void committed() {
        committing = null;
    }

    private synchronized void stop() {
        if (stopping.getCount() > 0) {
            stopping.countDown();
            say("stopping");
        }
    }

    private synchronized void stopped(String error) {
        stopping.countDown();
        say("stopped " + error);
    }

    private ConnectionFactory newFactory() throws ReflectiveOperationException {
        String nodes = settings.get("nodes");
        String silence = settings.get("silence");
        if (LAYER) {
            String uri = "failover:(amqp://" + nodes.replace(",", ",amqp://") + ")?" + layerOptions(silence);
            return (ConnectionFactory) Class.forName("io.github.oncemq.jms.OncemqConnectionFactory")
                .getConstructor(String.class).newInstance(uri);
        }
        String options = stockSettings(silence) + " " + settings.getOrDefault("options", "");
        return Clients.factory(nodes, Clients.failover(options.split("[ ,]")));
    }

    /** Returns the URI options that docs/reference/clients.md gives for the settings. */
    private String layerOptions(String silence) {
        List<String> options = new ArrayList<>();
        options.add("jms.prefetchPolicy.all=" + settings.getOrDefault("prefetch", "1000"));
        if (settings.containsKey("heartbeat")) {
            options.add("failover.nested.amqp.idleTimeout=" + 2 * Integer.parseInt(settings.get("heartbeat")));
        } else if (silence != null && !silence.equals("0")) {
            options.add("failover.nested.amqp.idleTimeout=" + silence);
        }
        if (settings.containsKey("name")) {
            options.add("jms.clientName=" + settings.get("name"));
        }
        if (settings.containsKey("timeout")) {
            options.add("failover.startupMaxReconnectAttempts=3");
            for (String wait : List.of("failover.nested.transport.connect", "jms.connect", "jms.send", "jms.request",
                    "jms.close")) {
                options.add(wait + "Timeout=" + settings.get("timeout"));
            }
        }
        return String.join("&", options);
    }

    /** Returns what a stock client needs to survive faults or, if a silence is given, to wait for a slow node. */
    private String stockSettings(String silence) {
        return switch (Clients.family()) {
            case "qpid" -> silence == null ? "jms.prefetchPolicy.all=0 failover.nested.amqp.idleTimeout=3000"
                : "jms.closeLinksThatFailOnReconnect=true jms.prefetchPolicy.all="
                    + settings.getOrDefault("prefetch", "1000");
            case "imq" -> silence == null
                ? "imqPingInterval=2 imqPingAckTimeout=3000 imqAbortOnPingAckTimeout=true imqPortMapperSoTimeout=3000"
                : "imqPingInterval=30";
            case "activemq" -> "failover.nested.wireFormat.maxInactivityDuration="
                + (silence == null ? "3000" : silence)
                + " jms.prefetchPolicy.all=" + settings.getOrDefault("prefetch", "1000")
                + " jms.redeliveryPolicy.initialRedeliveryDelay=0 jms.redeliveryPolicy.redeliveryDelay=0"
                + " jms.redeliveryPolicy.preDispatchCheck=false"
                + " jms.redeliveryPolicy.maximumRedeliveries=" + (Integer.parseInt(settings.get("max-failures")) - 1);
            default -> "connectionTTL=" + (silence == null ? "5000" : silence);
        };
    }

    private Connection connect() throws JMSException, ReflectiveOperationException {
        String user = settings.get("user");
        if (factory == null) {
            factory = newFactory();
        }
        return user == null ? factory.createConnection() : factory.createConnection(user, settings.get("password"));
    }

    /** Sends all messages at once, each on a session of its own. */
    private void produce() {
        String error = "";
        try (Connection connection = connect()) {
            List<FutureTask<Void>> sends = new ArrayList<>();
            for (int i = 0; i < Integer.parseInt(settings.get("count")); i++) {
                Destination queue = Clients.queue(settings.get("to") + i);
                sends.add(new FutureTask<>(() -> {
                    Session session = connection.createSession(false, Session.AUTO_ACKNOWLEDGE);
                    session.createProducer(queue).send(session.createTextMessage("produced"));
                    return null;
                }));
            }
            sends.forEach(send -> new Thread(send).start());
            for (FutureTask<Void> send : sends) {
                send.get();
            }
        } catch (Exception e) {
            error = e.toString();
        }
        stopped(error);
    }

    private void run() {
        String error = "";
        try (Connection connection = connect()) {
            if (settings.containsKey("subscription")) {
                connection.setClientID(settings.get("subscription"));
            }
            if (LAYER) {
                connection.setExceptionListener(e -> say("error " + e));
            }
            List<Handler> loops = new ArrayList<>();
            for (int i = 0; i < Integer.parseInt(settings.get("workers")); i++) {
                Handler handler = new Handler(connection.createSession(true, Session.SESSION_TRANSACTED));
                if (Boolean.getBoolean("listener")) {
                    handler.consumer.setMessageListener(handler::handle);
                } else {
                    loops.add(handler);
                }
            }
            say("subscribed");
            connection.start();
            loops.forEach(handler -> handler.thread.start());
            stopping.await();
            for (Handler handler : loops) {
                handler.awaitEnd();
            }
        } catch (Exception e) {
            // An interrupt makes ActiveMQ's client drop its connection, so that close can fail.
            error = interrupted && Clients.family().equals("activemq") ? "" : e.toString();
        }
        stopped(error);
    }

    /** One transacted session with its consumer. */
    private final class Handler implements CompletionListener {
        private final Session session;
        private final Thread thread = new Thread(this::receive);
        private volatile boolean receiving;
        private MessageConsumer consumer;
        private final Map<String, MessageProducer> producers = new HashMap<>();
        private String attempt;
        private boolean ended;

        Handler(Session session) throws JMSException {
            this.session = session;
            subscribe();
        }

        private void subscribe() throws JMSException {
            String from = settings.get("from");
            String subscription = settings.get("subscription");
            boolean isTopic = settings.containsKey("listen") || from.startsWith("topic://");
            Destination source = isTopic ? session.createTopic(from) : Clients.queue(from);
            consumer = subscription == null ? session.createConsumer(source, settings.get("selector"))
                : session.createDurableSubscriber(Clients.topic(from), subscription);
        }

        void receive() {
            boolean mustReplace = false;
            while (stopping.getCount() > 0) {
                try {
                    if (mustReplace) {
                        consumer.close();
                        subscribe();
                        mustReplace = false;
                    }
                    Message message = next();
                    if (message != null) {
                        handle(message);
                    }
                } catch (JMSException e) {
                    boolean closed = LAYER && e instanceof jakarta.jms.IllegalStateException;
                    say("error " + (closed ? e.getCause() : e));
                    rollback();
                    // Open MQ's failed receive can leave a message in flight.
                    mustReplace = closed || Clients.family().equals("imq");
                }
            }
        }

        private Message next() throws JMSException {
            receiving = true;
            try {
                return consumer.receive(100);
            } finally {
                receiving = false;
            }
        }

        /** After a failover, HornetQ's receive can ignore its time-out. Closing the consumer ends it. */
        void awaitEnd() throws InterruptedException, JMSException {
            while (thread.isAlive()) {
                thread.join(1000);
                if (receiving && Clients.family().equals("hornetq")) {
                    consumer.close();
                }
            }
        }

        void handle(Message message) {
            attempt = String.valueOf(ATTEMPTS.incrementAndGet());
            ended = false;
            BlockingQueue<String[]> steps = new LinkedBlockingQueue<>();
            STEPS.put(attempt, steps);
            try {
                String order = message.propertyExists("order") ? message.getStringProperty("order")
                    : ((TextMessage) message).getText().split(" ")[0];
                say("handling " + attempt + " " + order + " "
                    + (message.getIntProperty("JMSXDeliveryCount") - 1) + " " + message.getJMSRedelivered());
                boolean more = true;
                while (more) {
                    more = perform(steps.take(), message);
                }
                if (!ended) {
                    commit();
                }
            } catch (Exception e) {
                say("error " + e);
                producers.clear(); // the broker may have closed one
                report(message, e);
                abort();
            }
        }

        private void report(Message message, Exception error) {
            if (!LAYER) {
                return;
            }
            try {
                Class.forName("io.github.oncemq.jms.Failures").getMethod("report", Message.class, Throwable.class)
                    .invoke(null, message, error);
            } catch (ReflectiveOperationException e) {
                throw new IllegalStateException(e);
            }
        }

        private Exception ours(String name, Object argument) throws ReflectiveOperationException {
            Class<?> type = Class.forName("io.github.oncemq.jms." + name);
            return (Exception) type.getConstructor(argument.getClass()).newInstance(argument);
        }

        /** Returns whether the handler goes on. */
        private boolean perform(String[] step, Message message) throws Exception {
            switch (step[0]) {
                case "send" -> producer(step[1]).send(session.createTextMessage(step[2]));
                case "post" -> post(producer(step[1]), session.createTextMessage(step[2]));
                case "resend" -> sendLater(producer(step[1]), message, Long.parseLong(step[2]));
                case "resend-alone" -> {
                    try (Connection other = connect()) {
                        other.createSession(false, Session.AUTO_ACKNOWLEDGE).createProducer(Clients.queue(step[1]))
                            .send(message);
                    }
                }
                case "commit" -> commit();
                case "rollback" -> {
                    report(message, new IllegalStateException("rolled back by the application"));
                    abort();
                }
                case "retry" -> throw ours("RetryLater", step[1]);
                case "retry-after" -> throw ours("RetryAfter", Duration.ofMillis(Long.parseLong(step[1])));
                case "reject" -> throw ours("Reject", step[1]);
                case "ping" -> say("pong " + attempt);
                case "block" -> Thread.sleep(Long.parseLong(step[1]));
                case "run-child" -> new ProcessBuilder("true").start().waitFor();
                case "leave-child" -> new ProcessBuilder("sleep", "600").start();
                case "fail", "panic" -> throw new IllegalStateException(step[1]);
                case "exit" -> {
                    Runtime.getRuntime().removeShutdownHook(HOOK); // it would wait for this handler
                    System.exit(3);
                }
                case "end-thread" -> {
                    Thread.currentThread().interrupt();
                    return false;
                }
                case "return" -> {
                    return false;
                }
                default -> throw new IllegalArgumentException("unknown step " + step[0]);
            }
            return true;
        }

        private void post(MessageProducer producer, Message message) throws JMSException {
            if (Clients.family().equals("activemq")) {
                producer.send(message); // it never waits in a transaction
            } else {
                producer.send(message, this);
            }
        }

        private void sendLater(MessageProducer producer, Message message, long millis) throws Exception {
            if (Clients.family().equals("activemq")) {
                message.getClass().getMethod("setReadOnlyProperties", boolean.class).invoke(message, false);
                message.setLongProperty("AMQ_SCHEDULED_DELAY", millis);
            } else {
                producer.setDeliveryDelay(millis);
            }
            long expiry = message.getJMSExpiration();
            long timeToLive = expiry == 0 ? 0 : Math.max(1, expiry - System.currentTimeMillis());
            producer.send(message, message.getJMSDeliveryMode(), message.getJMSPriority(), timeToLive);
        }

        private MessageProducer producer(String address) throws JMSException {
            if (!producers.containsKey(address)) {
                producers.put(address, session.createProducer(Clients.queue(address)));
            }
            return producers.get(address);
        }

        private void commit() {
            ended = true;
            committing = Thread.currentThread();
            String outcome = tryCommit();
            if (outcome.equals("unknown") && LAYER) {
                outcome = tryCommit(); // only asks
            } else if (outcome.equals("unknown")) {
                rollback();
            }
            say("outcome " + attempt + " " + outcome);
        }

        private String tryCommit() {
            try {
                session.commit();
                committed();
                return "committed";
            } catch (JMSException | RuntimeException e) {
                say("error " + e);
                return e instanceof TransactionRolledBackException ? "rolled back" : "unknown";
            } finally {
                Thread.interrupted();
            }
        }

        private void abort() {
            if (!ended) {
                ended = true;
                rollback();
                say("outcome " + attempt + " rolled back");
            }
        }

        private void rollback() {
            try {
                session.rollback();
            } catch (JMSException e) {
                say("error " + e);
            }
        }

        @Override
        public void onCompletion(Message message) {
        }

        @Override
        public void onException(Message message, Exception e) {
            say("error " + e);
        }
    }
}
