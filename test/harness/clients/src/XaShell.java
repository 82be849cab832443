import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.MessageConsumer;
import jakarta.jms.MessageProducer;
import jakarta.jms.TextMessage;
import jakarta.jms.XAConnection;
import jakarta.jms.XASession;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.util.Arrays;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.stream.Collectors;
import javax.transaction.xa.XAException;
import javax.transaction.xa.XAResource;
import javax.transaction.xa.Xid;

/**
 * Lets a test play the transaction manager. Each input line is "CALL SESSION COMMAND ARGUMENT...", and runs on a thread
 * of its own. Its answer is "CALL RESULT", where an XAException is "xa CODE". A branch is named by its global ID.
 */
public final class XaShell {
    private static final Map<String, XaShell> SESSIONS = new ConcurrentHashMap<>();
    private static final Map<String, Integer> FLAGS = Map.of("", XAResource.TMNOFLAGS, "join", XAResource.TMJOIN,
        "resume", XAResource.TMRESUME, "suspend", XAResource.TMSUSPEND, "fail", XAResource.TMFAIL);

    private final XAConnection connection;
    private final XASession session;
    private final XAResource resource;
    private final Map<String, MessageConsumer> consumers = new HashMap<>();

    /** An xid whose branch qualifier is not text. */
    private record Id(String name) implements Xid {
        @Override
        public int getFormatId() {
            return 7;
        }

        @Override
        public byte[] getGlobalTransactionId() {
            return name.getBytes(StandardCharsets.UTF_8);
        }

        @Override
        public byte[] getBranchQualifier() {
            return new byte[] {0, -1};
        }
    }

    private XaShell(XAConnection connection) throws JMSException {
        this.connection = connection;
        session = connection.createXASession();
        resource = session.getXAResource();
        connection.start();
    }

    /** Runs commands until the input ends. */
    public static void main(String[] args) throws IOException {
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = in.readLine(); line != null; line = in.readLine()) {
            String[] words = Arrays.copyOf(line.split(" "), 5);
            new Thread(() -> System.out.println(words[0] + " " + answer(words))).start();
        }
        Runtime.getRuntime().halt(0);
    }

    private static String answer(String[] words) {
        try {
            switch (words[2]) {
                case "connect" -> SESSIONS.put(words[1],
                    new XaShell(Clients.xaFactory(words[3], settings()).createXAConnection()));
                case "beside" -> SESSIONS.put(words[1], new XaShell(SESSIONS.get(words[3]).connection));
                default -> {
                    return SESSIONS.get(words[1]).run(words[2], words[3], words[4] == null ? "" : words[4]);
                }
            }
            return "ok";
        } catch (XAException e) {
            return "xa " + e.errorCode;
        } catch (JMSException | RuntimeException e) {
            e.printStackTrace();
            return "error " + e.toString().replace('\n', ' ');
        }
    }

    private String run(String command, String name, String option) throws JMSException, XAException {
        Id id = new Id(name);
        switch (command) {
            case "start" -> resource.start(id, FLAGS.get(option));
            case "end" -> resource.end(id, option.isEmpty() ? XAResource.TMSUCCESS : FLAGS.get(option));
            case "prepare" -> resource.prepare(id);
            case "commit" -> resource.commit(id, option.equals("one-phase"));
            case "rollback" -> resource.rollback(id);
            case "forget" -> resource.forget(id);
            case "timeout" -> resource.setTransactionTimeout(Integer.parseInt(name));
            case "close" -> session.close();
            case "disconnect" -> connection.close();
            case "send" -> {
                MessageProducer producer = session.createProducer(Clients.queue(name));
                producer.send(session.createTextMessage(option));
                producer.close();
            }
            case "same" -> {
                return String.valueOf(resource.isSameRM(SESSIONS.get(name).resource));
            }
            case "receive" -> {
                return receive(name);
            }
            case "recover" -> {
                return recover(name);
            }
            default -> throw new IllegalArgumentException(command);
        }
        return "ok";
    }

    /** Returns the next text of a queue, with a * if it is redelivered. */
    private String receive(String queue) throws JMSException {
        if (!consumers.containsKey(queue)) {
            consumers.put(queue, session.createConsumer(Clients.queue(queue)));
        }
        Message message = consumers.get(queue).receive(60_000);
        if (message == null) {
            return "nothing";
        }
        return ((TextMessage) message).getText() + (message.getJMSRedelivered() ? "*" : "");
    }

    /** Returns in brackets the global IDs that a scan finds, as far as they have the prefix. */
    private String recover(String prefix) throws XAException {
        Xid[] found = resource.recover(XAResource.TMSTARTRSCAN);
        resource.recover(XAResource.TMENDRSCAN);
        return Arrays.stream(found == null ? new Xid[0] : found)
            .filter(xid -> xid.getFormatId() == 7 && Arrays.equals(xid.getBranchQualifier(), new byte[] {0, -1}))
            .map(xid -> new String(xid.getGlobalTransactionId(), StandardCharsets.UTF_8))
            .filter(name -> name.startsWith(prefix)).map(name -> name.substring(prefix.length()))
            .sorted().collect(Collectors.joining(",", "[", "]"));
    }

    /** Returns the settings for failover. The test only cuts connections, so a silent node is merely slow. */
    private static String[] settings() {
        boolean core = Clients.family().equals("hornetq") || Clients.family().equals("artemis");
        return core ? Clients.failover("connectionTTL=120000") : Clients.failover();
    }
}
