package io.github.oncemq.jms;

import java.nio.charset.StandardCharsets;
import java.util.HashMap;
import java.util.Map;
import org.apache.qpid.jms.message.JmsInboundMessageDispatch;
import org.apache.qpid.jms.message.facade.JmsMessageFacade;
import org.apache.qpid.proton.amqp.Symbol;
import org.apache.qpid.proton.amqp.messaging.Modified;
import org.apache.qpid.proton.amqp.messaging.Rejected;
import org.apache.qpid.proton.amqp.transport.DeliveryState;
import org.apache.qpid.proton.amqp.transport.ErrorCondition;
import org.apache.qpid.proton.engine.Delivery;

/** How a message goes back after {@link Failures#report}. */
final class Failure {
    static final String LAST_ERROR = "x-opt-oncemq-last-error";
    /** It replaces the last error for a message that goes back at once, and without a failure. */
    static final String RETRY_REASON = "x-opt-oncemq-retry-reason";
    private static final int MAX_TEXT = 256; // characters; a dead letter keeps no more

    final Arrival arrival;
    private final boolean isBlameless;
    private final boolean isFinal;
    private final String text;
    private final long delayMillis;

    /** The delay is for the broker, and 0 for none. */
    Failure(Arrival arrival, Throwable error, long delayMillis) {
        this.arrival = arrival;
        this.delayMillis = delayMillis;
        isBlameless = error instanceof RetryLater;
        isFinal = error instanceof Reject;
        String whole = String.valueOf(isBlameless || isFinal ? error.getMessage() : error.toString());
        // The round trip replaces half of a surrogate pair, which cannot be encoded.
        byte[] cut = whole.substring(0, Math.min(whole.length(), MAX_TEXT)).getBytes(StandardCharsets.UTF_8);
        text = new String(cut, StandardCharsets.UTF_8);
    }

    boolean isOf(JmsInboundMessageDispatch envelope) {
        return arrival.envelope == envelope;
    }

    /** Annotates the message that announces the rollback of a transaction with that many received messages. */
    void announce(JmsMessageFacade message, int received) {
        String blame = isFinal && received == 1 ? "reject" : "count";
        message.setTracingAnnotation("x-opt-oncemq-on-rollback", isBlameless ? "release" : blame);
        annotations().forEach((key, value) -> message.setTracingAnnotation(key.toString(), value));
    }

    /**
     * Settles a delivery outside a transaction, without waiting. Qpid must acknowledge it afterwards to keep its
     * credit right, which then sends no second outcome.
     */
    void settle(Wire wire) {
        wire.post(result -> wire.provider.scheduleExecuteAndPump(() -> {
            if (isUnsettledOn(wire)) {
                delivery().disposition(outcome());
                delivery().settle();
            }
            result.onSuccess();
        }));
    }

    boolean isUnsettledOn(Wire wire) {
        return wire.carried(arrival.envelope) && !delivery().isSettled();
    }

    private Delivery delivery() {
        return (Delivery) arrival.envelope.getProviderHint();
    }

    private DeliveryState outcome() {
        if (isFinal) {
            Rejected rejected = new Rejected();
            rejected.setError(new ErrorCondition(Symbol.valueOf("oncemq:rejected"), text));
            return rejected;
        }
        Modified modified = new Modified();
        modified.setDeliveryFailed(!isBlameless);
        boolean isReleased = isBlameless && delayMillis == 0;
        modified.setMessageAnnotations(isReleased ? Map.of(Symbol.valueOf(RETRY_REASON), text) : annotations());
        return modified;
    }

    private Map<Symbol, Object> annotations() {
        Map<Symbol, Object> all = new HashMap<>();
        all.put(Symbol.valueOf(LAST_ERROR), text);
        if (delayMillis > 0) {
            all.put(Symbol.valueOf("x-opt-delivery-delay"), delayMillis);
        }
        return all;
    }
}
