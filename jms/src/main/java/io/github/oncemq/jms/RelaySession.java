package io.github.oncemq.jms;

import jakarta.jms.Session;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.locks.LockSupport;
import org.apache.qpid.jms.meta.JmsConnectionInfo;
import org.apache.qpid.jms.meta.JmsSessionInfo;
import org.apache.qpid.jms.provider.ProviderException;
import org.apache.qpid.jms.provider.exceptions.ProviderResourceAllocationException;

/**
 * An AMQP session on which a relay sends encoded messages. It begins at its first send, and again after its end. It has
 * a link for each address, because on a shared link one full address would stop all sends.
 */
final class RelaySession {
    /** The most addresses of one send. A session is worn with that many links. */
    static final int MAX_LINKS = 120;
    static final String HELD_BACK = "the address or the broker is full, and holds its senders back";

    /** How long a send waits for an address that holds its senders back. All other rows wait with it. */
    private static final long CREDIT_NANOS = TimeUnit.MILLISECONDS.toNanos(100);
    private static final long CREDIT_POLL_NANOS = TimeUnit.MICROSECONDS.toNanos(200);
    /** A link would keep an unused address from being deleted. */
    private static final long LIFETIME_NANOS = TimeUnit.MINUTES.toNanos(1);
    private static final AtomicLong IDS = new AtomicLong();

    private final LayerProvider provider;
    private final Wire wire;
    private final boolean transacted;
    private final Map<String, DirectSender> links = new HashMap<>();
    private JmsSessionInfo info; // null unless it has begun
    private Coordinator coordinator;
    private long wornAt;

    RelaySession(LayerProvider provider, Wire wire, boolean transacted) {
        this.provider = provider;
        this.wire = wire;
        this.transacted = transacted;
    }

    /** Reports whether it is time to end the session. */
    boolean isWorn() {
        return info != null && (info.isClosed() || links.size() >= MAX_LINKS || System.nanoTime() - wornAt >= 0);
    }

    /** Returns once the broker has stored all rows. */
    void send(List<OutboxRow> rows) throws ProviderException {
        if (info == null) {
            begin();
        }
        List<DirectSender> senders = new ArrayList<>();
        for (OutboxRow row : rows) {
            senders.add(linkTo(row.address));
        }
        if (transacted) {
            coordinator.declare();
        }
        for (Wire.Request answer : write(rows, senders)) {
            answer.await(JmsConnectionInfo.INFINITE);
        }
        if (transacted) {
            try {
                coordinator.commit();
            } catch (Coordinator.Refused e) {
                throw new ProviderException(e.getMessage(), e);
            }
        }
    }

    private void begin() throws ProviderException {
        JmsSessionInfo next = new JmsSessionInfo(provider.info, IDS.incrementAndGet());
        next.setAcknowledgementMode(transacted ? Session.SESSION_TRANSACTED : Session.AUTO_ACKNOWLEDGE);
        wire.call(result -> wire.provider.create(next, result));
        info = next;
        coordinator = new Coordinator(provider, info.getId());
        wornAt = System.nanoTime() + LIFETIME_NANOS;
    }

    private DirectSender linkTo(String address) throws ProviderException {
        DirectSender link = links.get(address);
        if (link != null && link.isOpenOn(wire)) {
            return link;
        }
        link = new DirectSender(wire, info.getId(), address, false);
        try {
            wire.call(link::open);
        } catch (ProviderResourceAllocationException e) {
            wornAt = System.nanoTime(); // the relay's own links may have used up a quota
            throw e;
        }
        links.put(address, link);
        return link;
    }

    /** Writes each row only when its link has credit. Qpid would otherwise keep it, and send it at any later time. */
    private List<Wire.Request> write(List<OutboxRow> rows, List<DirectSender> senders) throws ProviderException {
        List<Wire.Request> answers = new ArrayList<>();
        long progressAt = System.nanoTime();
        while (answers.size() < rows.size()) {
            int written = answers.size();
            wire.run(() -> {
                for (int i = written; i < rows.size() && !senders.get(i).wouldWait(); i++) {
                    answers.add(senders.get(i).write(rows.get(i).payload));
                }
            });
            if (answers.size() > written) {
                progressAt = System.nanoTime();
            } else if (System.nanoTime() - progressAt > CREDIT_NANOS) {
                throw new ProviderException(HELD_BACK);
            } else {
                LockSupport.parkNanos(CREDIT_POLL_NANOS); // Qpid reports no new credit
            }
        }
        return answers;
    }

    /** Ends the session without a commit. */
    void end() {
        JmsSessionInfo ending = info;
        if (ending != null) {
            info = null;
            coordinator.close();
            links.clear();
            wire.post(result -> wire.provider.destroy(ending, result));
        }
    }
}
