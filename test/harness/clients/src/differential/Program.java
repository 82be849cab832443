import java.util.ArrayList;
import java.util.Collections;
import java.util.List;

/**
 * A random series of calls. Each choice depends only on the seed and on earlier results, so two brokers that answer
 * alike get the same calls. No result may depend on timing.
 */
abstract class Program implements AutoCloseable {
    final Run run;
    final Dice dice;
    final Transcript log;
    private final List<Transcript.Action> moves = new ArrayList<>();
    private final List<AutoCloseable> resources = new ArrayList<>();

    Program(Run run) {
        this.run = run;
        dice = run.dice();
        log = run.log();
    }

    /** Opens the first connections, and offers the moves. */
    abstract void begin() throws Exception;

    /** Reads all that is left, which also keeps the brokers small. */
    abstract void finish() throws Exception;

    final void offer(int weight, Transcript.Action move) {
        moves.addAll(Collections.nCopies(weight, move));
    }

    /** Returns the resource, and closes it at the end of the program. */
    final <T extends AutoCloseable> T own(T resource) {
        resources.add(resource);
        return resource;
    }

    final void play() throws Exception {
        begin();
        for (int left = 8 + dice.below(24); left > 0 && !log.stuck(); left--) {
            dice.pick(moves).run();
        }
        if (!log.stuck()) {
            finish();
        }
    }

    @Override
    public final void close() {
        for (AutoCloseable resource : resources) {
            try {
                resource.close();
            } catch (Exception e) {
                log.record("clean up", Transcript.failure(e));
            }
        }
    }
}
