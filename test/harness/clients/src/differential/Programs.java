import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.OutputStream;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.nio.file.Path;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.atomic.AtomicReference;
import java.util.logging.LogManager;

/**
 * Runs generated programs for test/clients/differential, and hosts the real brokers. The argument is a directory for
 * their data.
 *
 * <p>Each line of input is "ID VENDOR ADDRESS SEED". The address is "host:port", or "real" for the vendor's own broker.
 * The answer is the program's transcript, with the ID and a tab before each line, and then the ID alone. Programs run
 * concurrently, on destinations whose names contain the ID.
 */
public final class Programs {
    private static final ExecutorService POOL = Executors.newCachedThreadPool();

    private Programs() {
    }

    public static void main(String[] args) throws IOException {
        PrintStream out = System.out;
        // Open MQ prints a banner, and a stack trace for most errors.
        System.setOut(new PrintStream(OutputStream.nullOutputStream()));
        System.setErr(System.out);
        LogManager.getLogManager().reset();
        Map<String, Vendor> vendors = Map.of(
            "artemis", new Artemis(Path.of(args[0], "artemis")), "openmq", new OpenMq(Path.of(args[0], "openmq")),
            "activemq", new Classic(Path.of(args[0], "activemq")));
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = in.readLine(); line != null; line = in.readLine()) {
            String[] words = line.split(" ");
            POOL.execute(() -> {
                StringBuilder answer = new StringBuilder();
                for (String step : run("s" + words[0] + "x", vendors.get(words[1]), words[2], words[3])) {
                    answer.append(words[0]).append('\t').append(step).append('\n');
                }
                out.println(answer.append(words[0]));
            });
        }
        Runtime.getRuntime().halt(0);
    }

    private static List<String> run(String scope, Vendor vendor, String address, String seed) {
        Transcript log = new Transcript(scope);
        AtomicReference<Thread> thread = new AtomicReference<>();
        try {
            Run run = new Run(vendor, address.equals("real") ? vendor.broker() : address, scope,
                new Dice(Long.parseLong(seed)), log);
            Future<?> done = POOL.submit(() -> {
                thread.set(Thread.currentThread());
                try (Program program = choose(run)) {
                    program.play();
                }
                return null;
            });
            done.get(4 * Messages.WAIT, TimeUnit.MILLISECONDS);
        } catch (TimeoutException e) {
            log.record("crash", Map.of("cause", "it hangs at " + Arrays.toString(thread.get().getStackTrace())));
        } catch (Exception | LinkageError e) {
            Throwable cause = e.getCause() == null ? e : e.getCause();
            log.record("crash", Map.of("cause", cause + " at " + Arrays.toString(cause.getStackTrace())));
        }
        return log.lines();
    }

    private static Program choose(Run run) {
        int kind = run.dice().below(10);
        if (kind < 3) {
            return new XaProgram(run);
        }
        return kind < 6 && run.vendor() instanceof Artemis ? new CoreProgram(run) : new JmsProgram(run);
    }
}
