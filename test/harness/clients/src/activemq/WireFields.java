import java.lang.reflect.Method;
import java.util.Arrays;
import java.util.HexFormat;
import java.util.List;
import java.util.Set;
import java.util.TreeSet;
import org.apache.activemq.command.ActiveMQDestination;
import org.apache.activemq.command.BrokerId;
import org.apache.activemq.command.ConnectionControl;
import org.apache.activemq.command.ConnectionId;
import org.apache.activemq.command.ConsumerId;
import org.apache.activemq.command.DataStructure;
import org.apache.activemq.command.DestinationInfo;
import org.apache.activemq.command.LocalTransactionId;
import org.apache.activemq.command.MessageId;
import org.apache.activemq.command.ProducerId;
import org.apache.activemq.command.RemoveInfo;
import org.apache.activemq.command.SessionId;
import org.apache.activemq.command.SessionInfo;
import org.apache.activemq.command.XATransactionId;
import org.apache.activemq.openwire.OpenWireFormat;
import org.apache.activemq.util.ByteSequence;

/** Prints "VERSION CLASS.FIELD FRAME" for each field of each command, with only that field set. */
public final class WireFields {
    private static final List<String> COMMANDS = List.of("BrokerInfo", "ConnectionInfo", "SessionInfo", "ConsumerInfo",
        "ProducerInfo", "TransactionInfo", "DestinationInfo", "RemoveSubscriptionInfo", "KeepAliveInfo", "ShutdownInfo",
        "RemoveInfo", "ConnectionError", "ConsumerControl", "ConnectionControl", "ProducerAck", "MessagePull",
        "MessageDispatch", "MessageAck", "ActiveMQMessage", "Response", "ExceptionResponse", "DataArrayResponse",
        "IntegerResponse", "WireFormatInfo");
    private static final SessionId SESSION = new SessionId(new ConnectionId("c"), 1);

    private WireFields() {
    }

    public static void main(String[] args) throws Exception {
        for (int version = 9; version <= 12; version++) {
            for (String name : COMMANDS) {
                print(new OpenWireFormat(version), name);
            }
            System.out.println(version + " Blob " + hex(new OpenWireFormat(version), create("ActiveMQBlobMessage")));
        }
    }

    private static void print(OpenWireFormat format, String name) throws Exception {
        Set<String> lines = new TreeSet<>();
        String empty = hex(format, create(name));
        for (Method setter : create(name).getClass().getMethods()) {
            // The setters of JMS repeat others.
            if (setter.getParameterCount() != 1 || !setter.getName().matches("set(?!JMS[^X]|JMSXMime|Magic).*")) {
                continue;
            }
            String field = name + "." + setter.getName().substring(3);
            Object value = sample(field, setter.getParameterTypes()[0]);
            if (value == null) {
                continue;
            }
            Object command = create(name);
            setter.invoke(command, value);
            String frame = hex(format, command);
            if (!frame.equals(empty)) {
                lines.add(format.getVersion() + " " + field + " " + frame);
            }
        }
        System.out.println(format.getVersion() + " " + name + " " + empty);
        lines.forEach(System.out::println);
    }

    private static Object create(String name) throws Exception {
        if (name.equals("RemoveInfo")) {
            return new RemoveInfo(SESSION);
        }
        // The codec writes null for the empty values that these two start with.
        if (name.equals("SessionInfo")) {
            return new SessionInfo(null);
        }
        if (name.equals("ConnectionControl")) {
            ConnectionControl control = new ConnectionControl();
            control.setConnectedBrokers(null);
            control.setReconnectTo(null);
            return control;
        }
        return Class.forName("org.apache.activemq.command." + name).getConstructor().newInstance();
    }

    private static Object sample(String field, Class<?> type) throws Exception {
        return switch (type.getSimpleName()) {
            case "boolean" -> true;
            case "byte" -> (byte) 1;
            case "int" -> 70000;
            case "long" -> 5000000000L;
            case "String" -> "a\0\ud83d\ude00";
            case "byte[]" -> new byte[] {1};
            case "ByteSequence" -> new ByteSequence(new byte[4]);
            case "Throwable" -> new SecurityException("no");
            case "ConnectionId" -> SESSION.getParentId();
            case "SessionId" -> SESSION;
            case "ConsumerId" -> new ConsumerId(SESSION, 2);
            case "ConsumerId[]" -> new ConsumerId[] {new ConsumerId(SESSION, 2)};
            case "ProducerId" -> new ProducerId(SESSION, 2);
            case "BrokerId" -> new BrokerId("b");
            case "BrokerId[]" -> new BrokerId[] {new BrokerId("b")};
            case "MessageId" -> messageId();
            case "TransactionId" -> new LocalTransactionId(SESSION.getParentId(), 2);
            case "ActiveMQDestination" -> destination(field.chars().sum() % 4);
            case "Message" -> create("ActiveMQTextMessage");
            case "DataStructure" -> field.startsWith("Remove") ? new ConsumerId(SESSION, 2) : new DestinationInfo();
            case "DataStructure[]" -> new DataStructure[] {branch()};
            default -> null;
        };
    }

    /** Returns a destination that is named after its kind. */
    private static ActiveMQDestination destination(int index) {
        String kind = List.of("queue", "topic", "temp-queue", "temp-topic").get(index);
        return ActiveMQDestination.createDestination(kind + "://" + kind, ActiveMQDestination.QUEUE_TYPE);
    }

    private static MessageId messageId() {
        MessageId id = new MessageId(new ProducerId(SESSION, 2), 3);
        id.setBrokerSequenceId(4);
        id.setTextView("t");
        return id;
    }

    private static XATransactionId branch() {
        XATransactionId id = new XATransactionId();
        id.setFormatId(1);
        id.setGlobalTransactionId(new byte[] {'g'});
        id.setBranchQualifier(new byte[] {'b'});
        return id;
    }

    static String hex(OpenWireFormat format, Object command) throws Exception {
        ByteSequence frame = format.marshal(command);
        return HexFormat.of().formatHex(Arrays.copyOf(frame.data, frame.length));
    }
}
