import java.io.ByteArrayInputStream;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import java.util.TreeSet;
import org.apache.activemq.artemis.api.core.ActiveMQException;
import org.apache.activemq.artemis.api.core.Message;
import org.apache.activemq.artemis.api.core.QueueConfiguration;
import org.apache.activemq.artemis.api.core.RoutingType;
import org.apache.activemq.artemis.api.core.SimpleString;
import org.apache.activemq.artemis.api.core.client.ClientConsumer;
import org.apache.activemq.artemis.api.core.client.ClientMessage;
import org.apache.activemq.artemis.api.core.client.ClientProducer;
import org.apache.activemq.artemis.api.core.client.ClientSession;
import org.apache.activemq.artemis.api.core.client.ClientSessionFactory;
import org.apache.activemq.artemis.jms.client.ActiveMQConnectionFactory;
import org.apache.activemq.artemis.utils.UUID;

/**
 * A program over the core API of Artemis. It needs no markers, because receiveImmediate asks the broker. As in
 * {@link JmsProgram}, a queue has one consumer at a time.
 */
final class CoreProgram extends Program {
    private static final long FAR_FUTURE = 4_000_000_000_000L;

    /** A session. */
    private static final class Worker {
        String name;
        boolean autoSends;
        String acks;
        boolean duplicate;
        ClientSession session;
        ClientProducer producer;
        final Set<Box> holds = new LinkedHashSet<>();
        /** The addresses to which its open transaction has sent messages. */
        final Set<String> sentTo = new TreeSet<>();

        @Override
        public String toString() {
            return name + " sends=" + (autoSends ? "auto" : "transacted") + " acks=" + acks;
        }
    }

    /** A queue that may exist. It is anycast if it has the name of its address. */
    private static final class Box {
        String address;
        String name;
        /** How it was created, or "missing". */
        String kind = "missing";
        Worker worker;
        ClientConsumer consumer;
        boolean shuffled;
        final List<ClientMessage> unacknowledged = new ArrayList<>();
        final Set<String> history = new TreeSet<>();

        RoutingType routing() {
            return name.equals(address) ? RoutingType.ANYCAST : RoutingType.MULTICAST;
        }

        @Override
        public String toString() {
            return name + " " + routing() + " " + kind;
        }
    }

    private final List<Worker> workers = new ArrayList<>();
    private final List<Box> boxes = new ArrayList<>();
    private final Map<Integer, String> traits = new HashMap<>();
    private final Map<Integer, Long> timestamps = new HashMap<>();
    /** The addresses that have had the one duplicate ID that repeats. */
    private final Set<String> withFixedId = new TreeSet<>();
    /** The addresses on which a queue was refused for its filter. */
    private final Set<String> withInvalidFilter = new TreeSet<>();
    private ClientSessionFactory factory;
    private ClientSession admin;
    private CoreProbes probes;
    private int serial;

    CoreProgram(Run run) {
        super(run);
    }

    @Override
    void begin() throws Exception {
        // With a window that fills up, the request of receiveImmediate can overtake the client's credit.
        String settings = run.vendor().settings(dice).replace("consumerWindowSize=3000", "");
        log.record("connect core " + settings, Map.of());
        factory = ((ActiveMQConnectionFactory) run.vendor().factory(run.address(), settings)).getServerLocator()
            .createSessionFactory();
        own(factory);
        admin = factory.createSession();
        for (String names : List.of("q/q", "t/one", "t/two")) {
            Box box = new Box();
            box.address = run.scope() + names.split("/")[0];
            box.name = run.scope() + names.split("/")[1];
            boxes.add(box);
            if (dice.percent(75)) {
                create(box);
            }
        }
        offer(12, this::send);
        offer(12, this::receive);
        offer(5, () -> consume(dice.pick(boxes), worker()));
        offer(8, this::settle);
        offer(2, () -> closeConsumer(dice.pick(consumed())));
        offer(2, this::openSession);
        offer(1, () -> closeSession(dice.pick(workers)));
        offer(2, () -> create(dice.pick(boxes)));
        offer(1, this::createAddress);
        offer(1, () -> delete(dice.pick(boxes)));
        offer(3, this::queryQueue);
        offer(2, this::queryAddress);
        offer(2, this::browse);
        probes = new CoreProbes(run, admin);
        offer(2, probes::play);
    }

    private List<Box> consumed() {
        return boxes.stream().filter(b -> b.consumer != null).toList();
    }

    private String usage(Box b) {
        if (b.consumer != null) {
            return " active";
        }
        return workers.stream().anyMatch(w -> w.holds.contains(b)) ? " held" : " idle";
    }

    private Worker worker() throws ActiveMQException {
        return workers.isEmpty() ? openSession() : dice.pick(workers);
    }

    private Worker openSession() throws ActiveMQException {
        return openSession(dice.percent(60), dice.of("auto", "transacted", "transacted"));
    }

    private Worker openSession(boolean autoSends, String acks) throws ActiveMQException {
        Worker w = new Worker();
        w.name = "session" + ++serial;
        w.autoSends = autoSends;
        w.acks = acks;
        w.session = factory.createSession(autoSends, acks.equals("auto"), 0);
        w.producer = w.session.createProducer();
        w.session.start();
        workers.add(w);
        return w;
    }

    private void closeSession(Worker w) {
        if (w != null) {
            log.attempt("close " + w, w.session::close);
            workers.remove(w);
            consumed().stream().filter(b -> b.worker == w).forEach(this::detach);
            giveBack(w, "close");
        }
    }

    private void giveBack(Worker w, String event) {
        for (Box b : w.holds) {
            b.history.add(event + "-" + w.acks);
            b.shuffled |= b.consumer != null && b.worker != w;
        }
        w.holds.clear();
    }

    private void create(Box b) {
        create(b, dice.of("durable", "durable", "durable", "non-durable", "temporary"));
    }

    private void create(Box b, String kind) {
        boolean filtered = b.routing() == RoutingType.MULTICAST && dice.percent(40);
        String filter = !filtered ? null : dice.percent(10) ? Selectors.invalid(dice) : Selectors.generate(dice, true);
        QueueConfiguration config = QueueConfiguration.of(b.name).setAddress(b.address).setRoutingType(b.routing())
            .setDurable(kind.equals("durable")).setTemporary(kind.equals("temporary")).setFilterString(filter);
        if (log.attempt("create queue " + b + " as " + kind + " filter=" + filter, () -> admin.createQueue(config))) {
            b.kind = kind;
            if (workers.stream().anyMatch(w -> w.sentTo.contains(b.address))) {
                b.history.add("created-before-commit");
            }
        } else if (filtered && b.kind.equals("missing")) {
            withInvalidFilter.add(b.address);
        }
    }

    private void createAddress() {
        Box b = dice.pick(boxes);
        log.attempt("create address of " + b,
            () -> admin.createAddress(SimpleString.of(b.address), b.routing(), false));
        if (b.kind.equals("missing")) {
            create(b, "durable");
        }
    }

    private void delete(Box b) {
        if (log.attempt("delete queue " + b + usage(b), () -> admin.deleteQueue(b.name))) {
            b.kind = "missing";
            boxes.stream().filter(x -> x.address.equals(b.address)).forEach(x -> x.history.add("delete"));
        }
    }

    private void queryQueue() {
        Box b = dice.pick(boxes);
        log.query("query queue " + b + usage(b) + " after=" + b.history, () -> {
            ClientSession.QueueQuery q = admin.queueQuery(SimpleString.of(b.name));
            Map<String, Object> fields = new TreeMap<>(Map.of("exists", q.isExists()));
            fields.put("auto-create", q.isAutoCreateQueues());
            if (q.isExists()) {
                fields.putAll(Map.of("name", q.getName(), "address", q.getAddress(), "routing", q.getRoutingType(),
                    "durable", q.isDurable(), "temporary", q.isTemporary(), "consumers", q.getConsumerCount(),
                    "messages", q.getMessageCount(), "max-consumers", q.getMaxConsumers(),
                    "auto-created", q.isAutoCreated(), "purge", q.isPurgeOnNoConsumers()));
                fields.put("filter", q.getFilterString());
                fields.put("exclusive", q.isExclusive());
                fields.put("last-value", q.isLastValue());
                fields.put("non-destructive", q.isNonDestructive());
                fields.put("enabled", q.isEnabled());
                fields.put("ring-size", q.getRingSize());
            }
            return fields;
        });
    }

    private void queryAddress() {
        Box b = dice.pick(boxes);
        String refused = withInvalidFilter.contains(b.address) ? " invalid-filter" : "";
        log.query("query address of " + b + " after=" + b.history + refused, () -> {
            ClientSession.AddressQuery a = admin.addressQuery(SimpleString.of(b.address));
            return new TreeMap<>(Map.of("exists", a.isExists(), "auto-create-queues", a.isAutoCreateQueues(),
                "auto-create-addresses", a.isAutoCreateAddresses(), "max-consumers", a.getDefaultMaxConsumers(),
                "queues", a.getQueueNames().stream().map(String::valueOf).sorted().toList(),
                "anycast", a.isSupportsAnycast(), "multicast", a.isSupportsMulticast()));
        });
    }

    private void send() throws ActiveMQException {
        Worker w = worker();
        Box to = dice.pick(boxes.stream().filter(b -> !b.kind.equals("missing")).toList());
        for (int i = dice.below(3); i >= 0 && to != null; i--) {
            int n = ++serial;
            ClientMessage m = message(w, n);
            if (w.autoSends && consumed().stream().noneMatch(b -> b.address.equals(to.address))) {
                m.setPriority(dice.of((byte) 4, (byte) 4, (byte) 5, (byte) 9));
            }
            if (dice.percent(30)) {
                m.setRoutingType(to.routing());
                traits.merge(n, " routed", String::concat);
            }
            log.attempt("send " + w + " to " + to + " n=" + n + " " + traits.get(n),
                () -> w.producer.send(to.address, m));
            if (traits.get(n).contains("duplicate-id0") && !withFixedId.add(to.address)) {
                boxes.stream().filter(b -> b.address.equals(to.address)).forEach(b -> b.history.add("duplicate"));
                w.duplicate = true;
            }
            if (!w.autoSends) {
                w.sentTo.add(to.address);
            }
        }
        w.session.addressQuery(SimpleString.of(run.scope())); // a round trip, because a transacted send does not wait
    }

    private ClientMessage message(Worker w, int n) {
        byte type = dice.of(Message.DEFAULT_TYPE, Message.DEFAULT_TYPE, Message.TEXT_TYPE, Message.BYTES_TYPE,
            Message.MAP_TYPE, Message.OBJECT_TYPE, Message.STREAM_TYPE);
        ClientMessage m = w.session.createMessage(type, dice.percent(70));
        int size = Math.min(dice.size(), 250_000);
        boolean streamed = size > 0 && dice.percent(10);
        traits.put(n, "type=" + type + " size=" + size + (streamed ? " streamed" : ""));
        if (streamed) {
            m.setBodyInputStream(new ByteArrayInputStream(dice.bytes(size)));
        } else if (type == Message.TEXT_TYPE && dice.percent(70)) {
            m.getBodyBuffer().writeNullableSimpleString(SimpleString.of(dice.text(size) + dice.of("", "", "\ud83d")));
        } else {
            m.getBodyBuffer().writeBytes(dice.bytes(size));
        }
        m.putIntProperty("n", n);
        Messages.properties(dice).forEach(m::putObjectProperty);
        if (dice.percent(20)) {
            m.putObjectProperty(dice.of("any.name", "with-dash", "JMSType", "JMSCorrelationID"),
                dice.<Object>of('c', new byte[] {1, 2}, "text", 7));
        }
        if (dice.percent(15)) {
            m.setUserID(new UUID(UUID.TYPE_TIME_BASED, dice.bytes(16)));
        }
        if (dice.percent(10)) {
            m.setReplyTo(SimpleString.of(dice.of("replies", "queue://replies", "topic://replies")));
        }
        if (dice.percent(10)) {
            m.setGroupID("g" + n);
        }
        if (dice.percent(8)) {
            m.putStringProperty(Message.HDR_DUPLICATE_DETECTION_ID, "id" + (dice.percent(70) ? n : 0));
            traits.merge(n, " duplicate-" + m.getStringProperty(Message.HDR_DUPLICATE_DETECTION_ID), String::concat);
        }
        m.setExpiration(dice.percent(15) ? FAR_FUTURE : 0);
        timestamps.put(n, m.getTimestamp());
        return m;
    }

    private void consume(Box b, Worker w) {
        if (b.consumer == null) {
            String filter = dice.percent(25) ? Selectors.generate(dice, true) : null;
            String name = b.routing() == RoutingType.MULTICAST && dice.percent(20) ? b.address + "::" + b.name : b.name;
            b.consumer = log.open("consume " + b + " as " + name + " " + w + " filter=" + filter,
                () -> w.session.createConsumer(name, filter));
            b.worker = w;
        }
    }

    private void closeConsumer(Box b) {
        if (b != null) {
            log.attempt("close consumer of " + b + " " + b.worker, b.consumer::close);
            detach(b);
        }
    }

    private void detach(Box b) {
        b.history.add(b.unacknowledged.isEmpty() ? "detach" : "detach-unacknowledged");
        b.unacknowledged.clear();
        b.consumer = null;
    }

    private void receive() throws ActiveMQException {
        Box b = dice.pick(consumed());
        if (b == null) {
            consume(dice.pick(boxes), worker());
            return;
        }
        int most = dice.of(1, 2, Integer.MAX_VALUE);
        b.unacknowledged.addAll(read("receive", b + " " + b.worker + " after=" + b.history, b.consumer,
            b.shuffled ? Integer.MAX_VALUE : most, b.shuffled, true));
        b.worker.holds.add(b);
        if (!b.unacknowledged.isEmpty() && (b.shuffled || dice.percent(70))) {
            // After a shuffle, the brokers agree only on all the messages together.
            boolean individual = b.shuffled || dice.percent(30);
            List<ClientMessage> chosen = b.shuffled ? b.unacknowledged
                : b.unacknowledged.subList(0, 1 + dice.below(b.unacknowledged.size()));
            if (individual && !b.shuffled) {
                chosen = chosen.subList(chosen.size() - 1, chosen.size());
            }
            for (ClientMessage m : individual ? chosen : chosen.subList(chosen.size() - 1, chosen.size())) {
                log.attempt("acknowledge n=" + m.getIntProperty("n") + (individual ? " alone " : " ") + b.worker,
                    individual ? m::individualAcknowledge : m::acknowledge);
            }
            chosen.clear();
        }
        b.shuffled = false;
    }

    private List<ClientMessage> read(String call, String circumstances, ClientConsumer consumer, int most,
            boolean sorted, boolean inFull) {
        List<ClientMessage> got = new ArrayList<>();
        Map<Integer, Map<String, Object>> fields = new HashMap<>();
        log.query(call + " " + circumstances + (sorted ? " sorted" : ""), () -> {
            for (ClientMessage m; got.size() < most && (m = next(consumer)) != null;) {
                got.add(m);
                fields.put(m.getIntProperty("n"), describe(m));
            }
            if (sorted) {
                got.sort((a, b) -> a.getIntProperty("n") - b.getIntProperty("n"));
            }
            return Map.of("result", "ok", "messages", got.stream().map(m -> m.getIntProperty("n")).toList());
        });
        for (ClientMessage m : inFull ? got : List.<ClientMessage>of()) {
            int n = m.getIntProperty("n");
            log.record("message n=" + n + " " + call + " " + circumstances + " " + traits.get(n), fields.get(n));
        }
        return got;
    }

    /** Asks twice, because Artemis can answer "nothing" while it is still busy with a large message. */
    private static ClientMessage next(ClientConsumer consumer) throws ActiveMQException {
        ClientMessage m = consumer.receiveImmediate();
        return m == null ? consumer.receiveImmediate() : m;
    }

    private Map<String, Object> describe(ClientMessage m) {
        byte[] body = new byte[m.getBodySize()];
        m.getBodyBuffer().readBytes(body);
        Map<String, Object> fields = new TreeMap<>(Map.of("body", log.value(body), "type", m.getType(),
            "address", m.getAddress(), "durable", m.isDurable(), "priority", m.getPriority(),
            "expiration", m.getExpiration(), "delivery-count", m.getDeliveryCount(), "large", m.isLargeMessage(),
            "timestamp", Messages.relative(m.getTimestamp(), timestamps.get(m.getIntProperty("n")))));
        fields.put("user-id", m.getUserID());
        for (SimpleString name : m.getPropertyNames()) {
            fields.put("property " + name, log.value(m.getObjectProperty(name)));
        }
        return fields;
    }

    private void settle() throws ActiveMQException {
        Worker w = worker();
        if (dice.percent(55)) {
            log.attempt("commit " + w + (w.duplicate ? " duplicate" : ""), w.session::commit);
            for (Box b : boxes) {
                if (b.kind.equals("missing") && b.routing() == RoutingType.ANYCAST && w.sentTo.contains(b.address)) {
                    probes.count("query a queue that was deleted before the commit", SimpleString.of(b.name));
                }
            }
            w.sentTo.clear();
            return;
        }
        boolean lastAsDelivered = dice.percent(25);
        if (lastAsDelivered && consumed().stream().anyMatch(b -> b.worker == w && b.unacknowledged.isEmpty())) {
            return; // it would count a message that may or may not be prefetched
        }
        log.attempt("rollback " + w + " last-as-delivered=" + lastAsDelivered,
            () -> w.session.rollback(lastAsDelivered));
        consumed().stream().filter(b -> b.worker == w).forEach(b -> b.unacknowledged.clear());
        w.sentTo.clear();
        giveBack(w, lastAsDelivered ? "rollback-last" : "rollback");
    }

    private void browse() throws ActiveMQException {
        Box b = dice.pick(boxes);
        Worker w = worker();
        String filter = dice.percent(50) ? Selectors.generate(dice, true) : null;
        ClientConsumer browser = log.open("open browser " + b + " filter=" + filter,
            () -> w.session.createConsumer(b.name, filter, true));
        if (browser != null) {
            read("browse", b + usage(b) + " after=" + b.history, browser, Integer.MAX_VALUE, false,
                usage(b).equals(" idle"));
            browser.close();
        }
    }

    @Override
    void finish() throws ActiveMQException {
        List.copyOf(workers).forEach(this::closeSession);
        Worker w = openSession(true, "auto");
        for (Box b : boxes) {
            if (!b.kind.equals("missing")) {
                try (ClientConsumer consumer = w.session.createConsumer(b.name)) {
                    read("receive", b + " at the end after=" + b.history, consumer, Integer.MAX_VALUE, false, true);
                }
                delete(b);
            }
        }
    }
}
