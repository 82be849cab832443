import java.io.ByteArrayInputStream;
import java.io.ByteArrayOutputStream;
import java.util.Arrays;
import java.util.Objects;
import java.util.Random;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import org.apache.activemq.artemis.api.core.ActiveMQException;
import org.apache.activemq.artemis.api.core.ActiveMQExceptionType;
import org.apache.activemq.artemis.api.core.Message;
import org.apache.activemq.artemis.api.core.QueueConfiguration;
import org.apache.activemq.artemis.api.core.RoutingType;
import org.apache.activemq.artemis.api.core.SimpleString;
import org.apache.activemq.artemis.api.core.client.ActiveMQClient;
import org.apache.activemq.artemis.api.core.client.ClientConsumer;
import org.apache.activemq.artemis.api.core.client.ClientMessage;
import org.apache.activemq.artemis.api.core.client.ClientProducer;
import org.apache.activemq.artemis.api.core.client.ClientRequestor;
import org.apache.activemq.artemis.api.core.client.ClientSession;
import org.apache.activemq.artemis.api.core.client.ClientSessionFactory;
import org.apache.activemq.artemis.api.core.client.ServerLocator;
import org.apache.activemq.artemis.api.core.management.ManagementHelper;

/**
 * Uses the core API of Artemis. The arguments are "host:port", a prefix for queue names, and optional URL parameters.
 * It prints "ok NAME" for each case, and throws at the first failure.
 */
@SuppressWarnings({"deprecation", "removal"}) // 2.19 lacks the replacements
public final class CoreApi {
    private static final long WAIT = 60_000;

    private final ClientSessionFactory factory;
    private final ClientSession session;
    private final String name;

    private interface Action {
        void run() throws Exception;
    }

    private interface Case {
        void run(CoreApi api) throws Exception;
    }

    private CoreApi(ClientSessionFactory factory, String name) throws ActiveMQException {
        this.factory = factory;
        this.name = name;
        session = factory.createSession(true, true, 0);
        session.start();
    }

    /** Runs all cases. */
    public static void main(String[] args) throws Exception {
        run(args, "queue", "", CoreApi::queue);
        run(args, "transaction", "", CoreApi::transaction);
        run(args, "multicast", "", CoreApi::multicast);
        run(args, "requestor", "", CoreApi::requestor);
        run(args, "management", "", CoreApi::management);
        run(args, "refusals", "", CoreApi::refusals);
        run(args, "large", "", CoreApi::large);
        run(args, "compressed", "compressLargeMessage=true&consumerWindowSize=0", CoreApi::large);
        run(args, "confirmed", "confirmationWindowSize=1024&blockOnDurableSend=false", CoreApi::confirmed);
    }

    private static void run(String[] args, String name, String settings, Case test) throws Exception {
        String query = String.join("&", "callTimeout=" + WAIT, args.length > 2 ? args[2] : "", settings);
        try (ServerLocator locator = ActiveMQClient.createServerLocator(
                "tcp://" + args[0] + "?" + query.replace("&&", "&").replaceAll("&$", ""));
            ClientSessionFactory factory = locator.createSessionFactory()) {
            test.run(new CoreApi(factory, args[1] + "-" + name));
        }
        System.out.println("ok " + name);
    }

    private static void expect(Object got, Object want) {
        if (!Objects.equals(got, want)) {
            throw new AssertionError("got " + got + ", want " + want);
        }
    }

    private static void refused(ActiveMQExceptionType type, String text, Action action) throws Exception {
        try {
            action.run();
        } catch (ActiveMQException e) {
            expect(e.getType(), type);
            expect(e.getMessage().contains(text) ? text : e.getMessage(), text);
            return;
        }
        throw new AssertionError("not refused: " + text);
    }

    private static ClientMessage text(ClientSession on, String text) {
        ClientMessage message = on.createMessage(true);
        message.getBodyBuffer().writeString(text);
        return message;
    }

    private static String take(ClientConsumer consumer) throws ActiveMQException {
        return consumer.receive(WAIT).acknowledge().getBodyBuffer().readString();
    }

    private ClientProducer createQueue(ClientSession on) throws ActiveMQException {
        session.createQueue(new QueueConfiguration(name).setRoutingType(RoutingType.ANYCAST));
        return on.createProducer(name);
    }

    private long depth() throws ActiveMQException {
        return session.queueQuery(new SimpleString(name)).getMessageCount();
    }

    private void queue() throws Exception {
        session.createQueue(new QueueConfiguration(name));
        ClientProducer producer = session.createProducer(name);
        producer.send(text(session, "a").putIntProperty("n", 1));
        producer.send(text(session, "b").putIntProperty("n", 2));
        expect(depth(), 2L);
        try (ClientConsumer browser = session.createConsumer(name, true)) {
            expect(browser.receiveImmediate().getAddress(), name);
        }
        try (ClientConsumer consumer = session.createConsumer(name, "n = 2 AND AMQDurable = 'DURABLE'")) {
            expect(take(consumer), "b");
            expect(consumer.receiveImmediate(), null);
        }
        expect(depth(), 1L);
        session.deleteQueue(name);
        expect(session.queueQuery(new SimpleString(name)).isExists(), false);
    }

    private void transaction() throws Exception {
        ClientSession work = factory.createTransactedSession();
        ClientProducer producer = createQueue(work);
        for (String body : new String[] {"a", "b"}) {
            producer.send(text(work, "first").putStringProperty(Message.HDR_DUPLICATE_DETECTION_ID.toString(), "id"));
            producer.send(text(work, body));
            work.commit();
        }
        expect(depth(), 3L);
        ClientConsumer consumer = work.createConsumer(name);
        work.start();
        expect(take(consumer), "first");
        work.rollback();
        expect(consumer.receive(WAIT).acknowledge().getDeliveryCount(), 2);
        expect(consumer.receive(WAIT).acknowledge().getDeliveryCount(), 1);
        work.commit();
        expect(depth(), 1L);
    }

    private void multicast() throws Exception {
        QueueConfiguration all = new QueueConfiguration(name + ".all").setAddress(name);
        session.createQueue(all.setRoutingType(RoutingType.MULTICAST));
        session.createQueue(new QueueConfiguration(name + ".eu.only").setAddress(name).setFilterString("eu"));
        expect(session.addressQuery(new SimpleString(name)).getQueueNames().size(), 2);
        ClientProducer producer = session.createProducer(name);
        producer.send(text(session, "a").putBooleanProperty("eu", false));
        producer.send(text(session, "b").putBooleanProperty("eu", true));
        expect(take(session.createConsumer(name + ".all")), "a");
        expect(take(session.createConsumer(name + "::" + name + ".eu.only")), "b");
        session.createConsumer(name + ".all").close();
        refused(ActiveMQExceptionType.QUEUE_EXISTS, "exists already", () -> session.createQueue(all));
    }

    private void requestor() throws Exception {
        createQueue(session);
        ClientSession server = factory.createSession();
        ClientProducer replies = server.createProducer();
        server.createConsumer(name).setMessageHandler(request -> {
            try {
                replies.send(request.getStringProperty("JMSReplyTo"), text(server, "reply"));
            } catch (ActiveMQException e) {
                throw new IllegalStateException(e);
            }
        });
        server.start();
        ClientRequestor requestor = new ClientRequestor(session, name);
        expect(requestor.request(text(session, "request"), WAIT).getBodyBuffer().readString(), "reply");
        requestor.close();
    }

    private void management() throws Exception {
        ClientRequestor requestor = new ClientRequestor(session, "activemq.management");
        ClientMessage request = session.createMessage(false);
        ManagementHelper.putOperationInvocation(request, "broker", "getQueueNames");
        ClientMessage reply = requestor.request(request, WAIT);
        expect(ManagementHelper.isOperationResult(reply), true);
        expect(ManagementHelper.hasOperationSucceeded(reply), false);
        expect(ManagementHelper.getResult(reply).toString().contains("admin API"), true);
        requestor.close();
    }

    private void refusals() throws Exception {
        ActiveMQExceptionType unsupported = ActiveMQExceptionType.UNSUPPORTED_PACKET;
        QueueConfiguration queue = new QueueConfiguration(name).setRoutingType(RoutingType.ANYCAST);
        refused(unsupported, "exclusive", () -> session.createQueue(new QueueConfiguration(name).setExclusive(true)));
        refused(unsupported, "another name", () -> session.createQueue(queue.setAddress("other")));
        refused(unsupported, "a filter", () -> session.createQueue(queue.setAddress(name).setFilterString("n = 1")));
        refused(unsupported, "management", () -> session.createProducer("activemq.management").send(text(session, "")));
        refused(ActiveMQExceptionType.QUEUE_DOES_NOT_EXIST, name, () -> session.createConsumer(name));
        createQueue(session);
        refused(ActiveMQExceptionType.INVALID_FILTER_EXPRESSION, "AMQSize",
            () -> session.createConsumer(name, "AMQSize > 1"));
    }

    private void large() throws Exception {
        ClientProducer producer = createQueue(session);
        ClientConsumer consumer = session.createConsumer(name);
        byte[] body = new byte[1_500_000];
        for (int round = 0; round < 2; round++) {
            ClientMessage message = session.createMessage(true);
            message.setBodyInputStream(new ByteArrayInputStream(body));
            producer.send(message);
            ByteArrayOutputStream got = new ByteArrayOutputStream();
            ClientMessage received = consumer.receive(WAIT).acknowledge();
            expect(received.getObjectProperty(Message.HDR_LARGE_BODY_SIZE), (long) body.length);
            received.saveToOutputStream(got);
            expect(Arrays.equals(got.toByteArray(), body), true);
            new Random(1).nextBytes(body);
        }
    }

    private void confirmed() throws Exception {
        ClientProducer producer = createQueue(session);
        CountDownLatch done = new CountDownLatch(100);
        for (int i = 0; i < 100; i++) {
            producer.send(text(session, "a"), message -> done.countDown());
        }
        expect(done.await(WAIT, TimeUnit.MILLISECONDS), true);
        expect(depth(), 100L);
    }
}
