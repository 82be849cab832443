import com.fasterxml.jackson.databind.ObjectMapper;
import jakarta.jms.Connection;
import jakarta.jms.Message;
import jakarta.jms.Session;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.security.Principal;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import org.apache.activemq.ActiveMQConnectionFactory;
import org.apache.activemq.broker.BrokerService;
import org.apache.activemq.broker.region.policy.DeadLetterStrategy;
import org.apache.activemq.broker.region.policy.PolicyEntry;
import org.apache.activemq.command.ActiveMQDestination;
import org.apache.activemq.command.ActiveMQMessage;
import org.apache.activemq.jaas.GroupPrincipal;
import org.apache.activemq.security.AuthorizationMap;
import org.apache.activemq.security.AuthorizationPlugin;
import org.apache.activemq.security.SecurityContext;
import org.apache.xbean.spring.context.ResourceXmlApplicationContext;
import org.springframework.beans.factory.xml.XmlBeanDefinitionReader;
import org.springframework.core.io.ByteArrayResource;

/**
 * Asks ActiveMQ Classic's own code what a configuration means. A line of input has a verb, the XML and qualified
 * destinations, with tabs between them. The answer is "result" and a JSON object with a key for each destination.
 *
 * <p>"rules" gives the permissions and policies, also of the dead-letter queues. "routes" sends messages with the
 * property n from 0 to 2 to each destination, and gives those that each queue then holds.
 */
public final class ClassicSettings {
    private ClassicSettings() {
    }

    /** Serves the standard input. */
    public static void main(String[] args) throws Exception {
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        ObjectMapper json = new ObjectMapper();
        for (String line = in.readLine(); line != null; line = in.readLine()) {
            String[] parts = line.split("\t");
            List<ActiveMQDestination> names = Arrays.stream(parts).skip(2)
                .map(name -> ActiveMQDestination.createDestination(name, ActiveMQDestination.QUEUE_TYPE)).toList();
            BrokerService broker = load(parts[1]);
            Object answer = parts[0].equals("rules") ? rules(broker, names) : routes(broker, names);
            System.out.println("result " + json.writeValueAsString(answer));
        }
    }

    private static BrokerService load(String xml) {
        return new ResourceXmlApplicationContext(new ByteArrayResource(xml.getBytes(StandardCharsets.UTF_8))) {
            @Override
            protected void initBeanDefinitionReader(XmlBeanDefinitionReader reader) {
                reader.setValidating(false);
            }
        }.getBean(BrokerService.class);
    }

    private static Map<String, Object> rules(BrokerService broker, List<ActiveMQDestination> names) {
        AuthorizationMap access = ((AuthorizationPlugin) broker.getPlugins()[0]).getMap();
        Map<String, Object> all = new HashMap<>();
        all.put("temporary", Map.of("write", groups(access.getTempDestinationWriteACLs())));
        for (ActiveMQDestination name : names) {
            PolicyEntry entry = broker.getDestinationPolicy().getEntryFor(name);
            entry = entry == null ? new PolicyEntry() : entry;
            DeadLetterStrategy strategy = entry.getDeadLetterStrategy();
            ActiveMQMessage m = new ActiveMQMessage();
            m.setDestination(name);
            m.setPersistent(true);
            boolean keeps = strategy.isSendToDeadLetterQueue(m);
            ActiveMQDestination dead = keeps ? strategy.getDeadLetterQueueFor(m, null) : name;
            m.setExpiration(1);
            all.put(name.getQualifiedName(), Map.of("read", groups(access.getReadACLs(name)),
                "write", groups(access.getWriteACLs(name)), "admin", groups(access.getAdminACLs(name)),
                "dead", keeps ? dead.getQualifiedName() : "", "deadReaders", groups(access.getReadACLs(dead)),
                "keepsExpired", strategy.isSendToDeadLetterQueue(m),
                "exclusive", name.isQueue() && entry.isAllConsumersExclusiveByDefault()));
        }
        return all;
    }

    /** Returns the groups that pass the broker's check, for which null allows everyone. */
    private static List<String> groups(Set<?> allowed) {
        return List.of("r1", "r2", "r3").stream().filter(group -> allowed == null || new SecurityContext(group) {
            @Override
            public Set<Principal> getPrincipals() {
                return Set.of(new GroupPrincipal(group));
            }
        }.isInOneOf(allowed)).toList();
    }

    private static Map<String, Object> routes(BrokerService broker, List<ActiveMQDestination> names) throws Exception {
        broker.start();
        Map<String, Object> all = new HashMap<>();
        try (Connection connection = new ActiveMQConnectionFactory(broker.getVmConnectorURI()).createConnection()) {
            Session session = connection.createSession(false, Session.AUTO_ACKNOWLEDGE);
            for (ActiveMQDestination name : names) {
                for (int n = 0; n < 3; n++) {
                    Message m = session.createMessage();
                    m.setIntProperty("n", n);
                    m.setJMSType(name.getPhysicalName() + "/" + n);
                    session.createProducer(name).send(m);
                }
            }
            for (ActiveMQDestination name : names) {
                List<String> held = new ArrayList<>();
                Arrays.stream(broker.getDestination(name).browse()).forEach(m -> held.add(m.getType()));
                all.put(name.getQualifiedName(), held);
            }
        } finally {
            broker.stop();
        }
        return all;
    }
}
