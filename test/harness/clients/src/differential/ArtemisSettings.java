import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.io.StringReader;
import java.lang.reflect.Method;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Collection;
import java.util.List;
import java.util.Objects;
import java.util.Set;
import java.util.StringJoiner;
import javax.xml.XMLConstants;
import javax.xml.parsers.DocumentBuilder;
import javax.xml.parsers.DocumentBuilderFactory;
import javax.xml.transform.dom.DOMSource;
import javax.xml.validation.SchemaFactory;
import javax.xml.validation.Validator;
import org.apache.activemq.artemis.api.core.Message;
import org.apache.activemq.artemis.api.core.QueueConfiguration;
import org.apache.activemq.artemis.core.config.CoreAddressConfiguration;
import org.apache.activemq.artemis.core.config.impl.ConfigurationImpl;
import org.apache.activemq.artemis.core.deployers.impl.FileConfigurationParser;
import org.apache.activemq.artemis.core.message.impl.CoreMessage;
import org.apache.activemq.artemis.core.postoffice.impl.PostOfficeImpl;
import org.apache.activemq.artemis.core.security.CheckType;
import org.apache.activemq.artemis.core.security.Role;
import org.apache.activemq.artemis.core.server.impl.QueueConfigurationUtils;
import org.apache.activemq.artemis.core.server.impl.QueueFactoryImpl;
import org.apache.activemq.artemis.core.settings.impl.AddressSettings;
import org.apache.activemq.artemis.core.settings.impl.HierarchicalObjectRepository;
import org.apache.activemq.artemis.core.settings.impl.Match;
import org.w3c.dom.Element;
import org.xml.sax.InputSource;

/**
 * Answers what Artemis's own parser and repositories make of a configuration. Each line of input has a core element and
 * then addresses, separated by tabs. The answer is "result" and a JSON array with an object for each address.
 */
public final class ArtemisSettings {
    private static final long HOUR = 3_600_000;
    /** The TTLs, in hours, of the messages whose expiry is worked out. The first has none. */
    private static final int[] TTLS = {0, 1, 1000};

    private final ConfigurationImpl config = new ConfigurationImpl();
    private final HierarchicalObjectRepository<AddressSettings> settings;
    private final HierarchicalObjectRepository<Set<Role>> security;
    private final Method applyExpiry =
        PostOfficeImpl.class.getDeclaredMethod("applyExpiryDelay", Message.class, AddressSettings.class);
    private final Method lastValueKey =
        QueueFactoryImpl.class.getDeclaredMethod("lastValueKey", QueueConfiguration.class);

    private ArtemisSettings(Element core) throws Exception {
        applyExpiry.setAccessible(true);
        lastValueKey.setAccessible(true);
        new FileConfigurationParser().parseMainConfig(core, config);
        settings = new HierarchicalObjectRepository<>(config.getWildcardConfiguration(),
            new HierarchicalObjectRepository.MatchModifier() { }, config.getLiteralMatchMarkers());
        settings.setDefault(new AddressSettings());
        config.getAddressSettings().forEach(settings::addMatch);
        security = new HierarchicalObjectRepository<>(config.getWildcardConfiguration());
        security.setDefault(Set.of());
        config.getSecurityRoles().forEach(security::addMatch);
    }

    /** Runs until the input ends. */
    public static void main(String[] args) throws Exception {
        Validator validator = SchemaFactory.newInstance(XMLConstants.W3C_XML_SCHEMA_NS_URI)
            .newSchema(ArtemisSettings.class.getResource("/schema/artemis-configuration.xsd")).newValidator();
        DocumentBuilder builder = DocumentBuilderFactory.newDefaultNSInstance().newDocumentBuilder();
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = in.readLine(); line != null; line = in.readLine()) {
            String[] fields = line.split("\t");
            Element core = builder.parse(new InputSource(new StringReader(fields[0]))).getDocumentElement();
            validator.validate(new DOMSource(core));
            ArtemisSettings broker = new ArtemisSettings(core);
            StringJoiner answers = new StringJoiner(",", "result [", "]");
            for (int i = 1; i < fields.length; i++) {
                answers.add(broker.describe(fields[i]).replace('\'', '"'));
            }
            System.out.println(answers);
        }
    }

    private String describe(String address) throws Exception {
        AddressSettings s = settings.getMatch(address);
        return "{'InSettings':" + named(config.getAddressSettings().keySet(), address)
            + ",'InSecurity':" + named(config.getSecurityRoles().keySet(), address)
            + ",'Holders':" + holders(security.getMatch(address)) + ",'Queues':" + queues(address, s)
            + ",'Hours':" + lifetimes(s) + ",'Expiry':'" + Objects.toString(s.getExpiryAddress(), "")
            + "','DeadLetters':'" + Objects.toString(s.getDeadLetterAddress(), "")
            + "','Attempts':" + s.getMaxDeliveryAttempts() + ",'Delay':" + s.getRedeliveryDelay()
            + ",'LongestDelay':" + s.getMaxRedeliveryDelay() + ",'WhenFull':'" + s.getAddressFullMessagePolicy()
            + "','Bytes':" + s.getMaxSizeBytes() + ",'Messages':" + s.getMaxSizeMessages()
            + ",'WhenPagesFull':'" + Objects.toString(s.getPageFullMessagePolicy(), "")
            + "','PageBytes':" + s.getPageLimitBytes() + ",'PageMessages':" + s.getPageLimitMessages() + "}";
    }

    /** Reports whether a match that begins with "jms." applies to the address. */
    private boolean named(Collection<String> matches, String address) {
        return matches.stream().anyMatch(match -> match.startsWith("jms.")
            && new Match<>(match, "", config.getWildcardConfiguration()).getPattern().matcher(address).matches());
    }

    private static String holders(Set<Role> roles) {
        StringJoiner all = new StringJoiner(" ", "' ", " '");
        for (Role role : roles) {
            for (CheckType type : CheckType.values()) {
                if (type.hasRole(role)) {
                    all.add(role.getName() + ":" + type);
                }
            }
        }
        return all.toString();
    }

    /** Describes the declared queues of an address, or else the queue that a client would create. */
    private String queues(String address, AddressSettings s) throws Exception {
        List<QueueConfiguration> queues = new ArrayList<>();
        for (CoreAddressConfiguration declared : config.getAddressConfigurations()) {
            if (declared.getName().equals(address)) {
                queues.addAll(declared.getQueueConfigs());
            }
        }
        if (queues.isEmpty()) {
            queues.add(QueueConfiguration.of(address));
        }
        StringJoiner all = new StringJoiner(",", "[", "]");
        for (QueueConfiguration queue : queues) {
            QueueConfigurationUtils.applyDefaults(queue, s);
            String qualified = address + "::" + queue.getName();
            all.add("{'Ring':" + queue.getRingSize() + ",'Key':'"
                + Objects.toString(lastValueKey.invoke(null, queue), "") + "','Holders':"
                + holders(security.getMatch(security.containsExactMatch(qualified) ? qualified : address)) + "}");
        }
        return all.toString();
    }

    /** Returns for how many hours messages live. 0 is for ever. */
    private List<Long> lifetimes(AddressSettings s) throws Exception {
        List<Long> hours = new ArrayList<>();
        for (int ttl : TTLS) {
            long now = System.currentTimeMillis();
            Message message = new CoreMessage().setExpiration(ttl == 0 ? 0 : now + ttl * HOUR);
            applyExpiry.invoke(null, message, s);
            hours.add(message.getExpiration() == 0 ? 0 : Math.round((message.getExpiration() - now) / (double) HOUR));
        }
        return hours;
    }
}
