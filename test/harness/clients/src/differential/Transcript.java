import jakarta.jms.JMSException;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Callable;
import javax.transaction.xa.XAException;
import org.apache.activemq.artemis.api.core.ActiveMQException;

/**
 * All that a program has seen. A line is a call with its circumstances, and then its results as "name=value", separated
 * by tabs. A name that begins with "#" is a remark, and is not compared.
 */
final class Transcript {
    /** A call without a result. */
    interface Action {
        void run() throws Exception;
    }

    private static final int LONGEST_VALUE = 80;

    private final String scope;
    private final List<String> lines = new ArrayList<>();
    private final Map<String, String> aliases = new LinkedHashMap<>();
    private boolean stuck;

    Transcript(String scope) {
        this.scope = scope;
    }

    synchronized List<String> lines() {
        return List.copyOf(lines);
    }

    /** Replaces a name that differs from run to run. */
    void alias(String name, String alias) {
        aliases.put(name, alias);
    }

    /** Ends the program, because its further results would mean nothing. */
    void giveUp() {
        stuck = true;
    }

    boolean stuck() {
        return stuck;
    }

    synchronized void record(String call, Map<String, ?> results) {
        StringBuilder line = new StringBuilder(printable(call));
        results.forEach((name, value) ->
            line.append('\t').append(printable(name)).append('=').append(printable(String.valueOf(value))));
        lines.add(line.toString());
    }

    /** Records whether a call succeeds, and returns that. */
    boolean attempt(String call, Action action) {
        return open(call, () -> {
            action.run();
            return true;
        }) != null;
    }

    /** Records whether a call succeeds. It returns the result, or null after an exception. */
    <T> T open(String call, Callable<T> action) {
        try {
            T result = action.call();
            record(call, Map.of("result", "ok"));
            return result;
        } catch (Exception e) {
            record(call, failure(e));
            return null;
        }
    }

    /** Records the results of a call, or its exception. */
    void query(String call, Callable<Map<String, ?>> action) {
        try {
            record(call, action.call());
        } catch (Exception e) {
            record(call, failure(e));
        }
    }

    /** Describes an exception by its class and its codes. Its text is only a remark. */
    static Map<String, String> failure(Exception e) {
        String result = e.getClass().getSimpleName();
        if (e instanceof XAException xa) {
            result = XaProgram.codeName(xa.errorCode);
        } else if (e instanceof JMSException jms && jms.getErrorCode() != null) {
            result += " " + jms.getErrorCode();
        }
        for (Throwable cause = e; cause != null && !(e instanceof XAException); cause = cause.getCause()) {
            if (cause instanceof ActiveMQException core) {
                result = (cause == e ? "" : result + " ") + core.getType();
                break;
            }
        }
        return Map.of("result", result, "#text", e.getMessage() + (e.getCause() == null ? "" : ": " + e.getCause()));
    }

    /** Describes a value with its type, and a long one by its length, hash and start. */
    String value(Object value) {
        if (value == null) {
            return "null";
        } else if (value instanceof byte[] bytes) {
            return "bytes:" + bytes.length + "/" + Arrays.hashCode(bytes);
        }
        String text = anonymous(value.toString());
        if (text.length() > LONGEST_VALUE) {
            text = text.length() + "/" + text.hashCode() + "/" + text.substring(0, 4);
        }
        return value.getClass().getSimpleName() + ":" + text;
    }

    private String anonymous(String text) {
        String result = text;
        for (Map.Entry<String, String> alias : aliases.entrySet()) {
            result = result.replace(alias.getKey(), alias.getValue());
        }
        return result.replace(scope, "");
    }

    private String printable(String text) {
        StringBuilder out = new StringBuilder();
        for (char c : anonymous(text).toCharArray()) {
            if (c < ' ' || c > '~') {
                out.append("\\u").append(Integer.toHexString(c));
            } else {
                out.append(c);
            }
        }
        return out.toString();
    }
}
