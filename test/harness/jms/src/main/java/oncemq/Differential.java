package oncemq;

import io.github.oncemq.jms.OncemqConnectionFactory;
import java.util.List;
import java.util.Map;
import org.apache.qpid.jms.JmsConnectionFactory;

/**
 * Runs every program of {@link Programs} through plain Qpid JMS and through the layer, with each set of URI options,
 * and compares what they observe. The first argument is a node's URI. With "--defaults-only" after it, no options are
 * tried. The exit status is 1 if there is a difference.
 */
public final class Differential {
    /** The URIs, with %s for the node. Options that do not affect each other share one. */
    private static final List<String> URIS = List.of(
            "failover:(%s)",
            "%s?jms.queuePrefix=app.q.&jms.topicPrefix=app.t.&jms.forceSyncSend=true&jms.awaitClientID=false"
                    + "&jms.messageIDPolicy.messageIDType=UUID&jms.requestTimeout=60000&jms.sendTimeout=60000",
            "failover:(%s?amqp.idleTimeout=30000)?jms.queuePrefix=queue://&jms.topicPrefix=topic://"
                    + "&jms.prefetchPolicy.all=0&jms.clientID=fixed&jms.populateJMSXUserID=true",
            "failover:(%s)?jms.prefetchPolicy.all=2&jms.forceAsyncSend=true&jms.forceAsyncAcks=true"
                    + "&jms.localMessagePriority=true&jms.redeliveryPolicy.maxRedeliveries=5"
                    + "&failover.randomize=true&failover.maxReconnectAttempts=20",
            "failover:(%s)?jms.presettlePolicy.presettleProducers=true&jms.prefetchPolicy.all=1"
                    + "&jms.validatePropertyNames=false&failover.nested.transport.tcpKeepAlive=true");

    private Differential() {}

    public static void main(String[] args) {
        int runs = 0;
        int failures = 0;
        List<String> forms = List.of(args).contains("--defaults-only") ? URIS.subList(0, 1) : URIS;
        for (String form : forms) {
            String uri = String.format(form, args[0]);
            JmsConnectionFactory plain = new JmsConnectionFactory(uri);
            JmsConnectionFactory layer = new OncemqConnectionFactory(uri);
            for (Map.Entry<String, Programs.Program> program : Programs.ALL.entrySet()) {
                Programs want = Programs.run(program.getValue(), plain);
                Programs got = Programs.run(program.getValue(), layer);
                runs++;
                // A program must work with plain Qpid JMS, or the comparison would show nothing.
                if (want.failed || want.seen.isEmpty() || !want.seen.equals(got.seen)) {
                    failures++;
                    System.out.printf("FAIL %s with %s%n  plain: %s%n  layer: %s%n",
                            program.getKey(), uri, want.seen, got.seen);
                }
            }
        }
        System.out.printf("%d programs with %d URIs: %d the same, %d failed%n",
                Programs.ALL.size(), forms.size(), runs - failures, failures);
        System.exit(failures == 0 ? 0 : 1);
    }
}
