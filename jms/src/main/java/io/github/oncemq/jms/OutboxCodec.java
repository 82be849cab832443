package io.github.oncemq.jms;

import io.netty.buffer.ByteBufUtil;
import java.io.ByteArrayOutputStream;
import java.nio.ByteBuffer;
import java.util.Arrays;
import java.util.Date;
import java.util.Map;
import org.apache.qpid.jms.provider.amqp.message.AmqpCodec;
import org.apache.qpid.proton.amqp.Symbol;
import org.apache.qpid.proton.amqp.UnsignedInteger;
import org.apache.qpid.proton.amqp.messaging.DeliveryAnnotations;
import org.apache.qpid.proton.amqp.messaging.Header;
import org.apache.qpid.proton.amqp.messaging.MessageAnnotations;
import org.apache.qpid.proton.amqp.messaging.Properties;
import org.apache.qpid.proton.amqp.messaging.Section;
import org.apache.qpid.proton.codec.DecoderImpl;

/** Writes and reads the AMQP messages in an outbox. A relay passes on every section that it need not change. */
final class OutboxCodec {
    static final Symbol DELAY = Symbol.valueOf("x-opt-delivery-delay");
    /** It makes a topic refuse a message for as long as nothing would keep it. */
    private static final byte[] MARK =
            encode(new DeliveryAnnotations(Map.of(Symbol.valueOf("x-opt-oncemq-outbox"), true)));

    private OutboxCodec() {}

    static byte[] encode(Section... sections) {
        ByteArrayOutputStream out = new ByteArrayOutputStream();
        for (Section section : sections) {
            out.writeBytes(ByteBufUtil.getBytes(AmqpCodec.encode(section)));
        }
        return out.toByteArray();
    }

    /**
     * Gives a row its address and its marked payload, with the row's age taken off the time to live and the delay. It
     * throws a RuntimeException if the stored message is unreadable.
     */
    static void read(OutboxRow row, byte[] stored) {
        ByteBuffer in = ByteBuffer.wrap(stored);
        ByteArrayOutputStream head = new ByteArrayOutputStream();
        boolean expired = false;
        boolean marked = false;
        Section section;
        do {
            int start = in.position();
            section = next(in);
            if (!marked && !(section instanceof Header)) {
                head.writeBytes(MARK);
                marked = true;
            }
            boolean changed = false;
            if (section instanceof Header) {
                changed = age((Header) section, row.ageMillis);
                expired = changed && ((Header) section).getTtl() == null;
            } else if (section instanceof MessageAnnotations) {
                Map<Symbol, Object> annotations = ((MessageAnnotations) section).getValue();
                changed = annotations != null && age(annotations, row.ageMillis);
            } else if (section instanceof Properties && expired) { // a time to live cannot say that none is left
                ((Properties) section).setAbsoluteExpiryTime(new Date(1));
                changed = true;
            }
            head.writeBytes(changed ? encode(section) : Arrays.copyOfRange(stored, start, in.position()));
        } while (in.hasRemaining() && !(section instanceof Properties));
        String address = section instanceof Properties ? ((Properties) section).getTo() : null;
        if (address == null || address.isEmpty()) {
            throw new IllegalArgumentException("it has no address");
        }
        row.address = address;
        row.payload = ByteBuffer.allocate(head.size() + in.remaining()).put(head.toByteArray()).put(in).array();
    }

    private static Section next(ByteBuffer in) {
        DecoderImpl decoder = AmqpCodec.getDecoder();
        decoder.setByteBuffer(in);
        try {
            return (Section) decoder.readObject();
        } finally {
            decoder.setBuffer(null); // the decoder lives as long as the thread
        }
    }

    private static boolean age(Header header, long millis) {
        long ttl = header.getTtl() == null ? 0 : header.getTtl().longValue();
        header.setTtl(ttl > millis ? UnsignedInteger.valueOf(ttl - millis) : null);
        return ttl > 0;
    }

    private static boolean age(Map<Symbol, Object> annotations, long millis) {
        Object delay = annotations.get(DELAY);
        if (!(delay instanceof Number)) {
            return false;
        }
        annotations.put(DELAY, Math.max(((Number) delay).longValue() - millis, 0));
        return true;
    }
}
