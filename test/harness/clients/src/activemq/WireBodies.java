import jakarta.jms.MessageEOFException;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import org.apache.activemq.command.ActiveMQBytesMessage;
import org.apache.activemq.command.ActiveMQMapMessage;
import org.apache.activemq.command.ActiveMQMessage;
import org.apache.activemq.command.ActiveMQObjectMessage;
import org.apache.activemq.command.ActiveMQStreamMessage;
import org.apache.activemq.command.ActiveMQTextMessage;
import org.apache.activemq.openwire.OpenWireFormat;
import org.apache.activemq.util.ByteSequence;

/** Prints messages as frames in hexadecimal, reads each one back from its input, and fails if it has changed. */
public final class WireBodies {
    private static final String TEXT = "a\0\u00e9\u4e16\ud83d\ude00";
    // Client 6.4 reads names as standard UTF-8, and older ones as modified UTF-8. This one is the same in both.
    private static final String NAME = "a\u00e9\u4e16";
    private static final List<Object> VALUES = Arrays.asList(null, true, (byte) -1, '\u4e16', (short) -2, -3,
        Long.MIN_VALUE, 1.5f, -2.5, "", TEXT, TEXT.repeat(9000));

    private final BufferedReader input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
    private final OpenWireFormat format = new OpenWireFormat(12);
    private boolean compress;

    private WireBodies() {
    }

    public static void main(String[] args) throws Exception {
        WireBodies program = new WireBodies();
        for (boolean compressed : List.of(false, true)) {
            program.compress = compressed;
            program.textsAndObjects();
            program.bytes();
            program.mapsAndProperties();
            program.stream();
        }
    }

    private void textsAndObjects() throws Exception {
        for (String text : Arrays.asList(null, "", TEXT, "\ud83d", TEXT.repeat(9000))) {
            ActiveMQTextMessage message = new ActiveMQTextMessage();
            message.setText(text);
            expect(text, ((ActiveMQTextMessage) echo(message)).getText());
            ActiveMQObjectMessage object = new ActiveMQObjectMessage();
            object.setObject(text);
            expect(text, ((ActiveMQObjectMessage) echo(object)).getObject());
        }
    }

    private void bytes() throws Exception {
        byte[] sent = {0, -1, 2};
        ActiveMQBytesMessage message = new ActiveMQBytesMessage();
        message.writeBytes(sent);
        message = (ActiveMQBytesMessage) echo(message);
        byte[] got = new byte[(int) message.getBodyLength()];
        message.readBytes(got);
        expect(sent, got);
    }

    private void mapsAndProperties() throws Exception {
        for (Object value : VALUES) {
            ActiveMQMapMessage message = new ActiveMQMapMessage();
            Object nested = Map.of(NAME, Arrays.asList(value, List.of(), Map.of()));
            message.setObjectProperty(NAME, value);
            message.setObject(NAME, value);
            message.setObject("nested", nested);
            message = (ActiveMQMapMessage) echo(message);
            expect(value, message.getObjectProperty(NAME));
            expect(value, message.getObject(NAME));
            expect(nested, message.getObject("nested"));
        }
    }

    private void stream() throws Exception {
        List<Object> sent = new ArrayList<>(VALUES);
        sent.add(new byte[] {0, -1});
        ActiveMQStreamMessage message = new ActiveMQStreamMessage();
        for (Object value : sent) {
            message.writeObject(value);
        }
        message = (ActiveMQStreamMessage) echo(message);
        List<Object> got = new ArrayList<>();
        try {
            while (true) {
                got.add(message.readObject());
            }
        } catch (MessageEOFException end) {
            expect(sent.toArray(), got.toArray());
        }
    }

    private ActiveMQMessage echo(ActiveMQMessage message) throws Exception {
        message.onSend();
        if (compress) {
            message.compress();
        }
        System.out.println(WireFields.hex(format, message));
        byte[] frame = HexFormat.of().parseHex(input.readLine());
        ActiveMQMessage got = (ActiveMQMessage) format.unmarshal(new ByteSequence(frame));
        got.setReadOnlyBody(true);
        return got;
    }

    private static void expect(Object sent, Object got) {
        if (!Objects.deepEquals(sent, got)) {
            throw new AssertionError(String.format("%.80s became %.80s", sent, got));
        }
    }
}
