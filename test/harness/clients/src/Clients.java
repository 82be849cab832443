import jakarta.jms.ConnectionFactory;
import jakarta.jms.Queue;
import jakarta.jms.Topic;
import jakarta.jms.XAConnectionFactory;
import java.lang.reflect.Array;
import java.lang.reflect.Method;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.stream.Collectors;

/**
 * Creates the administered objects of the client that the system property "client" names. It uses reflection, so that
 * the test programs compile against the JMS API alone.
 *
 * <p>Addresses are "host:port", separated by commas. Settings are "name=value", and a later one replaces an earlier
 * one. They are factory properties for Open MQ and URL parameters for Artemis and Qpid. For HornetQ they are bean
 * properties of the factory or, if it has no such property, parameters of the connectors. For ActiveMQ they are URL
 * parameters, and the prefix "failover." marks one of the failover transport.
 */
public final class Clients {
    private static final String HORNETQ = "org.hornetq.jms.client.HornetQ";
    private static final String ARTEMIS = "org.apache.activemq.artemis.jms.client.ActiveMQ";
    private static final String ACTIVEMQ = "org.apache.activemq.";

    private Clients() {
    }

    /** Returns the client's name in clients.txt, such as "artemis-2.57.0". */
    public static String name() {
        return System.getProperty("client");
    }

    /** Returns "imq", "hornetq", "artemis", "activemq" or "qpid". */
    public static String family() {
        return name().split("-")[0].replace("imqra", "imq").replace("classic", "activemq");
    }

    /** Reports whether the client implements all of JMS 2.0. */
    public static boolean hasJms2() {
        return !List.of("imq-4.5.2", "hornetq-2.3.25").contains(name()) && !family().equals("activemq");
    }

    /** Reports whether this is Artemis's client with HornetQ's protocol manager. */
    public static boolean playsHornetQ() {
        return name().endsWith("-hq");
    }

    /** Returns a factory with the vendor's defaults and the given settings. */
    public static ConnectionFactory factory(String addresses, String... settings) {
        return (ConnectionFactory) factoryOf("", addresses, settings);
    }

    /** Returns a factory of XA connections. Qpid JMS has none. */
    public static XAConnectionFactory xaFactory(String addresses, String... settings) {
        return (XAConnectionFactory) factoryOf("XA", addresses, settings);
    }

    /** Returns the settings with which this client fails over, followed by the given ones. */
    public static String[] failover(String... more) {
        List<String> all = new ArrayList<>();
        if (family().equals("hornetq") || family().equals("artemis")) {
            boolean old = family().equals("hornetq") || name().equals("artemis-2.19.1");
            all.addAll(List.of("ha=true", old ? "reconnectAttempts=-1" : "failoverAttempts=-1", "retryInterval=200",
                "connectionTTL=5000", "clientFailureCheckPeriod=1000"));
        } else if (family().equals("qpid")) {
            all.add("failover.maxReconnectAttempts=-1");
        } else if (family().equals("activemq")) {
            all.addAll(List.of("failover.randomize=false", "failover.maxReconnectDelay=500"));
        }
        all.addAll(List.of(more));
        return all.toArray(new String[0]);
    }

    /** Returns the queue of that name. */
    public static Queue queue(String name) {
        return (Queue) destination("Queue", name);
    }

    /** Returns the topic of that name. */
    public static Topic topic(String name) {
        return (Topic) destination("Topic", name);
    }

    /** Returns a factory of the given kind, which is "", "Queue", "Topic" or "XA". */
    static Object factoryOf(String kind, String addresses, String... settings) {
        Map<String, String> values = new LinkedHashMap<>();
        if (playsHornetQ()) {
            values.put("protocolManagerFactoryStr",
                "org.apache.activemq.artemis.core.protocol.hornetq.client.HornetQClientProtocolManagerFactory");
            values.put("enable1xPrefixes", "true");
        }
        for (String setting : settings) {
            String[] parts = setting.split("=", 2);
            values.put(parts[0], parts[1]);
        }
        String query = values.entrySet().stream().map(Object::toString).collect(Collectors.joining("&"));
        String suffix = query.isEmpty() ? "" : "?" + query;
        try {
            return switch (family()) {
                case "imq" -> openMq(kind, addresses, values);
                case "hornetq" -> hornetQ(kind.isEmpty() ? "JMS" : kind, addresses, values);
                case "artemis" -> create(ARTEMIS + kind + "ConnectionFactory", urls("tcp://", addresses) + suffix);
                case "activemq" -> activeMq(kind, addresses, suffix);
                case "qpid" -> create("org.apache.qpid.jms.JmsConnectionFactory",
                    (addresses.contains(",") || query.contains("failover.")
                        ? "failover:(amqp://" + addresses.replace(",", ",amqp://") + ")" : "amqp://" + addresses)
                        + suffix);
                default -> throw new IllegalArgumentException("unknown client " + name());
            };
        } catch (ReflectiveOperationException e) {
            throw new IllegalStateException("cannot create a connection factory of " + name(), e);
        }
    }

    private static String urls(String scheme, String addresses) {
        String list = scheme + addresses.replace(",", "," + scheme);
        return addresses.contains(",") ? "(" + list + ")" : list;
    }

    private static Object destination(String kind, String name) {
        String prefix = Map.of("imq", "com.sun.messaging.", "hornetq", HORNETQ, "artemis", ARTEMIS,
            "qpid", "org.apache.qpid.jms.Jms", "activemq", ACTIVEMQ + "command.ActiveMQ").get(family());
        try {
            if (playsHornetQ()) {
                return Class.forName(prefix + kind).getConstructor(String.class, String.class)
                    .newInstance("jms." + kind.toLowerCase(Locale.ROOT) + "." + name, name);
            }
            return create(prefix + kind, name);
        } catch (ReflectiveOperationException e) {
            throw new IllegalStateException("cannot create the destination " + name, e);
        }
    }

    private static Object create(String className, String argument) throws ReflectiveOperationException {
        return Class.forName(className).getConstructor(String.class).newInstance(argument);
    }

    /** An address may start with a scheme, such as "ssl://". */
    private static Object activeMq(String kind, String addresses, String query) throws ReflectiveOperationException {
        String url = Arrays.stream(addresses.split(",")).map(a -> a.contains("://") ? a : "tcp://" + a)
            .collect(Collectors.joining(","));
        if (addresses.contains(",") || query.contains("failover.")) {
            url = "failover:(" + url + ")";
        }
        String type = kind.equals("XA") ? "ActiveMQXAConnectionFactory" : "ActiveMQConnectionFactory";
        Object factory = create(ACTIVEMQ + type, url + query.replace("failover.", ""));
        factory.getClass().getMethod("setTrustedPackages", List.class)
            .invoke(factory, List.of("java.lang", "java.util"));
        return factory;
    }

    private static Object openMq(String kind, String addresses, Map<String, String> settings)
            throws ReflectiveOperationException {
        Object factory = Class.forName("com.sun.messaging." + kind + "ConnectionFactory").getConstructor()
            .newInstance();
        Method set = factory.getClass().getMethod("setProperty", String.class, String.class);
        set.invoke(factory, "imqAddressList", addresses);
        for (Map.Entry<String, String> setting : settings.entrySet()) {
            set.invoke(factory, setting.getKey(), setting.getValue());
        }
        return factory;
    }

    private static Object hornetQ(String kind, String addresses, Map<String, String> settings)
            throws ReflectiveOperationException {
        Class<?> type = Class.forName(HORNETQ + kind + "ConnectionFactory");
        boolean ha = Boolean.parseBoolean(settings.remove("ha"));
        Map<String, Object> parameters = new HashMap<>(settings);
        parameters.keySet().removeIf(name -> setter(type, name) != null);

        Class<?> connector = Class.forName("org.hornetq.api.core.TransportConfiguration");
        String[] nodes = addresses.split(",");
        Object connectors = Array.newInstance(connector, nodes.length);
        for (int i = 0; i < nodes.length; i++) {
            int colon = nodes[i].lastIndexOf(':');
            Map<String, Object> own = new HashMap<>(parameters);
            own.put("host", nodes[i].substring(0, colon));
            own.put("port", nodes[i].substring(colon + 1));
            Array.set(connectors, i, connector.getConstructor(String.class, Map.class)
                .newInstance("org.hornetq.core.remoting.impl.netty.NettyConnectorFactory", own));
        }
        Object factory = type.getConstructor(boolean.class, connectors.getClass()).newInstance(ha, connectors);
        for (Map.Entry<String, String> setting : settings.entrySet()) {
            Method set = setter(type, setting.getKey());
            if (set != null) {
                set.invoke(factory, parse(set.getParameterTypes()[0], setting.getValue()));
            }
        }
        return factory;
    }

    private static Method setter(Class<?> type, String property) {
        return Arrays.stream(type.getMethods())
            .filter(m -> m.getName().equalsIgnoreCase("set" + property) && m.getParameterCount() == 1)
            .findFirst().orElse(null);
    }

    private static Object parse(Class<?> type, String text) {
        return switch (type.getName()) {
            case "boolean" -> Boolean.valueOf(text);
            case "int" -> Integer.valueOf(text);
            case "long" -> Long.valueOf(text);
            case "double" -> Double.valueOf(text);
            default -> text;
        };
    }
}
