package io.github.oncemq.jms;

import jakarta.jms.Connection;
import java.io.File;
import java.net.URI;
import java.util.HashMap;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.BiFunction;
import org.apache.qpid.jms.JmsConnectionExtensions;
import org.apache.qpid.jms.meta.JmsConnectionInfo;
import org.apache.qpid.jms.provider.ProviderException;
import org.apache.qpid.jms.provider.amqp.AmqpProvider;
import org.apache.qpid.jms.provider.exceptions.ProviderIOException;
import org.apache.qpid.proton.amqp.Symbol;

/** What a connection and a node tell each other about themselves. Each ignores what it does not know. */
final class OpenProperties {
    private OpenProperties() {}

    /** Adds our properties to the application's, which take precedence. A null name means the program's. */
    static void announce(JmsConnectionInfo info, URI uri, String name, int handlers) {
        Map<String, Object> ours = new HashMap<>();
        // A JMS transaction begins with its receive, so it looks idle for as long as its handler works.
        ours.put("oncemq:long-transactions", true);
        ours.put("oncemq:tag-flags", true);
        if (handlers > 0) { // the connection is a worker's
            ours.put("oncemq:handlers", handlers);
        }
        if (alwaysFailsOver(uri)) {
            ours.put("oncemq:reconnects", true); // a slow node may send it away
        }
        ours.put("oncemq:name", name == null ? programName() : name);
        // With these two, an attempt replaces the lost connection, whose client ID the cluster may still hold.
        ours.put("oncemq:nonce", UUID.randomUUID());
        AtomicLong attempts = new AtomicLong();
        BiFunction<Connection, URI, Object> application =
                info.getExtensionMap().get(JmsConnectionExtensions.AMQP_OPEN_PROPERTIES);
        info.getExtensionMap().put(JmsConnectionExtensions.AMQP_OPEN_PROPERTIES, (connection, node) -> {
            Map<Object, Object> properties = new HashMap<>(ours);
            properties.put("oncemq:attempt", attempts.incrementAndGet());
            Object more = application == null ? null : application.apply(connection, node);
            if (more != null) {
                properties.putAll((Map<?, ?>) more);
            }
            return properties;
        });
    }

    /** Refuses a node of a release before v0.9.0. A build from source has "devel" or v0.0.0, whatever its age. */
    static void checkVersion(AmqpProvider node) throws ProviderException {
        Map<Symbol, Object> said = node.getProtonConnection().getRemoteProperties();
        String release =
                said == null ? "" : said.get(Symbol.valueOf("product")) + " " + said.get(Symbol.valueOf("version"));
        if (release.matches("OncemQ v0\\.[1-8]\\..*")) {
            throw new ProviderIOException(
                    node.getRemoteURI().getAuthority() + " runs " + release + ": upgrade the nodes to v0.9.0 or later");
        }
    }

    /** Returns the first 32 bytes of the base name of the jar, source file or main class, in ASCII. */
    private static String programName() {
        String command = System.getProperty("sun.java.command", "java");
        String classPath = System.getProperty("java.class.path", "");
        // With -jar, the class path is that file, whose path may have spaces.
        boolean runsJar = !classPath.isEmpty() && (command + " ").startsWith(classPath + " ");
        String mainClass = command.split(" ", 2)[0];
        // With "java Worker.java", the main class is the JDK's launcher.
        String file = System.getProperty("jdk.launcher.sourcefile", runsJar ? classPath : null);
        String name = file != null ? new File(file).getName() : mainClass.substring(mainClass.lastIndexOf('.') + 1);
        return name.substring(0, Math.min(name.length(), 32)).replaceAll("[^ -~]", "?");
    }

    private static boolean alwaysFailsOver(URI uri) {
        return "failover".equals(uri.getScheme()) && !uri.toString().matches(".*failover.maxReconnectAttempts=\\d.*");
    }
}
