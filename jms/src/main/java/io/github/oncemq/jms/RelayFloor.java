package io.github.oncemq.jms;

import java.sql.SQLException;
import java.util.List;
import java.util.concurrent.TimeUnit;
import java.util.regex.Pattern;

/**
 * Lets a relay's polls skip the deleted rows that PostgreSQL keeps for an old snapshot. docs/format/sql.md has the
 * rules. A new one skips nothing, and must replace the old one after an error.
 */
final class RelayFloor {
    private static final long REVIEW_NANOS = TimeUnit.SECONDS.toNanos(1);
    /** From this many pages on, a poll is worth shortening. */
    private static final int COSTLY_PAGES = 1000;
    // A poll starts at the beginning after that many reviews, and one more for each RECHECK_PAGES that it has cost.
    private static final int RECHECK_REVIEWS = 5;
    private static final int RECHECK_PAGES = 1000;
    private static final Pattern PAGES = Pattern.compile("(?:hit|read)=(\\d+)");

    /** It reads as a poll does, up to the first new row after a seq. */
    private static final String FIRST_NEW = "SELECT seq FROM {table} WHERE (blocked_address, seq) > ('', ?) "
            + "AND blocked_address <= '' ORDER BY blocked_address, seq LIMIT 1";
    /** It undoes an insert, because the user needs no right on the sequence. A refused row gives the number 0. */
    private static final String DRAW = "DO $$ DECLARE drawn bigint; BEGIN "
            + "BEGIN INSERT INTO {table} (order_key, message) VALUES (0, '') RETURNING seq INTO drawn; RAISE 'undo'; "
            + "EXCEPTION WHEN OTHERS THEN END; "
            + "PERFORM set_config('oncesql.drawn', COALESCE(drawn, 0)::text, true); END $$";
    /**
     * Lists the other transactions that may write to what this one has read, which includes the table behind a view.
     * A transaction can change its name when it is prepared, so all prepared ones are called "".
     */
    private static final String WRITERS = "SELECT CASE WHEN pid IS NULL THEN '' ELSE virtualtransaction END "
            + "FROM pg_locks WHERE mode = 'RowExclusiveLock' AND pid IS DISTINCT FROM pg_backend_pid() "
            + "AND (database, relation) IN (SELECT database, relation FROM pg_locks WHERE pid = pg_backend_pid())";

    // Invariant: seq <= settled <= drawn.
    private long seq; // no new row is at or below it
    private long settled; // no open transaction has a number at or below it
    private long drawn; // it is settled once the writers have ended
    private List<String> writers = List.of();
    private long reviewAt = System.nanoTime();
    private long recheckIn; // reviews

    /** Returns the seq after which to read new rows. The table's transaction must have the relay's lock. */
    long seq(Table table) throws SQLException {
        if (table.isPostgres() && System.nanoTime() - reviewAt >= 0) {
            reviewAt = System.nanoTime() + REVIEW_NANOS;
            review(table);
        }
        return seq;
    }

    private void review(Table table) throws SQLException {
        recheckIn--;
        long start = recheckIn <= 0 ? 0 : seq;
        List<String> plan =
                table.query("EXPLAIN (ANALYZE, BUFFERS, TIMING OFF) " + FIRST_NEW, row -> row.getString(1), start);
        long pages = pagesOf(plan);
        if (start == 0 && pages < COSTLY_PAGES) {
            seq = settled = drawn = recheckIn = 0;
            return;
        }
        if (start == 0) {
            recheckIn = RECHECK_REVIEWS + pages / RECHECK_PAGES;
        }
        if (start < settled && plan.get(0).contains("actual rows=0")) {
            seq = settled;
        } else if (start < settled) {
            seq = table.number("SELECT LEAST((" + FIRST_NEW + ") - 1, ?)", start, settled);
        } else if (pages >= COSTLY_PAGES && settled == drawn) {
            table.execute(DRAW);
            writers = writersOf(table); // an insert locks the table before it draws
            drawn = Math.max(drawn, table.number("SELECT current_setting('oncesql.drawn')::bigint"));
        }
        // This comes last, so that a later review reads what the writers have committed.
        if (settled < drawn && writersOf(table).stream().noneMatch(open -> open.isEmpty() || writers.contains(open))) {
            settled = drawn;
            reviewAt = System.nanoTime(); // each poll is costly until the next review
        }
    }

    /** The count of a plan's outermost step comes first, and includes those of the others. */
    private static long pagesOf(List<String> plan) {
        return plan.stream().filter(line -> line.contains("Buffers:")).limit(1)
                .flatMap(line -> PAGES.matcher(line).results())
                .mapToLong(count -> Long.parseLong(count.group(1))).sum();
    }

    private static List<String> writersOf(Table table) throws SQLException {
        return table.query(WRITERS, row -> row.getString(1));
    }
}
