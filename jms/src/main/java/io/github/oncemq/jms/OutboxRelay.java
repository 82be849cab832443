package io.github.oncemq.jms;

import jakarta.jms.JMSException;
import java.sql.SQLException;
import java.time.Duration;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.Future;
import java.util.concurrent.ScheduledThreadPoolExecutor;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import java.util.stream.Collectors;
import javax.sql.DataSource;
import org.apache.qpid.jms.provider.ProviderException;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * A thread that sends the messages of an {@link Outbox}, and deletes their rows. It looks at an empty table every
 * 250 ms, and logs and retries all errors. If it sends a row again, the broker skips the repeat by its duplicate ID.
 *
 * <p>A message that the broker refuses or holds back stays in the table, and blocks the later ones of its group; see
 * {@link Outbox#status}. A message for a temporary address that is gone is logged and deleted.
 */
public final class OutboxRelay implements AutoCloseable {
    private static final Logger LOG = LoggerFactory.getLogger(OutboxRelay.class);
    private static final long POLL_NANOS = TimeUnit.MILLISECONDS.toNanos(250);
    private static final long ROUND_NANOS = TimeUnit.SECONDS.toNanos(1);
    private static final long CLOSE_MILLIS = 10_000;
    /** After a retry in vain, the relay keeps to other rows for this many times as long as that took. */
    private static final int REST = 4;
    private static final int POOL_PROBES = 3;

    private final RelayDatabase database;
    private final String tableName;
    private final OutboxClaim claim;
    private final RelayConnection broker;
    private final Courier courier;
    private final RelayReporter reporter;
    private final Thread thread = new Thread(this::run, "oncemq-outbox-relay");
    private final ScheduledThreadPoolExecutor timer =
            new ScheduledThreadPoolExecutor(2 + POOL_PROBES, OutboxRelay::newDaemon);
    private final Semaphore probes = new Semaphore(POOL_PROBES);
    private final Wakeups wakeups = new Wakeups();
    private volatile boolean closed;
    private volatile long cluster; // that of the last connection, or 0
    private volatile boolean renewsClaim;
    private boolean hasCheckedClaim; // since the last error
    private RelayFloor floor = new RelayFloor();
    private Set<Long> confirmedAhead = Set.of(); // the seqs of new rows that the last commit has confirmed

    // The relay marks a row that cannot go. It retries such rows in rounds, with one batch for each address.
    // Invariant: the earlier rows of a marked row's group are marked too.
    private long retryAt = System.nanoTime(); // when the round goes on, or the next begins
    private String turn = ""; // the address that was retried last in this round
    private final Deque<String> flowing = new ArrayDeque<>(); // the addresses that take their blocked rows again
    private final Map<String, Long> resume = new HashMap<>(); // by address, the seq after which to try later rows

    OutboxRelay(DataSource database, String tableName, OncemqConnectionFactory factory, OutboxClaim claim) {
        this.database = new RelayDatabase(database);
        this.tableName = tableName;
        this.claim = claim;
        broker = new RelayConnection(factory);
        courier = new Courier(broker);
        reporter = new RelayReporter(tableName);
        timer.setRemoveOnCancelPolicy(true);
        timer.setKeepAliveTime(1, TimeUnit.MINUTES);
        timer.allowCoreThreadTimeOut(true);
    }

    private static Thread newDaemon(Runnable work) {
        Thread daemon = new Thread(work, "oncemq-outbox-timer");
        daemon.setDaemon(true); // a driver may ignore an interrupt while it connects
        return daemon;
    }

    void start() {
        thread.start();
    }

    /**
     * Makes the relay look at its table now, unless it is pausing after an error. Call it from any thread, after a
     * commit that has added messages. It returns at once.
     */
    public void wake() {
        wakeups.request();
    }

    /**
     * Waits until each row from before the last {@link #wake} is sent or blocked, and no new row is left. It returns
     * false if the limit passes first, or at an interrupt, whose status stays set. Call it before {@link #close}.
     */
    public boolean flush(Duration limit) {
        try {
            return wakeups.awaitServed(TimeUnit.NANOSECONDS.convert(limit));
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
            return false;
        }
    }

    /** Stops the relay, and waits up to 10 s for a statement that is running. Unsent rows stay for the next relay. */
    @Override
    public void close() {
        closed = true;
        thread.interrupt();
        try {
            thread.join(CLOSE_MILLIS);
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        }
    }

    private void run() {
        long pause = OutboxClaim.CHECK_MILLIS;
        RelayDatabase ofTimer = new RelayDatabase(database.pool);
        timer.scheduleWithFixedDelay(() -> renewClaim(ofTimer), pause, pause, TimeUnit.MILLISECONDS);
        try {
            while (!closed) {
                passAndPause();
            }
        } catch (InterruptedException e) {
            LOG.debug("The relay of {} stops", tableName);
        } finally {
            timer.shutdownNow();
            broker.close();
        }
    }

    /** It runs beside the relay's thread, which may be waiting for the broker, and uses the last known cluster. */
    private void renewClaim(RelayDatabase ofTimer) {
        try {
            if (renewsClaim) {
                renewsClaim = claim.take(ofTimer, cluster);
            }
        } catch (SQLException | RuntimeException | OutOfMemoryError e) {
            LOG.debug("The claim on {} is not checked", tableName, e); // the relay reports the database's trouble
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        }
    }

    private void requireClaim() throws SQLException, InterruptedException {
        if (!hasCheckedClaim || cluster != broker.cluster()) {
            cluster = broker.cluster();
            renewsClaim = claim.take(database, cluster);
            hasCheckedClaim = true;
        }
        claim.check();
    }

    private void passAndPause() throws InterruptedException {
        try {
            broker.connect(); // first, so that a relay without a broker does not hold the lock that the others need
            requireClaim();
            if (reporter.takesTurn(!resume.isEmpty())) {
                broker.reportBlocked(database.inTransaction(tableName, reporter::read));
            }
            long commits = wakeups.requested();
            if (!pass()) {
                wakeups.rest(commits, Math.min(POLL_NANOS, retryAt - System.nanoTime()));
            }
        } catch (SQLException | JMSException | ProviderException | RuntimeException | OutOfMemoryError e) {
            // Another thread may have used up the heap, and the program would go on without its relay.
            if (closed) {
                return;
            }
            LOG.warn("The relay of {} will try again after {}", tableName, e.toString());
            floor = new RelayFloor(); // the database may be another one now
            hasCheckedClaim = false;
            broker.endSessions();
            if (e instanceof SQLException) {
                probePool();
            }
            TimeUnit.NANOSECONDS.sleep(ROUND_NANOS);
        }
    }

    /** A pool tests each connection that it lends, and takes seconds for a silent one. This finds several at once. */
    private void probePool() {
        for (int idle = probes.drainPermits(); idle > 0; idle--) {
            timer.execute(() -> {
                try {
                    database.pool.getConnection().close();
                } catch (SQLException | RuntimeException e) {
                    LOG.debug("The relay of {} has got no connection", tableName, e);
                } finally {
                    probes.release();
                }
            });
        }
    }

    /** Moves one batch of new rows, and then blocked rows if it is their turn. It reports whether more may be ready. */
    private boolean pass() throws SQLException {
        List<OutboxRow> batch = move("", 0);
        report(batch);
        if (System.nanoTime() - retryAt >= 0) {
            continueRound();
        }
        if (!flowing.isEmpty()) {
            retry(flowing.remove());
        }
        return !batch.isEmpty() || !flowing.isEmpty();
    }

    private void continueRound() throws SQLException {
        String next = database.inTransaction(tableName, table -> OutboxBatches.nextBlocked(table, turn));
        if (next.isEmpty() && turn.isEmpty() || resume.size() >= Courier.MAX_REMEMBERED) {
            resume.clear();
            courier.closures.clear();
        }
        turn = next;
        if (next.isEmpty()) {
            retryAt = System.nanoTime() + ROUND_NANOS;
        } else if (!flowing.contains(next)) {
            retry(next);
        }
    }

    /**
     * Tries the first blocked rows of an address. If none of them goes, it tries later ones, and others the next time,
     * because a refusal may have been meant for only one message.
     */
    private void retry(String address) throws SQLException {
        long began = System.nanoTime();
        List<OutboxRow> batch = move(address, 0);
        if (batch.isEmpty()) {
            return;
        }
        if (!resume.containsKey(address)) {
            resume.put(address, 0L);
            reporter.hasNews = true;
            report(batch);
        }
        Courier.Closure closure = courier.closures.get(address);
        if (batch.stream().noneMatch(OutboxRow::isDone) && (closure == null || closure.size > 0)) {
            batch = move(address, Math.max(resume.get(address), triedUpTo(batch)));
            resume.put(address, triedUpTo(batch));
        }
        if (!courier.closures.containsKey(address) && batch.stream().anyMatch(OutboxRow::isDone)) {
            flowing.add(address);
        } else {
            long now = System.nanoTime();
            retryAt = now + REST * (now - began);
        }
    }

    /** Returns the seq of the row before the first untried one, or 0 for an empty batch. */
    private static long triedUpTo(List<OutboxRow> batch) {
        return batch.stream()
                .takeWhile(row -> row.fate != OutboxRow.Fate.UNTRIED)
                .mapToLong(row -> row.seq)
                .max().orElse(0);
    }

    private void report(List<OutboxRow> batch) {
        for (OutboxRow row : batch) {
            if (row.fate == OutboxRow.Fate.REFUSED) {
                LOG.warn("Row {} stays in {}, and blocks the rest of its group: {}", row.seq, tableName, row.reason);
            }
        }
    }

    /** Sends the blocked rows of an address that follow a seq, or new rows for "", and records their fates. */
    private List<OutboxRow> move(String address, long after) throws SQLException {
        courier.closures.remove(address);
        Set<Long> confirmed = Set.of();
        if (address.isEmpty()) {
            confirmed = confirmedAhead;
            confirmedAhead = Set.of();
        }
        Move first = new Move(address, after, confirmed, true).commit();
        boolean hasOnlyConfirmed = first.batch.isEmpty() && !first.seen.isEmpty();
        Move last = hasOnlyConfirmed ? new Move(address, after, first.seen, false).commit() : first;
        if (address.isEmpty()) {
            confirmedAhead = last.seen;
        }
        return last.batch;
    }

    /**
     * One transaction under the relay's lock. A primary can show rows that its synchronous standby lacks. So a row is
     * sent only if an earlier transaction has seen it, and has then committed a write, which waits for the standby.
     */
    private final class Move {
        private final String address;
        private final long after;
        private final Set<Long> confirmed;
        private final boolean mayConfirm;
        List<OutboxRow> batch = List.of(); // the rows that have got a fate
        Set<Long> seen = Set.of(); // other rows, which its commit confirms

        Move(String address, long after, Set<Long> confirmed, boolean mayConfirm) {
            this.address = address;
            this.after = after;
            this.confirmed = confirmed;
            this.mayConfirm = mayConfirm;
        }

        Move commit() throws SQLException {
            return database.inTransaction(tableName, table -> {
                long lockedAt = System.nanoTime();
                OutboxLocks.lockRelay(table);
                long start = address.isEmpty() ? floor.seq(table) : after;
                batch = OutboxBatches.load(table, address, choose(table, OutboxBatches.first(table, address, start)));
                send(table, lockedAt, start);
                return this;
            });
        }

        /** Returns the rows that may be sent now. */
        private List<OutboxRow> choose(Table table, List<OutboxRow> rows) throws SQLException {
            List<OutboxRow> ready =
                    rows.stream().filter(row -> confirmed.contains(row.seq)).collect(Collectors.toList());
            if (!ready.isEmpty() || rows.isEmpty() || !mayConfirm) {
                return ready;
            }
            if (!OutboxBatches.confirm(table, address, rows.get(0).seq)) {
                return rows;
            }
            seen = OutboxBatches.seqsOf(rows);
            return List.of();
        }

        private void send(Table table, long lockedAt, long start) throws SQLException {
            boolean overlaps = address.isEmpty() && OutboxBatches.isLarge(table, batch);
            try (RelayTurn held = new RelayTurn(table, lockedAt, timer)) {
                Future<Set<Long>> next =
                        overlaps ? held.meanwhile(same -> OutboxBatches.deleteAhead(same, batch, start)) : null;
                courier.deliver(batch, address.isEmpty() ? OutboxBatches.MAX_ROWS : 1, held);
                if (overlaps) {
                    seen = RelayTurn.resultOf(next);
                }
            }
            if (overlaps && batch.stream().allMatch(OutboxRow::isDone)) {
                return;
            }
            if (overlaps) {
                OutboxBatches.restore(table);
            }
            OutboxBatches.settle(table, address, batch);
        }
    }
}
