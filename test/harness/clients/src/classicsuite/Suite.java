import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.OutputStream;
import java.io.PrintStream;
import java.net.URI;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Timer;
import java.util.TimerTask;
import org.apache.activemq.broker.BrokerService;
import org.apache.activemq.transport.MutexTransport;
import org.apache.activemq.transport.ResponseCorrelator;
import org.apache.activemq.transport.Transport;
import org.apache.activemq.transport.TransportFactory;
import org.apache.activemq.transport.TransportServer;
import org.apache.activemq.util.ServiceSupport;
import org.junit.runner.Description;
import org.junit.runner.JUnitCore;
import org.junit.runner.Request;
import org.junit.runner.manipulation.Filter;
import org.junit.runner.notification.Failure;
import org.junit.runner.notification.RunListener;

/**
 * Runs classes of ActiveMQ's own tests, and sends their vm: connections over TCP to a new broker for each test.
 *
 * <p>The first argument is "classic" or "oncemq", and the others are classes below org.apache.activemq. For OncemQ it
 * prints "suite broker" and reads an address. For each test that connected or failed, it prints "suite", the test
 * and its failure, with a tab before the failure. The last line is "suite end".
 */
public final class Suite extends RunListener {
    private static final String PACKAGE = "org.apache.activemq.";
    private static final long TEST_LIMIT_MILLIS = 100_000;

    private final PrintStream out = System.out;
    private final BufferedReader in = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
    private final Timer timer = new Timer(true);
    private final List<Transport> transports = new ArrayList<>();
    private final boolean usesClassic;
    private BrokerService classic;
    private String address;
    private volatile String failure;
    private TimerTask limit;

    private Suite(boolean usesClassic) {
        this.usesClassic = usesClassic;
    }

    /** Runs the tests. */
    public static void main(String[] args) throws Exception {
        Suite suite = new Suite(args[0].equals("classic"));
        System.setOut(new PrintStream(OutputStream.nullOutputStream()));
        TransportFactory.registerTransportFactory("vm", suite.new Detour());
        JUnitCore junit = new JUnitCore();
        junit.addListener(suite);
        for (String name : Arrays.copyOfRange(args, 1, args.length)) {
            junit.run(Request.aClass(Class.forName(PACKAGE + name)).filterWith(new Usable()));
        }
        suite.out.println("suite end");
        Runtime.getRuntime().halt(0);
    }

    @Override
    public void testStarted(Description test) {
        failure = "";
        Thread runner = Thread.currentThread();
        limit = new TimerTask() {
            @Override
            public void run() {
                failure = "it did not end";
                runner.interrupt();
            }
        };
        timer.schedule(limit, TEST_LIMIT_MILLIS, TEST_LIMIT_MILLIS);
    }

    @Override
    public void testFailure(Failure f) {
        if (failure.isEmpty()) {
            failure = f.getException().toString().replaceAll("\\s+", " ");
        }
    }

    @Override
    public synchronized void testFinished(Description test) throws Exception {
        limit.cancel();
        Thread.interrupted();
        if (address == null && failure.isEmpty()) {
            return;
        }
        out.println("suite " + test.getClassName().replace(PACKAGE, "") + "." + test.getMethodName() + "\t" + failure);
        address = null;
        transports.forEach(ServiceSupport::dispose);
        transports.clear();
        if (classic != null) {
            classic.stop();
            classic = null;
        }
    }

    private synchronized Transport connectToBroker() throws Exception {
        if (address == null && usesClassic) {
            classic = new BrokerService();
            classic.setBrokerName("reference");
            classic.setPersistent(false);
            classic.setUseJmx(false);
            address = "127.0.0.1:" + classic.addConnector("tcp://127.0.0.1:0").getServer().getSocketAddress().getPort();
            classic.start();
        } else if (address == null) {
            out.println("suite broker");
            address = in.readLine();
        }
        Transport transport = TransportFactory.compositeConnect(new URI("tcp://" + address));
        transports.add(transport);
        return transport;
    }

    /** Leaves out the tests that stop the vm: server, and one that looks for a broker in this JVM. */
    private static final class Usable extends Filter {
        @Override
        public boolean shouldRun(Description test) {
            String name = test.getDisplayName();
            return !name.contains("BrokerClose") && !name.contains("ServerClose")
                && !name.startsWith("testDuplicate(" + PACKAGE + "JmsQueueComposite");
        }

        @Override
        public String describe() {
            return "usable over TCP";
        }
    }

    /** Takes the place of the vm: transport. */
    private final class Detour extends TransportFactory {
        @Override
        public Transport doConnect(URI location) throws Exception {
            return new ResponseCorrelator(new MutexTransport(connectToBroker()));
        }

        @Override
        public Transport doCompositeConnect(URI location) throws Exception {
            return connectToBroker();
        }

        @Override
        public TransportServer doBind(URI location) throws IOException {
            throw new IOException("this test needs a broker of its own");
        }
    }
}
