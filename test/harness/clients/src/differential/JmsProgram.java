import jakarta.jms.Connection;
import jakarta.jms.Destination;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.MessageConsumer;
import jakarta.jms.MessageProducer;
import jakarta.jms.Queue;
import jakarta.jms.QueueBrowser;
import jakarta.jms.Session;
import jakarta.jms.TemporaryQueue;
import jakarta.jms.TemporaryTopic;
import jakarta.jms.Topic;
import java.util.ArrayList;
import java.util.Enumeration;
import java.util.List;
import java.util.Map;
import java.util.Objects;

/**
 * A program over JMS without XA. Timing decides which of two consumers gets a message, and whether a message overtakes
 * prefetched ones. So a queue or subscription has one consumer at a time, except in {@link JmsProbes}, and
 * priorities vary only while it has none.
 */
final class JmsProgram extends Program {
    private static final int ALL = Integer.MAX_VALUE;

    private final List<Link> links = new ArrayList<>();
    private final List<Worker> workers = new ArrayList<>();
    private final List<Place> places = new ArrayList<>();
    private final List<Place> deleted = new ArrayList<>();
    private final List<Source> sources = new ArrayList<>();
    private Messages messages;
    private int serial;

    JmsProgram(Run run) {
        super(run);
    }

    @Override
    void begin() throws Exception {
        Session markers = own(run.vendor().shared(run.address()).createSession());
        messages = new Messages(run, markers);
        for (String name : dice.of(List.of("q"), List.of("t"), List.of("q", "t"), List.of("q", "q.b", "t", "t.b"))) {
            String full = run.scope() + name;
            Destination d = name.startsWith("q") ? markers.createQueue(full) : markers.createTopic(full);
            addPlace(new Place(name, d, null));
        }
        connect();
        offer(14, this::send);
        offer(14, this::receive);
        offer(8, this::consume);
        offer(9, this::settle);
        offer(3, () -> closeConsumer(dice.pick(consumed())));
        offer(3, this::openSession);
        offer(2, () -> closeSession(dice.pick(workers)));
        offer(3, this::browse);
        offer(2, this::forward);
        offer(2, this::unsubscribe);
        offer(2, this::createTemporary);
        offer(1, this::deleteTemporary);
        offer(1, this::connect);
        offer(1, () -> disconnect(dice.pick(links)));
        offer(1, this::pause);
        JmsProbes probes = new JmsProbes(run, messages);
        offer(1, () -> probes.compete(worker().link.connection()));
        offer(1, () -> {
            if (dice.percent(20)) {
                probes.shareName(worker().link.connection());
            } else {
                probes.selectOddly(worker().link.connection());
            }
        });
        ClassicProbes classic = new ClassicProbes(run, messages);
        offer(run.vendor() instanceof Classic ? 2 : 0, () -> classic.route(worker().link.connection()));
    }

    private void addPlace(Place place) {
        places.add(place);
        if (!place.isTopic()) {
            Source queue = new Source();
            queue.place = place;
            queue.kind = "queue";
            sources.add(queue);
        }
    }

    private List<Source> consumed() {
        return sources.stream().filter(s -> s.consumer != null).toList();
    }

    private void connect() throws JMSException {
        connect(dice.of(null, "a", "a", "b"));
    }

    private Link connect(String clientId) throws JMSException {
        String settings = run.vendor().settings(dice);
        Connection connection = own(run.vendor().factory(run.address(), settings).createConnection());
        boolean taken = clientId != null && links.stream().anyMatch(l -> clientId.equals(l.clientId()));
        if (!log.attempt("connect id=" + clientId + (taken ? " taken " : " ") + settings, () -> {
            if (clientId != null) {
                connection.setClientID(run.scope() + clientId);
            }
            connection.start();
        })) {
            connection.close();
            return null;
        }
        Link link = new Link(connection, clientId);
        links.add(link);
        return link;
    }

    private void disconnect(Link link) throws JMSException {
        if (link == null) {
            return;
        }
        List<Worker> ending = workers.stream().filter(w -> w.link == link).toList();
        for (Worker w : ending) {
            drainUnacknowledged(w);
        }
        // A broker may still be cleaning up when close() returns, so the end of anything visible must come first.
        for (Worker w : ending) {
            closeSession(w);
        }
        for (Place place : places.stream().filter(p -> p.owner() == link).toList()) {
            delete(place);
        }
        log.attempt("close connection id=" + link.clientId(), link.connection()::close);
        links.remove(link);
    }

    private Worker worker() throws JMSException {
        return workers.isEmpty() ? openSession() : dice.pick(workers);
    }

    private Worker openSession() throws JMSException {
        if (links.isEmpty()) {
            connect();
        }
        Map.Entry<String, Integer> transacted = Map.entry("transacted", Session.SESSION_TRANSACTED);
        Map.Entry<String, Integer> client = Map.entry("client", Session.CLIENT_ACKNOWLEDGE);
        Map.Entry<String, Integer> mode = dice.of(transacted, transacted, transacted, client, client,
            Map.entry("auto", Session.AUTO_ACKNOWLEDGE), Map.entry("dups-ok", Session.DUPS_OK_ACKNOWLEDGE),
            dice.pick(run.vendor().extraModes()));
        return openSession(dice.pick(links), mode.getKey(), mode.getValue());
    }

    private Worker openSession(Link link, String modeName, int mode) throws JMSException {
        Worker w = new Worker();
        w.link = link;
        w.name = "session" + ++serial;
        w.mode = modeName;
        w.session = link.connection().createSession(mode);
        w.producer = w.session.createProducer(null);
        log.record("open " + w + " id=" + link.clientId(), Map.of());
        workers.add(w);
        return w;
    }

    private void closeSession(Worker w) throws JMSException {
        if (w == null) {
            return;
        }
        drainUnacknowledged(w);
        List<Source> open = consumed().stream().filter(s -> s.worker == w).toList();
        if (open.size() > 1 && run.vendor() instanceof Classic) {
            // Its client reports one last message for a whole session, so timing would decide what counts as seen.
            open.forEach(s -> log.attempt("close consumer of " + s + " " + w, s.consumer::close));
        }
        log.attempt("close " + w, w.session::close);
        workers.remove(w);
        open.forEach(this::detach);
        giveBack(w, "close-" + w.mode);
    }

    /** Without acknowledgements, what a consumer has prefetched is lost when it closes or recovers. */
    private void drainUnacknowledged(Worker w) throws JMSException {
        for (Source s : consumed()) {
            if (s.worker == w && w.mode.equals("none")) {
                receive(s, ALL);
            }
        }
    }

    private void giveBack(Worker w, String event) {
        for (Source s : w.holds) {
            s.history.add(event);
            // Open MQ returns the messages of a closed session or consumer in any order.
            s.scrambled |= (event.matches("close.*|recover-dups-ok") || s.history.contains("detach"))
                && run.vendor() instanceof OpenMq;
            s.shuffled |= s.consumer != null && s.worker != w;
        }
        w.holds.clear();
        w.last = null;
    }

    private void send() throws JMSException {
        Worker w = worker();
        boolean gone = !deleted.isEmpty() && dice.percent(15);
        Place to = dice.pick(gone ? deleted : places);
        String call = "send " + w + " to " + to.name() + (gone ? " deleted" : "");
        boolean named = dice.percent(30);
        MessageProducer producer = !named ? w.producer
            : log.open("create producer " + w + " to " + to.name() + (gone ? " deleted" : ""),
                () -> w.session.createProducer(to.destination()));
        if (producer == null) {
            return;
        }
        noteSend(w, to);
        boolean unread = !w.mode.equals("transacted") && consumed().stream().noneMatch(s -> s.place == to);
        for (int i = dice.below(3); i >= 0; i--) {
            int priority = messages.basePriority + (unread && dice.percent(40) ? dice.below(3) : 0);
            Destination replyTo = dice.percent(20) ? dice.pick(places).destination() : null;
            messages.send(call, w.session, producer, named ? null : to.destination(), priority, replyTo);
        }
        if (named) {
            producer.close();
        }
    }

    private static void noteSend(Worker w, Place to) {
        if (w.mode.equals("transacted")) {
            w.sentTo.add(to);
        }
    }

    private void forward() throws JMSException {
        Worker w = dice.pick(workers.stream().filter(x -> x.last != null && !x.mode.equals("individual")).toList());
        if (w != null) {
            Place to = dice.pick(places);
            noteSend(w, to);
            messages.forward("send " + w + " to " + to.name(), w.producer, to.destination(), w.last);
            w.last = null;
        }
    }

    private void consume() throws JMSException {
        Worker w = worker();
        Place place = dice.pick(places);
        Source wanted = new Source();
        wanted.place = place;
        wanted.kind = place.isTopic() ? dice.pick(run.vendor().subscriptionKinds()) : "queue";
        wanted.name = wanted.kind.matches("plain|queue") ? null : dice.of("sub", "sub", "sub.b");
        wanted.clientId = w.link.clientId();
        wanted.selector = dice.percent(3) ? Selectors.invalid(dice) : Selectors.forConsumer(dice);
        wanted.noLocal = wanted.kind.matches("plain|durable") && dice.percent(20);
        Source old = sources.stream().filter(s -> s.sameName(wanted)).findFirst().orElse(null);
        if (old != null && old.name != null && dice.percent(70)) {
            wanted.place = old.place;
            wanted.kind = old.kind;
            wanted.selector = old.selector;
            wanted.noLocal = old.noLocal;
        }
        if (wanted.place.isTopic() && workers.stream().anyMatch(x -> x.sentTo.contains(wanted.place))
            && dice.percent(85)) {
            return; // the brokers differ here, which would end most comparisons early
        }
        if (old == null || old.consumer == null || old.name != null && !w.mode.equals("none")) {
            attach(w, wanted, old);
        }
    }

    private void attach(Worker w, Source wanted, Source old) throws JMSException {
        String call = "consume " + wanted.kind + " " + wanted.name + " on " + wanted.place.name() + " " + w
            + " id=" + wanted.clientId + (wanted.noLocal ? " no-local" : "")
            + foreign(wanted.place, w)
            + (old == null || old.name == null ? "" : " exists=" + old.kind + usage(old) + old.changes(wanted))
            + " selector=" + wanted.selector;
        MessageConsumer consumer = log.open(call, () -> wanted.createConsumer(w.session, run.scope()));
        if (consumer == null) {
            return;
        } else if (old != null && old.consumer != null) {
            consumer.close();
            old.shuffled = true;
            return;
        }
        Source s = old == null ? wanted : old;
        if (old == null) {
            sources.add(s);
        }
        if (s.place.isTopic() && (old == null || !old.changes(wanted).isEmpty() || !old.kind.equals(wanted.kind))
            && workers.stream().anyMatch(x -> x.sentTo.contains(wanted.place))) {
            s.history.add("created-before-commit");
        }
        s.place = wanted.place;
        s.kind = wanted.kind;
        s.selector = wanted.selector;
        s.noLocal = wanted.noLocal;
        s.worker = w;
        s.consumer = consumer;
    }

    private static String foreign(Place place, Worker w) {
        return place.owner() == null || place.owner() == w.link ? "" : " foreign";
    }

    private String usage(Source s) {
        if (s.consumer != null) {
            return " active";
        }
        return workers.stream().anyMatch(w -> w.holds.contains(s)) ? " held" : " idle";
    }

    private void closeConsumer(Source s) throws JMSException {
        if (s != null && !closesLate(s)) {
            drainUnacknowledged(s.worker);
            log.attempt("close consumer of " + s + " " + s.worker, s.consumer::close);
            detach(s);
        }
    }

    /** ActiveMQ's client keeps a closed consumer, which goes on prefetching, until its transaction ends. */
    private boolean closesLate(Source s) {
        return run.vendor() instanceof Classic && s.worker.mode.equals("transacted") && s.worker.holds.contains(s);
    }

    private void detach(Source s) {
        s.history.add("detach");
        s.scrambled |= s.history.contains("recover-client") && run.vendor() instanceof OpenMq;
        if (run.vendor() instanceof Classic) {
            // Classic puts returned messages before older ones that the selector has skipped.
            s.scrambled |= !s.place.isTopic() && s.selector != null;
            s.shuffled |= s.noLocal; // the brokers may keep different messages, so compare all of them
        }
        s.consumer = null;
        s.worker = null;
        if (s.kind.matches("plain|shared")) {
            sources.remove(s);
        }
    }

    private void unsubscribe() throws JMSException {
        Worker w = worker();
        Source wanted = new Source();
        wanted.kind = "durable";
        wanted.name = dice.of("sub", "sub", "sub.b");
        wanted.clientId = w.link.clientId();
        Source s = sources.stream().filter(x -> x.sameName(wanted)).findFirst().orElse(null);
        if (log.attempt("unsubscribe " + wanted.name + " id=" + wanted.clientId + " " + w
            + (s == null ? " missing" : " exists=" + s.kind + usage(s)),
            () -> w.session.unsubscribe(run.scope() + wanted.name))) {
            sources.remove(s);
        }
    }

    private void receive() throws JMSException {
        if (consumed().isEmpty()) {
            consume();
        } else {
            receive(dice.pick(consumed()), dice.of(1, 2, 3, ALL, ALL));
        }
    }

    private void receive(Source s, int most) throws JMSException {
        Worker w = s.worker;
        String reader = s + " " + w + (s.noLocal && run.vendor() instanceof Classic ? " no-local" : "");
        boolean ordered = !s.shuffled && !s.scrambled;
        List<Message> got = messages.receive(reader, s.consumer, s.place.destination(), most, ordered);
        s.shuffled = false;
        if (run.vendor() instanceof Classic) {
            s.history.add("in-" + w.mode);
        }
        if (!got.isEmpty()) {
            w.last = got.get(got.size() - 1);
            w.holds.add(s);
        }
    }

    private void settle() throws JMSException {
        Worker w = worker();
        boolean transacted = w.mode.equals("transacted");
        boolean toDeleted = w.sentTo.stream().anyMatch(deleted::contains);
        w.sentTo.clear();
        if (dice.percent(45)) {
            String call = transacted ? "rollback" : "recover";
            // Artemis's recover() counts a failure for a consumer's next message, if that happens to be prefetched.
            for (Source s : consumed()) {
                if (s.worker == w && !transacted && (w.mode.equals("none") || run.vendor() instanceof Artemis)) {
                    receive(s, ALL);
                }
            }
            log.attempt(call + " " + w, transacted ? w.session::rollback : w.session::recover);
            consumed().stream().filter(s -> s.worker == w).forEach(w.holds::add);
            giveBack(w, call + "-" + w.mode);
        } else if (transacted) {
            log.attempt("commit " + w + (toDeleted ? " to-deleted" : ""), w.session::commit);
            w.holds.clear();
        } else if (w.last != null) {
            w.refused = !log.attempt("acknowledge " + w + (w.refused ? " after-refusal" : ""), w.last::acknowledge);
            w.last = null;
            if (!w.mode.equals("individual")) {
                w.holds.clear();
            }
        }
    }

    private void browse() throws JMSException {
        Source s = dice.pick(sources.stream().filter(x -> x.kind.equals("queue")).toList());
        if (s == null || s.consumer != null && s.worker.mode.equals("none")) {
            return;
        }
        // Open MQ's client sends the acknowledgements of DUPS_OK_ACKNOWLEDGE on a timer.
        if (run.vendor() instanceof OpenMq
            && workers.stream().anyMatch(x -> x.mode.equals("dups-ok") && x.holds.contains(s))) {
            return;
        }
        Worker w = worker();
        String selector = dice.of(null, Selectors.generate(dice, false), Selectors.generate(dice, false),
            dice.percent(20) ? Selectors.invalid(dice) : "");
        String usage = usage(s);
        List<Messages.Seen> seen = new ArrayList<>();
        log.query("browse " + s + usage + foreign(s.place, w) + " selector=" + selector, () -> {
            try (QueueBrowser browser = w.session.createBrowser((Queue) s.place.destination(), selector)) {
                for (Enumeration<?> all = browser.getEnumeration(); all.hasMoreElements();) {
                    seen.add(messages.see((Message) all.nextElement()));
                }
            }
            if (s.scrambled) {
                seen.sort((a, b) -> a.n() - b.n());
            }
            return Map.of("result", "ok", "messages", seen.stream().map(Messages.Seen::n).toList());
        });
        if (usage.equals(" idle")) {
            seen.forEach(message -> messages.record("browsed " + s, message));
        }
    }

    private void createTemporary() throws JMSException {
        Worker w = worker();
        boolean topic = dice.percent(35);
        String name = (topic ? "temp-topic" : "temp-queue") + ++serial;
        Destination d = log.open("create " + name,
            () -> topic ? w.session.createTemporaryTopic() : w.session.createTemporaryQueue());
        if (d != null) {
            log.alias(topic ? ((Topic) d).getTopicName() : ((Queue) d).getQueueName(), name);
            addPlace(new Place(name, d, w.link));
        }
    }

    private void deleteTemporary() {
        Place place = dice.pick(places.stream().filter(p -> p.owner() != null).toList());
        if (place != null) {
            delete(place);
        }
    }

    private void delete(Place place) {
        List<String> users = sources.stream().filter(s -> s.place == place).map(s -> s.kind + usage(s)).toList();
        Destination d = place.destination();
        if (log.attempt("delete " + place.name() + " " + users,
            d instanceof TemporaryQueue queue ? queue::delete : ((TemporaryTopic) d)::delete)) {
            deleted.add(place);
        }
        places.remove(place);
        sources.removeIf(s -> s.place == place);
    }

    private void pause() throws JMSException {
        Source s = dice.pick(consumed());
        if (s != null) {
            Connection connection = s.worker.link.connection();
            log.attempt("stop", connection::stop);
            send();
            log.attempt("start", connection::start);
        }
    }

    @Override
    void finish() throws JMSException {
        for (Source s : consumed()) {
            receive(s, ALL);
        }
        for (Worker w : List.copyOf(workers)) {
            closeSession(w);
        }
        for (Source s : List.copyOf(sources)) {
            Link link = s.name == null ? s.place.owner() : links.stream()
                .filter(l -> Objects.equals(l.clientId(), s.clientId)).findFirst().orElse(null);
            if (link == null) {
                link = s.name == null && !links.isEmpty() ? links.get(0) : connect(s.name == null ? null : s.clientId);
            }
            if (link == null || log.stuck()) {
                return;
            }
            Worker w = openSession(link, "auto", Session.AUTO_ACKNOWLEDGE);
            s.selector = s.name == null ? null : s.selector;
            attach(w, s, s);
            if (s.consumer != null) {
                receive(s, ALL);
                closeConsumer(s);
            }
            if (s.name != null) {
                log.attempt("unsubscribe " + s.name + " at the end", () -> w.session.unsubscribe(run.scope() + s.name));
            }
        }
    }
}
