package io.github.oncemq.jms;

import java.sql.SQLException;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;

/**
 * A relay sends every row of its table, so an outbox can serve only one cluster. The first relay claims it, and another
 * cluster may take only the empty outbox of what looks like a copy of the database. A cluster's number is 0 if it is
 * unknown. It is negative for a development cluster, whose claims are void. Safe for use by several threads.
 */
final class OutboxClaim {
    /** The pause between a relay's checks. Behind a pooler, no error tells it that the database has restarted. */
    static final long CHECK_MILLIS = 1000;
    /** In this time, a live relay of the claimant shows that the database is no copy. */
    static final long OWNER_WAIT_MILLIS = 3000;

    private final String outbox;
    private final List<ClaimRows> candidates = new CopyOnWriteArrayList<>();
    private volatile ClaimRows rows; // the first candidate that could be read, or null
    private volatile long original; // a claimant that was seen in its own place, so that a later move is no copy
    private volatile ClaimRows.Reading emptyCopy; // another's claim under which the outbox was found empty, or null
    private volatile String refusal; // null unless the last check has refused

    OutboxClaim(String outbox) {
        this.outbox = outbox;
        if (outbox.endsWith("outbox")) {
            String id = outbox.substring(outbox.indexOf('.') + 1);
            candidates.add(new ClaimRows(outbox, outbox.replaceFirst("outbox$", "inbox"), id));
        }
    }

    /** Names a table for the claim, in case the outbox has no inbox beside it. */
    void fallBackOn(String inbox) {
        if (!inbox.equals(outbox.replaceFirst("outbox$", "inbox"))) {
            candidates.add(new ClaimRows(outbox, inbox, "table:" + outbox));
        }
    }

    /** Reports whether there is a claim. It also looks at a copy's outbox, before the program's first send. */
    boolean exists(RelayDatabase database) throws SQLException {
        ClaimRows.Reading found = read(database);
        boolean exists = found != null && found.claimant > 0;
        if (exists && looksCopied(found)) {
            wasEmpty(database, found);
        }
        return exists;
    }

    /** Returns null if no table can have the claim. */
    private ClaimRows.Reading read(RelayDatabase database) throws SQLException {
        for (ClaimRows candidate : rows == null ? candidates : List.of(rows)) {
            ClaimRows.Reading found = candidate.read(database);
            if (found != null) {
                rows = candidate;
                return found;
            }
        }
        return null;
    }

    /**
     * Makes the outbox serve a cluster if it can, and leaves the verdict for {@link #check}. It returns false if a
     * table has ruled a statement out, which a repeat would only add to the server's log.
     */
    boolean take(RelayDatabase database, long cluster) throws SQLException, InterruptedException {
        ClaimRows.Reading found = cluster == 0 ? null : read(database);
        boolean mayWrite = true;
        if (isOfAnother(found, cluster) && looksCopied(found)) {
            Boolean isEmpty = wasEmpty(database, found);
            if (Boolean.FALSE.equals(isEmpty)) {
                refusal = "the outbox " + outbox + " has unsent messages of another cluster. This database may be a "
                        + "copy, but it may also be the original after a restart or a failover: then change nothing, "
                        + "and give this program its own outbox.\nTo drop the messages of a copy, run: DELETE FROM "
                        + outbox + "\nTo send them to this program's cluster, run: " + rows.deletion();
                return true;
            }
            mayWrite = isEmpty != null && freeUnlessRenewed(database, found);
            found = read(database);
        }
        if (cluster > 0 && found != null && found.claimant <= 0) {
            rows.requireKey(database);
            mayWrite = (found.claimant == 0 || rows.free(database, found.claimant)) && rows.claim(database, cluster);
            found = read(database);
        }
        refusal = !isOfAnother(found, cluster) ? null : "the outbox " + outbox + " serves another cluster: give this "
                + "program a table of its own, in Spring Boot with oncemq.outbox.table. If that cluster is gone for "
                + "good, run: " + rows.deletion();
        if (cluster > 0 && found != null && found.claimant == cluster && found.place != found.here) {
            mayWrite = rows.notePlace(database, found);
        }
        return found != null && mayWrite;
    }

    private static boolean isOfAnother(ClaimRows.Reading found, long cluster) {
        return found != null && found.claimant > 0 && found.claimant != cluster;
    }

    /** A relay of v0.11.0 notes no place. */
    private boolean looksCopied(ClaimRows.Reading found) {
        if (found.place == 0 || found.place == found.here) {
            original = found.claimant;
        }
        return original != found.claimant;
    }

    /** Like isOutboxEmpty, but as of this program's first look. Rows that have come since are its own. */
    private Boolean wasEmpty(RelayDatabase database, ClaimRows.Reading found) throws SQLException {
        if (found.isLike(emptyCopy)) {
            return true;
        }
        rows.requireKey(database);
        Boolean isEmpty = rows.isOutboxEmpty(database);
        emptyCopy = Boolean.TRUE.equals(isEmpty) ? found : null;
        return isEmpty;
    }

    private boolean freeUnlessRenewed(RelayDatabase database, ClaimRows.Reading before)
            throws SQLException, InterruptedException {
        Thread.sleep(OWNER_WAIT_MILLIS);
        rows.awaitRenewal(database, before.claimant);
        boolean mayWrite = !before.isLike(read(database)) || rows.free(database, before.claimant);
        emptyCopy = null; // the same dump may be restored again
        return mayWrite;
    }

    /** Throws if the outbox is known to serve another cluster. With that state, no message counts a failure. */
    void check() throws SQLException {
        String reason = refusal;
        if (reason != null) {
            throw new SQLException(reason, "55000");
        }
    }
}
