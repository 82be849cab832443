package io.github.oncemq.jms;

import io.netty.buffer.Unpooled;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import java.util.concurrent.atomic.AtomicLong;
import org.apache.qpid.jms.JmsDestination;
import org.apache.qpid.jms.message.JmsMessage;
import org.apache.qpid.jms.message.JmsOutboundMessageDispatch;
import org.apache.qpid.jms.meta.JmsProducerId;
import org.apache.qpid.jms.meta.JmsProducerInfo;
import org.apache.qpid.jms.meta.JmsSessionId;
import org.apache.qpid.jms.provider.AsyncResult;
import org.apache.qpid.jms.provider.ProviderException;
import org.apache.qpid.jms.provider.amqp.AmqpProducer;
import org.apache.qpid.jms.provider.amqp.message.AmqpJmsMessageFacade;

/**
 * A link for the layer's own sends, on one AMQP connection. It lies below the JMS session, so the
 * session's type, address prefixes and policies do not apply to it. It ends with its AMQP session.
 */
final class DirectSender {
    /** Counts down, because Qpid numbers the application's producers from 1 up. */
    private static final AtomicLong IDS = new AtomicLong();

    private final Wire wire;
    private final JmsProducerInfo info;

    /** Prepares a link. The sends of a presettled one complete once they are written, and are never refused. */
    DirectSender(Wire wire, JmsSessionId session, String address, boolean presettled) {
        this.wire = wire;
        info = new JmsProducerInfo(new JmsProducerId(session, IDS.decrementAndGet()));
        info.setDestination(new Address(address));
        info.setPresettle(presettled);
    }

    void open(AsyncResult result) throws ProviderException {
        wire.provider.create(info, result);
    }

    boolean isOpenOn(Wire other) {
        return wire == other && !info.isClosed();
    }

    /** Returns the operation that sends a message. */
    Wire.Operation send(JmsMessage message) throws JMSException {
        message.onSend(Message.DEFAULT_TIME_TO_LIVE);
        JmsOutboundMessageDispatch envelope = envelope(message, message.getFacade().encodeMessage());
        return result -> wire.provider.send(envelope, result);
    }

    /** Reports whether a send would have to wait for credit. Call it on the I/O thread. */
    boolean wouldWait() {
        return !info.isClosed() && producer().getEndpoint().getCredit() <= 0;
    }

    /** Starts to send an encoded message. Call it on the I/O thread. */
    Wire.Request write(byte[] payload) {
        AmqpJmsMessageFacade standIn = new AmqpJmsMessageFacade();
        standIn.setProviderMessageIdObject(IDS.decrementAndGet()); // Qpid keeps its unanswered sends by their IDs
        JmsOutboundMessageDispatch envelope = envelope(standIn.asJmsMessage(), Unpooled.wrappedBuffer(payload));
        return wire.start(result -> {
            try {
                producer().send(envelope, result);
            } catch (RuntimeException e) { // the I/O thread would swallow it, and leave the caller waiting
                throw new ProviderException(e.toString(), e);
            }
        }, null);
    }

    private AmqpProducer producer() {
        return (AmqpProducer) info.getId().getProviderHint();
    }

    private JmsOutboundMessageDispatch envelope(JmsMessage message, Object payload) {
        JmsOutboundMessageDispatch envelope = new JmsOutboundMessageDispatch();
        envelope.setMessage(message);
        envelope.setPayload(payload);
        envelope.setProducerId(info.getId());
        envelope.setDestination(info.getDestination());
        envelope.setPresettle(info.isPresettle());
        return envelope;
    }

    /** Neither a queue nor a topic, so that Qpid adds no prefix. */
    private static final class Address extends JmsDestination {
        private static final long serialVersionUID = 1;

        Address(String name) {
            super(name, false, false);
        }

        @Override
        public boolean isQueue() {
            return false;
        }
    }
}
