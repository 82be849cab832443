package oncemq;

import java.util.HashMap;
import java.util.Map;
import java.util.Scanner;

/** The flags of {@link Sender} and {@link Receiver}. */
final class Flags {
    final String urls;
    final String queue;
    final long pauseMillis;
    final boolean json;

    Flags(String program, String[] args) {
        Map<String, String> given = new HashMap<>();
        boolean wantJson = false;
        for (int i = 0; i < args.length; i++) {
            if (args[i].equals("--json")) {
                wantJson = true;
            } else if (args[i].startsWith("--") && i + 1 < args.length) {
                given.put(args[i].substring(2), args[++i]);
            } else {
                usage(program, args[i]);
            }
        }
        urls = given.getOrDefault("urls", "failover:(amqp://127.0.0.1:5672)");
        queue = given.getOrDefault("queue", "seed");
        pauseMillis = Long.parseLong(given.getOrDefault("pause", "0"));
        json = wantJson;
    }

    private static void usage(String program, String word) {
        System.err.println(program + ": unknown argument " + word
                + "; want --urls 'failover:(amqp://…,amqp://…)' --queue NAME --pause MILLIS --json");
        System.exit(2);
    }

    /** Returns a thread that lives until the standard input ends. */
    static Thread readInput() {
        Thread reader = new Thread(() -> new Scanner(System.in).forEachRemaining(word -> { }));
        reader.setDaemon(true);
        reader.start();
        return reader;
    }

    /** The last line of output, in the format of the Go sender and receiver. */
    void report(String program, long committed, long rolledBack) {
        if (json) {
            System.out.printf("{\"committed\":%d,\"rolled_back\":%d,\"counter\":%d}%n",
                    committed, rolledBack, committed);
        } else {
            System.out.printf("%s: %d committed, %d rolled back%n", program, committed, rolledBack);
        }
    }
}
