import java.io.File;
import java.io.IOException;
import java.io.OutputStream;
import org.apache.activemq.broker.BrokerFactory;
import org.apache.activemq.broker.BrokerService;
import org.apache.activemq.store.kahadb.KahaDBPersistenceAdapter;

/**
 * Runs ActiveMQ Classic until the standard input ends, and prints "ready" when it serves.
 *
 * <p>The arguments are the data directory, the addresses for OpenWire and for AMQP, and optionally an activemq.xml
 * that has no connectors. The store is a KahaDB that syncs every commit.
 */
public final class ClassicBroker {
    private ClassicBroker() {
    }

    /** Runs the broker. */
    public static void main(String[] args) throws Exception {
        BrokerService broker = args.length > 3 ? BrokerFactory.createBroker("xbean:file:" + args[3])
            : new BrokerService();
        useDirectory(broker, new File(args[0]));
        broker.setUseJmx(false);
        broker.setSchedulerSupport(true);
        broker.addConnector("tcp://" + args[1]);
        broker.addConnector("amqp://" + args[2]);
        broker.start();
        broker.waitUntilStarted();
        System.out.println("ready");
        System.in.transferTo(OutputStream.nullOutputStream());
        Runtime.getRuntime().halt(0);
    }

    private static void useDirectory(BrokerService broker, File data) throws IOException {
        KahaDBPersistenceAdapter store = new KahaDBPersistenceAdapter();
        store.setDirectory(new File(data, "kahadb"));
        store.setJournalDiskSyncStrategy("always");
        broker.setDataDirectoryFile(data);
        broker.setPersistenceAdapter(store);
    }
}
