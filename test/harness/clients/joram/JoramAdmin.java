import java.lang.reflect.Proxy;
import java.util.HashMap;
import java.util.Map;
import java.util.UUID;
import javax.naming.Context;
import javax.naming.NameNotFoundException;
import org.objectweb.jtests.jms.admin.Admin;

/**
 * Gives the Joram tests the administered objects of the client under test. The system properties "address", "user" and
 * "password" say how to connect. Each test gets new destinations, so that it sees no messages of an earlier one.
 */
public class JoramAdmin implements Admin {
    private final Map<String, Object> objects = new HashMap<>();

    private static String[] login() {
        String user = System.getProperty("user");
        String password = System.getProperty("password");
        if (user == null) {
            return new String[0];
        }
        return switch (Clients.family()) {
            case "imq" -> new String[] {"imqDefaultUsername=" + user, "imqDefaultPassword=" + password};
            case "artemis" -> new String[] {"user=" + user, "password=" + password};
            case "activemq" -> new String[] {"jms.userName=" + user, "jms.password=" + password};
            case "qpid" -> new String[] {"jms.username=" + user, "jms.password=" + password};
            default -> throw new IllegalArgumentException(Clients.name() + " has no setting for a default user");
        };
    }

    private static String unique(String name) {
        return name + "_" + UUID.randomUUID().toString().replace("-", "");
    }

    private void bindFactory(String name, String kind) {
        objects.put(name, Clients.factoryOf(kind, System.getProperty("address"), login()));
    }

    @Override
    public String getName() {
        return Clients.name();
    }

    @Override
    public Context createContext() {
        return (Context) Proxy.newProxyInstance(getClass().getClassLoader(), new Class<?>[] {Context.class},
            (proxy, method, args) -> switch (method.getName()) {
                case "lookup" -> lookup(args[0].toString());
                case "close" -> null;
                default -> throw new UnsupportedOperationException(method.getName());
            });
    }

    private Object lookup(String name) throws NameNotFoundException {
        if (!objects.containsKey(name)) {
            throw new NameNotFoundException(name);
        }
        return objects.get(name);
    }

    @Override
    public void createConnectionFactory(String name) {
        bindFactory(name, "");
    }

    @Override
    public void createQueueConnectionFactory(String name) {
        bindFactory(name, "Queue");
    }

    @Override
    public void createTopicConnectionFactory(String name) {
        bindFactory(name, "Topic");
    }

    @Override
    public void createQueue(String name) {
        objects.put(name, Clients.queue(unique(name)));
    }

    @Override
    public void createTopic(String name) {
        objects.put(name, Clients.topic(unique(name)));
    }

    @Override
    public void deleteConnectionFactory(String name) {
        objects.remove(name);
    }

    @Override
    public void deleteQueueConnectionFactory(String name) {
        objects.remove(name);
    }

    @Override
    public void deleteTopicConnectionFactory(String name) {
        objects.remove(name);
    }

    @Override
    public void deleteQueue(String name) {
        objects.remove(name);
    }

    @Override
    public void deleteTopic(String name) {
        objects.remove(name);
    }

    @Override
    public void startServer() {
    }

    @Override
    public void stopServer() {
    }

    @Override
    public void start() {
    }

    @Override
    public void stop() {
    }
}
