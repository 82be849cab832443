import java.util.Arrays;
import java.util.HashMap;
import java.util.Map;
import java.util.Objects;
import java.util.Random;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import org.hornetq.api.core.SimpleString;
import org.hornetq.api.core.TransportConfiguration;
import org.hornetq.api.core.client.ClientConsumer;
import org.hornetq.api.core.client.ClientMessage;
import org.hornetq.api.core.client.ClientProducer;
import org.hornetq.api.core.client.ClientRequestor;
import org.hornetq.api.core.client.ClientSession;
import org.hornetq.api.core.client.ClientSessionFactory;
import org.hornetq.api.core.client.HornetQClient;
import org.hornetq.api.core.client.ServerLocator;
import org.hornetq.api.core.management.ManagementHelper;

/**
 * Uses the core API of HornetQ. The arguments are "host:port", a prefix for queue names, and optional parameters of the
 * connector, joined as in a URL. It prints "ok NAME" for each case, and throws at the first failure.
 */
public final class CoreApi {
    private static final long WAIT = 60_000;

    private CoreApi() {
    }

    /** Runs all cases. */
    public static void main(String[] args) throws Exception {
        Map<String, Object> parameters = new HashMap<>();
        String settings = "host=" + args[0].replace(":", "&port=") + (args.length > 2 ? "&" + args[2] : "");
        for (String setting : settings.split("&")) {
            parameters.put(setting.split("=")[0], setting.split("=")[1]);
        }
        ServerLocator locator = HornetQClient.createServerLocatorWithoutHA(
            new TransportConfiguration("org.hornetq.core.remoting.impl.netty.NettyConnectorFactory", parameters));
        locator.setCallTimeout(WAIT);
        locator.setCompressLargeMessage(true);
        locator.setConfirmationWindowSize(1024);
        locator.setBlockOnDurableSend(false);
        try {
            ClientSessionFactory factory = locator.createSessionFactory();
            transaction(factory.createTransactedSession(), args[1] + "-a", args[1] + "-b");
            multicast(factory.createSession(), args[1] + "-multicast");
            management(factory.createSession());
            confirmed(factory.createSession(), args[1] + "-confirmed");
        } finally {
            locator.close();
        }
    }

    private static void check(Object got, Object want) {
        if (!Objects.equals(got, want)) {
            throw new AssertionError("want " + want + ", got " + got);
        }
    }

    /** The client leaves the address out of a message that goes where the session's first one went. */
    private static void transaction(ClientSession session, String first, String second) throws Exception {
        session.createQueue(first, first, true);
        session.createQueue(second, second, true);
        ClientProducer producer = session.createProducer();
        for (String address : new String[] {first, second, first}) {
            producer.send(address, session.createMessage(true));
        }
        session.commit();
        check(session.queueQuery(new SimpleString(first)).getMessageCount(), 2L);
        ClientConsumer consumer = session.createConsumer(second, "HQDurable = 'DURABLE'");
        session.start();
        consumer.receive(WAIT).acknowledge();
        session.rollback();
        ClientMessage again = consumer.receive(WAIT);
        check(again.getDeliveryCount() + " " + again.getAddress(), "2 " + second);
        again.acknowledge();
        session.commit();
        check(consumer.receiveImmediate(), null);
        session.deleteQueue(first);
        session.close();
        System.out.println("ok transaction");
    }

    private static void multicast(ClientSession session, String address) throws Exception {
        session.createQueue(address, address + "-kept", true);
        session.createTemporaryQueue(address, address + "-temporary");
        byte[] body = new byte[500_000];
        new Random(1).nextBytes(body);
        ClientMessage message = session.createMessage(true);
        message.getBodyBuffer().writeBytes(body);
        session.createProducer(address).send(message);
        session.start();
        for (String queue : new String[] {"-kept", "-temporary"}) {
            byte[] got = new byte[body.length];
            ClientMessage received = session.createConsumer(address + queue).receive(WAIT);
            check(received.getObjectProperty("_HQ_LARGE_SIZE"), (long) body.length);
            received.getBodyBuffer().readBytes(got);
            check(Arrays.equals(got, body), true);
        }
        session.close();
        System.out.println("ok multicast");
    }

    private static void management(ClientSession session) throws Exception {
        session.start();
        ClientMessage request = session.createMessage(false);
        ManagementHelper.putAttribute(request, "core.server", "queueNames");
        ClientMessage reply = new ClientRequestor(session, "jms.queue.hornetq.management").request(request, WAIT);
        check(ManagementHelper.isOperationResult(reply), true);
        check(ManagementHelper.hasOperationSucceeded(reply), false);
        check(ManagementHelper.getResult(reply).toString().contains("admin API"), true);
        session.close();
        System.out.println("ok management");
    }

    private static void confirmed(ClientSession session, String queue) throws Exception {
        session.createQueue(queue, queue, true);
        CountDownLatch pending = new CountDownLatch(100);
        session.setSendAcknowledgementHandler(message -> pending.countDown());
        ClientProducer producer = session.createProducer(queue);
        for (int i = 0; i < 100; i++) {
            producer.send(session.createMessage(true));
        }
        check(pending.await(WAIT, TimeUnit.MILLISECONDS), true);
        check(session.queueQuery(new SimpleString(queue)).getMessageCount(), 100L);
        session.close();
        System.out.println("ok confirmed");
    }
}
