package io.github.oncemq.junit;

import java.io.IOException;
import java.net.URLEncoder;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.List;
import java.util.regex.Pattern;
import java.util.stream.Collectors;
import java.util.stream.LongStream;
import java.util.stream.Stream;
import org.junit.jupiter.api.extension.AfterAllCallback;
import org.junit.jupiter.api.extension.AfterEachCallback;
import org.junit.jupiter.api.extension.BeforeAllCallback;
import org.junit.jupiter.api.extension.BeforeEachCallback;
import org.junit.jupiter.api.extension.ExtensionContext;

/**
 * A JUnit extension that runs real nodes on the loopback interface, without users or TLS:
 *
 * <pre>&#64;RegisterExtension
 * static final OncemqCluster CLUSTER = new OncemqCluster(3);</pre>
 *
 * <p>In a static field, the tests of a class share the nodes and their messages. In an instance field, each test gets
 * empty nodes. The binary is named by the system property {@code oncemq.binary}, or else by the environment variable
 * {@code ONCEMQ}, or else it is {@code oncemq} on the PATH.
 *
 * <p>Each wait throws IllegalStateException after two minutes, or if a node has exited by itself. The methods for tests
 * are safe for use by several threads, but classes that run in parallel need a cluster each.
 */
public final class OncemqCluster implements BeforeAllCallback, BeforeEachCallback, AfterEachCallback, AfterAllCallback {
    private static final Duration PATIENCE = Duration.ofMinutes(2);
    private static final long POLL_MILLIS = 20;
    private static final Pattern LEADER = Pattern.compile("\"role\":\\s*\"leader\"");
    private static final Pattern DEPTH = Pattern.compile("\"depth\":\\s*(\\d+)");

    private final Ports ports = new Ports();
    private final List<OncemqNode> nodes = new ArrayList<>();
    private final Thread killer = new Thread(() -> nodes.forEach(OncemqNode::kill));
    private final Path definitions; // null if there are none
    private String owner; // the class or test with which the nodes end; null if there is none
    private Path directory; // null while there are no nodes

    /** Chooses the ports of 1, 3 or 5 nodes. They start before the first test. */
    public OncemqCluster(int size) {
        this(size, null);
    }

    /**
     * Also names a file for {@code oncemq def apply}, or null. A node applies it at each start, before it admits
     * clients, and skips its users, roles and bridges. A bad file makes the cluster's start fail.
     */
    public OncemqCluster(int size, Path definitions) {
        this.definitions = definitions;
        if (size != 1 && size != 3 && size != 5) {
            throw new IllegalArgumentException("the cluster's size is " + size + ": want 1, 3 or 5");
        }
        for (int id = 1; id <= size; id++) {
            nodes.add(new OncemqNode(id, ports));
        }
    }

    /**
     * Starts empty nodes, and waits until they are ready. Only code that does not register the extension needs this.
     * It must call {@link #stop}, even if this method throws.
     */
    public synchronized void start() throws IOException {
        if (directory != null) {
            throw new IllegalStateException("the cluster has started already");
        }
        directory = Files.createTempDirectory("oncemq-junit-");
        Runtime.getRuntime().addShutdownHook(killer);
        String peers = nodes.stream().map(OncemqNode::peer).collect(Collectors.joining(","));
        for (OncemqNode node : nodes) {
            node.configure(directory, peers, definitions);
            node.start();
        }
        awaitReady();
    }

    /** Kills the nodes and deletes their data. It then throws IllegalStateException if one had exited by itself. */
    public synchronized void stop() throws IOException {
        if (directory == null) {
            return;
        }
        try {
            nodes.forEach(OncemqNode::checkNotFailed);
        } finally {
            nodes.forEach(OncemqNode::kill);
            deleteData();
            directory = null;
            Runtime.getRuntime().removeShutdownHook(killer);
        }
    }

    /** Returns the failover URI for OncemqConnectionFactory. It is known before the start, and never changes. */
    public String uri() {
        return nodes.stream().map(node -> "amqp://" + node.address())
                .collect(Collectors.joining(",", "failover:(", ")"));
    }

    /** Returns all nodes, including killed ones, in the order of the URI. */
    public List<OncemqNode> nodes() {
        return List.copyOf(nodes);
    }

    /** Waits until every node that is not killed is ready. That needs a majority. */
    public void awaitReady() {
        for (OncemqNode node : nodes) {
            await(node + " is ready", () -> node.isRunning() ? node.get("/readyz") : "");
        }
    }

    /** Waits until a node is the leader, and returns it. */
    public OncemqNode leader() {
        return await("there is a leader", () -> {
            for (OncemqNode node : nodes) {
                if (node.isRunning() && LEADER.matcher(node.get("/api/v1/status")).find()) {
                    return node;
                }
            }
            throw new IOException("no node leads; is a majority running?");
        });
    }

    /**
     * Returns the number of messages in a queue, or in the subscriptions {@code topic::name} of all users. That
     * includes those that consumers hold. It is 0 if there is no such queue or subscription.
     */
    public long depth(String queue) {
        String[] parts = queue.replaceFirst("^topic://", "").split("::", 2);
        if (parts.length == 1) {
            return depthsAt("/api/v1/queues/" + encode(queue)).findFirst().orElse(0);
        }
        return depthsAt("/api/v1/subscriptions?fields=depth&where=" + encode("topic=" + parts[0])
                + "&where=" + encode("name=" + parts[1])).sum();
    }

    private LongStream depthsAt(String path) {
        String answer = await("the leader answers " + path, () -> leader().get(path));
        return DEPTH.matcher(answer).results().mapToLong(depth -> Long.parseLong(depth.group(1)));
    }

    private static String encode(String text) {
        return URLEncoder.encode(text, StandardCharsets.UTF_8).replace("+", "%20");
    }

    private interface Probe<T> {
        T ask() throws IOException;
    }

    private <T> T await(String what, Probe<T> probe) {
        long began = System.nanoTime();
        while (true) {
            nodes.forEach(OncemqNode::checkNotFailed);
            try {
                return probe.ask();
            } catch (IOException e) {
                if (System.nanoTime() - began > PATIENCE.toNanos()) {
                    throw new IllegalStateException("timed out waiting until " + what, e);
                }
            }
            try {
                Thread.sleep(POLL_MILLIS);
            } catch (InterruptedException e) {
                Thread.currentThread().interrupt();
                throw new IllegalStateException("interrupted while waiting until " + what, e);
            }
        }
    }

    @Override
    public void beforeAll(ExtensionContext context) throws IOException {
        beforeEach(context);
    }

    @Override
    public synchronized void beforeEach(ExtensionContext context) throws IOException {
        if (directory == null) {
            owner = context.getUniqueId();
            start();
        }
    }

    @Override
    public synchronized void afterEach(ExtensionContext context) throws IOException {
        if (context.getUniqueId().equals(owner)) {
            owner = null;
            stop();
        }
    }

    @Override
    public void afterAll(ExtensionContext context) throws IOException {
        afterEach(context);
    }

    private void deleteData() throws IOException {
        try (Stream<Path> paths = Files.walk(directory)) {
            for (Path path : paths.sorted(Comparator.reverseOrder()).collect(Collectors.toList())) {
                Files.delete(path);
            }
        }
    }
}
