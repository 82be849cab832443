import jakarta.jms.JMSException;
import jakarta.jms.Session;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.stream.IntStream;

/** What a {@link JobSession} was told. Each attempt sends its own numbers, so the queues show what really happened. */
final class Ledger {
    private record Attempt(int job, Attempts.Outcome told, List<Integer> output) {
    }

    final String in;
    final String out;
    private final int sendsPerJob;
    private final List<String> labels = new ArrayList<>();
    private final List<Attempt> attempts = new ArrayList<>();
    private final List<String> faults = new ArrayList<>();

    Ledger(String prefix, int sendsPerJob) {
        in = prefix + ".in";
        out = prefix + ".out";
        this.sendsPerJob = sendsPerJob;
    }

    int newJob(String label) {
        labels.add(label);
        return labels.size() - 1;
    }

    /** Returns the numbers that the next attempt must send. */
    List<Integer> nextOutput() {
        int first = attempts.size() * sendsPerJob;
        return IntStream.range(first, first + sendsPerJob).boxed().toList();
    }

    void record(int job, Attempts.Outcome told) {
        attempts.add(new Attempt(job, told, nextOutput()));
    }

    String describe(int job) {
        return "job " + job + " of " + in + " (" + labels.get(job) + "), which was told "
            + attempts.stream().filter(a -> a.job() == job).map(Attempt::told).limit(10).toList();
    }

    /** Consumes the queues, and returns the kind of each fault. The details go to standard error. */
    List<String> audit(Session session) throws JMSException {
        List<Integer> stored = Attempts.drain(session, out);
        List<Integer> dead = Attempts.drain(session, "DLQ." + in);
        dead.addAll(Attempts.drain(session, "ActiveMQ.DLQ"));
        dead.forEach(job -> report("Dead", job));
        List<Integer> found = Attempts.drain(session, in);
        found.addAll(dead);
        for (Attempt attempt : attempts) {
            List<Integer> own = stored.stream().filter(attempt.output()::contains).toList();
            check(attempt, own);
            if (!own.isEmpty()) {
                found.add(attempt.job());
            }
        }
        for (int job = 0; job < labels.size(); job++) {
            int times = Collections.frequency(found, job);
            if (times != 1) {
                report(times == 0 ? "Lost" : "Doubled", job);
            }
        }
        return faults;
    }

    private void check(Attempt attempt, List<Integer> stored) {
        boolean committed = !stored.isEmpty();
        if (committed && !stored.equals(attempt.output())) {
            report("Partial", attempt.job());
        }
        if (attempt.told() == Attempts.Outcome.UNKNOWN) {
            report(committed ? "UnknownCommits" : "UnknownRollbacks", attempt.job());
        } else if (committed != (attempt.told() == Attempts.Outcome.COMMITTED)) {
            report(committed ? "FalseRollbacks" : "FalseCommits", attempt.job());
        }
    }

    private void report(String fault, int job) {
        faults.add(fault);
        System.err.println(fault + ": " + describe(job));
    }
}
