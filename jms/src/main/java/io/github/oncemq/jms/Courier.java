package io.github.oncemq.jms;

import jakarta.jms.JMSRuntimeException;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.apache.qpid.jms.provider.ProviderException;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/** Decides which rows of a relay's batch may go to the broker, and what a refusal means for the others. */
final class Courier {
    /** A refusal that other rows for the same address would probably get too, so that they are not tried. */
    static final class Closure {
        final String reason;
        final long size; // of the refused message, or 0 if the address takes nothing; half of that is still tried

        Closure(String reason, long size) {
            this.reason = reason;
            this.size = size;
        }
    }

    /** The most addresses of which a relay remembers something. Forgetting only costs attempts. */
    static final int MAX_REMEMBERED = 10_000;

    private static final Logger LOG = LoggerFactory.getLogger(Courier.class);
    /** Qpid reports most conditions only at the end of its text. */
    private static final Pattern CONDITION = Pattern.compile("\\[condition = amqp:([a-z:-]+)]$");
    private static final Pattern TEMPORARY = Pattern.compile("temp-(queue|topic):");
    private static final Set<String> MISSING = Set.of("not-found", "resource-deleted");
    private static final Set<String> UNAVAILABLE = Set.of("unauthorized-access", "resource-limit-exceeded",
            "resource-locked", "link:detach-forced", "internal-error", "illegal-state");

    final Map<String, Closure> closures = new HashMap<>(); // by the label of an address
    private final RelayConnection broker;

    Courier(RelayConnection broker) {
        this.broker = broker;
    }

    /**
     * Gives each row a fate. It starts with that many rows at once, and doubles that while the broker takes them. After
     * a refusal it goes on with single rows, to find the cause. It throws JMSRuntimeException if no row is to blame,
     * and SQLException if the relay has lost its turn.
     */
    void deliver(List<OutboxRow> batch, int firstStep, RelayTurn turn) throws SQLException {
        int step = firstStep;
        for (List<OutboxRow> rows = sendable(batch, step); !rows.isEmpty(); rows = sendable(batch, step)) {
            turn.confirm();
            try {
                broker.send(rows);
                rows.forEach(row -> row.fate = OutboxRow.Fate.DONE);
                step = Math.min(2 * step, OutboxBatches.MAX_ROWS);
            } catch (ProviderException e) {
                if (broker.isLost() || Thread.currentThread().isInterrupted()) {
                    throw new JMSRuntimeException(e.getMessage(), null, e);
                }
                if (rows.size() == 1) {
                    judge(rows.get(0), e);
                }
                step = 1;
            }
        }
    }

    /** Blocks the pending rows that have to wait, and returns the first of the others. */
    private List<OutboxRow> sendable(List<OutboxRow> batch, int limit) {
        Set<Long> blockedGroups = new HashSet<>();
        Set<String> addresses = new HashSet<>();
        List<OutboxRow> rows = new ArrayList<>();
        for (OutboxRow row : batch) {
            if (rows.size() == limit || addresses.size() == RelaySession.MAX_LINKS) {
                break;
            }
            if (row.fate == OutboxRow.Fate.PENDING) {
                Closure closure = closures.isEmpty() ? null : closures.get(OutboxRow.label(row.address));
                if (row.behind || blockedGroups.contains(row.order)) {
                    row.block(OutboxRow.Fate.FOLLOWED, "an earlier message of its group is blocked");
                } else if (closure != null && 2 * row.size > closure.size) {
                    row.block(OutboxRow.Fate.UNTRIED, closure.reason);
                }
            }
            if (row.fate == OutboxRow.Fate.PENDING) {
                rows.add(row);
                addresses.add(row.address);
            } else if (!row.isDone()) {
                blockedGroups.add(row.order);
            }
        }
        return rows;
    }

    private void judge(OutboxRow row, ProviderException refusal) {
        String reason = Identity.either(refusal.getMessage(), refusal.toString());
        Matcher found = CONDITION.matcher(reason);
        String condition = found.find() ? found.group(1) : "";
        if (condition.equals("precondition-failed")) { // a repeat, at an address with on-duplicate=reject
            row.fate = OutboxRow.Fate.DONE;
            return;
        }
        if (MISSING.contains(condition) && TEMPORARY.matcher(Arrival.nameOf(row.address)).lookingAt()) {
            LOG.warn("Row {} is dropped from the outbox: {}", row.seq, reason);
            row.fate = OutboxRow.Fate.DONE;
            return;
        }
        row.block(OutboxRow.Fate.REFUSED, reason);
        if (closures.size() >= MAX_REMEMBERED) {
            closures.clear();
        }
        if (reason.equals(RelaySession.HELD_BACK)) {
            closures.put(OutboxRow.label(row.address), new Closure(reason, 0));
        } else if (MISSING.contains(condition) || UNAVAILABLE.contains(condition)) {
            closures.put(OutboxRow.label(row.address), new Closure(reason, row.size));
        }
    }
}
