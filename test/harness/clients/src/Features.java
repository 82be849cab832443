import jakarta.jms.JMSException;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.PrintWriter;
import java.io.StringWriter;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.nio.charset.StandardCharsets;
import java.util.Arrays;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.ConcurrentHashMap;
import java.util.stream.Collectors;

/**
 * Runs the cases of the JMS feature suite on request, each in its own thread. A case is a public static method with a
 * {@link FeatureCase} parameter, and uses only the JMS API. The Go tests in test/clients/features drive it.
 *
 * <p>Requests and answers are lines of tab-separated fields. "ID Class.method name=value..." starts a case, and "ID
 * Class" lists the cases of a class. The answer is "@ID", then "ok", "skip" or "fail", then a text. A case can also
 * answer "pause", and continues after "ID resume".
 */
public final class Features {
    private static final Map<String, FeatureCase> RUNNING = new ConcurrentHashMap<>();

    private Features() {
    }

    /** Serves requests until the standard input ends. */
    public static void main(String[] args) throws IOException {
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = in.readLine(); line != null; line = in.readLine()) {
            String[] request = line.split("\t");
            if (request[1].equals("resume")) {
                RUNNING.get(request[0]).resume();
            } else {
                new Thread(() -> serve(request), request[1]).start();
            }
        }
        Runtime.getRuntime().halt(0); // a client that is still reconnecting would keep the JVM alive
    }

    static void answer(String id, String status, String text) {
        System.out.println("\n@" + id + "\t" + status + "\t" + text.replace('\n', '\t'));
    }

    private static void serve(String[] request) {
        String id = request[0];
        String[] name = request[1].split("\\.");
        try (FeatureCase c = new FeatureCase(id, Arrays.asList(request).subList(2, request.length))) {
            RUNNING.put(id, c);
            Class<?> group = Class.forName(name[0]);
            Object result = name.length == 1 ? list(group)
                : group.getMethod(name[1], FeatureCase.class).invoke(null, c);
            c.closeConnections();
            answer(id, "ok", Objects.toString(result, ""));
        } catch (InvocationTargetException e) {
            report(id, e.getCause());
        } catch (ReflectiveOperationException | JMSException | RuntimeException | LinkageError e) {
            report(id, e);
        } finally {
            RUNNING.remove(id);
        }
    }

    private static String list(Class<?> group) {
        return Arrays.stream(group.getDeclaredMethods()).filter(m -> Modifier.isPublic(m.getModifiers()))
            .map(Method::getName).sorted().collect(Collectors.joining(" "));
    }

    private static void report(String id, Throwable failure) {
        if (failure instanceof FeatureCase.Skip) {
            answer(id, "skip", failure.getMessage());
            return;
        }
        StringWriter trace = new StringWriter();
        failure.printStackTrace(new PrintWriter(trace));
        answer(id, "fail", trace.toString().replace("\t", "").replaceAll("at (java\\.base|Features\\.).*\n", ""));
    }
}
