import jakarta.jms.Connection;
import jakarta.jms.Message;
import jakarta.jms.MessageConsumer;
import jakarta.jms.MessageProducer;
import jakarta.jms.Session;
import jakarta.resource.spi.ManagedConnection;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.stream.IntStream;
import javax.transaction.xa.XAResource;

/** Uses GlassFish's resource adapter as a server does: pooled connections and message-driven beans. */
public final class ResourceAdapterCheck {
    private final String address;
    private final Container container;
    private final ManagedConnection pooled;

    private ResourceAdapterCheck(String address) throws Exception {
        this.address = address;
        container = new Container(address, false);
        pooled = container.pooled("pool");
    }

    /** Takes the broker's address. */
    public static void main(String[] args) throws Exception {
        ResourceAdapterCheck check = new ResourceAdapterCheck(args[0]);
        check.forwardWithXa();
        check.deadLetter();
        check.shareInACluster();
        System.exit(0);
    }

    private static List<String> numbers(int count) {
        return IntStream.range(0, count).mapToObj(String::valueOf).toList();
    }

    private static void send(ManagedConnection from, String name, boolean topic, List<String> texts) throws Exception {
        try (Connection connection = (Connection) from.getConnection(null, null)) {
            Session session = connection.createSession(false, Session.AUTO_ACKNOWLEDGE);
            MessageProducer producer =
                session.createProducer(topic ? session.createTopic(name) : session.createQueue(name));
            for (String text : texts) {
                producer.send(session.createTextMessage(text));
            }
        }
    }

    /** Receives some messages, and any further one that follows within a second. */
    private List<String> receive(String queue, int count) throws Exception {
        List<String> texts = new ArrayList<>();
        try (Connection connection = (Connection) pooled.getConnection(null, null)) {
            Session session = connection.createSession(false, Session.AUTO_ACKNOWLEDGE);
            MessageConsumer consumer = session.createConsumer(session.createQueue(queue));
            connection.start();
            for (Message m = consumer.receive(60_000); m != null;
                m = consumer.receive(texts.size() < count ? 60_000 : 1000)) {
                texts.add(m.getBody(String.class));
            }
        }
        return texts;
    }

    /** A bean forwards each message in a distributed transaction, after rolling back its first delivery. */
    private void forwardWithXa() throws Exception {
        send(pooled, "in", false, numbers(20));
        Runnable stop = container.deploy("Queue", "in", true, (message, transaction) -> {
            if (!message.getJMSRedelivered()) {
                return null;
            }
            ManagedConnection own = container.pooled(transaction); // a connection serves one transaction at a time
            Container.Branch branch = new Container.Branch(own.getXAResource(), transaction, "sending");
            branch.resource().start(branch, XAResource.TMNOFLAGS);
            send(own, "out", false, List.of(message.getBody(String.class)));
            branch.resource().end(branch, XAResource.TMSUCCESS);
            return branch;
        });
        List<String> got = receive("out", 20);
        stop.run();
        boolean once = new HashSet<>(got).equals(new HashSet<>(numbers(20)));
        System.out.println("forwarded once: " + (once ? got.size() : got));
    }

    /** The adapter gives up on a message for which a bean always fails. */
    private void deadLetter() throws Exception {
        send(pooled, "failing", false, List.of("poison"));
        Runnable stop = container.deploy("Queue", "failing", false, (message, transaction) -> {
            throw new IllegalStateException("this bean always fails");
        });
        System.out.println("dead letter: " + String.join(" ", receive("DLQ.failing", 1)));
        stop.run();
    }

    /** The instances of a bean in a cluster of servers get each message of a topic once between them. */
    private void shareInACluster() throws Exception {
        BlockingQueue<String> got = new LinkedBlockingQueue<>();
        for (int server = 0; server < 2; server++) {
            new Container(address, true).deploy("Topic", "news", false, (message, transaction) -> {
                got.add(message.getBody(String.class));
                return null;
            });
        }
        List<String> distinct = new ArrayList<>();
        for (String text : numbers(10)) {
            send(pooled, "news", true, List.of(text));
            distinct.add(got.take());
        }
        System.out.println("shared by the cluster: " + (distinct.equals(numbers(10)) ? distinct.size() : distinct));
    }
}
