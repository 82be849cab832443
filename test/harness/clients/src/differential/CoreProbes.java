import java.util.Map;
import org.apache.activemq.artemis.api.core.ActiveMQException;
import org.apache.activemq.artemis.api.core.QueueConfiguration;
import org.apache.activemq.artemis.api.core.RoutingType;
import org.apache.activemq.artemis.api.core.SimpleString;
import org.apache.activemq.artemis.api.core.client.ClientConsumer;
import org.apache.activemq.artemis.api.core.client.ClientProducer;
import org.apache.activemq.artemis.api.core.client.ClientSession;

/** Short scenes of a {@link CoreProgram} on addresses of their own, so that a difference in one ends with it. */
final class CoreProbes {
    private final Run run;
    private final Transcript log;
    private final ClientSession session;
    private int serial;

    /** The session must send without transactions. */
    CoreProbes(Run run, ClientSession session) {
        this.run = run;
        this.session = session;
        log = run.log();
    }

    void play() throws ActiveMQException {
        SimpleString name = SimpleString.of(run.scope() + "probe" + ++serial);
        QueueConfiguration queue = QueueConfiguration.of(name).setRoutingType(RoutingType.ANYCAST);
        switch (run.dice().below(8)) {
            case 0 -> {
                try (ClientProducer producer = session.createProducer(name)) {
                    log.attempt("send to a missing address", () -> producer.send(session.createMessage(true)));
                }
                count("query the queue of an address that a send has created", name);
            }
            case 1 -> {
                log.attempt("create an anycast address", () -> session.createAddress(name, RoutingType.ANYCAST, false));
                count("query the queue of an anycast address", name);
            }
            case 2 -> create("with another name than its address", queue.setAddress(name.concat("-address")));
            case 3 -> create("with a filter", queue.setFilterString("n > 1"));
            case 4 -> create("with a setting",
                run.dice().percent(50) ? queue.setExclusive(true) : queue.setMaxConsumers(1));
            default -> share(queue.setAddress(name.concat("-address")).setRoutingType(RoutingType.MULTICAST));
        }
    }

    private void create(String how, QueueConfiguration queue) {
        log.attempt("create an anycast queue " + how, () -> session.createQueue(queue));
    }

    /** Records whether a queue exists, and how many messages it has. */
    void count(String call, SimpleString name) {
        log.query(call, () -> {
            ClientSession.QueueQuery info = session.queueQuery(name);
            return Map.of("result", info.isExists() ? info.getMessageCount() + " messages" : "missing");
        });
    }

    private void share(QueueConfiguration queue) throws ActiveMQException {
        queue.setDurable(run.dice().percent(50));
        log.attempt("create a shared queue durable=" + queue.isDurable(), () -> session.createSharedQueue(queue));
        try (ClientConsumer consumer = session.createConsumer(queue.getName());
            ClientProducer producer = session.createProducer(queue.getAddress())) {
            queue.setFilterString(run.dice().of(null, "n > 1"));
            log.attempt("create the shared queue again filter=" + queue.getFilterString(),
                () -> session.createSharedQueue(queue));
            producer.send(session.createMessage(true));
            count("query a shared queue", queue.getName());
            log.query("read it while stopped", () -> Map.of("result", consumer.receiveImmediate() == null));
        }
    }
}
