package io.github.oncemq.jms;

import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Set;

/** The hash of a message's body. docs/format/sql.md defines it, and testdata/body-hashes.json has examples. */
final class BodyHash {
    private static final Set<Integer> SIGNED = Set.of(0x51, 0x54, 0x55, 0x61, 0x71, 0x81);
    private static final Set<Integer> UNSIGNED = Set.of(0x43, 0x44, 0x50, 0x52, 0x53, 0x60, 0x70, 0x80);
    private static final int NULL = 0x40;
    private static final int EMPTY_LIST = 0x45;
    private static final int BOOLEAN = 0x56;
    private static final int TEXT = 0xb0;
    private static final int LIST = 0xd0;
    private static final int MAP = 0xd1;
    private static final int ARRAY = 0xf0;
    private static final int WIDE = 0x10; // the bit of a constructor whose size and count have four bytes
    private static final byte[] END = {-1};
    private static final int SEQUENCE = 0x76; // the sections before and after it are the other kinds of body

    private final ByteBuffer data;

    private BodyHash(ByteBuffer data) {
        this.data = data;
    }

    /** Returns the hash of the body in the sections that Qpid has encoded. */
    static String of(ByteBuffer sections) {
        BodyHash values = new BodyHash(sections);
        while (sections.hasRemaining()) {
            int section = values.take(3)[2];
            byte[] value = values.next();
            int kind = value[0] & 0xff;
            if (Math.abs(section - SEQUENCE) <= 1 && kind != NULL) {
                int start = kind == TEXT ? 5 : 0;
                int brackets = section == SEQUENCE ? 1 : 0;
                return Identity.hash(Arrays.copyOfRange(value, start + brackets, value.length - brackets), 16);
            }
        }
        return Identity.hash("", 16);
    }

    /** Returns the canonical form of the next value. */
    private byte[] next() {
        List<byte[]> parts = descriptors();
        parts.add(content(data.get() & 0xff));
        return parts.size() == 1 ? parts.get(0) : concat(parts);
    }

    /** Reads a constructor up to its code. */
    private List<byte[]> descriptors() {
        List<byte[]> parts = new ArrayList<>();
        while (data.get(data.position()) == 0) {
            parts.add(take(1));
            parts.add(next());
        }
        return parts;
    }

    private byte[] content(int code) {
        return code < 0xa0 ? fixed(code, take(1 << (code >> 4) >> 5)) : sized(code, size(code));
    }

    private static byte[] fixed(int code, byte[] content) {
        if (SIGNED.contains(code) || UNSIGNED.contains(code)) {
            boolean isNegative = SIGNED.contains(code) && content[0] < 0;
            byte[] padding = new byte[Long.BYTES - content.length];
            Arrays.fill(padding, (byte) (isNegative ? -1 : 0));
            return join(isNegative ? 0x81 : 0x80, List.of(padding, content));
        }
        if (code == BOOLEAN) {
            return join(content[0] == 0 ? 0x42 : 0x41, List.of());
        }
        return code == EMPTY_LIST ? join(LIST, List.of(END)) : join(code, List.of(content));
    }

    private byte[] sized(int code, int size) {
        if (code < 0xc0) {
            return join(TEXT, List.of(ByteBuffer.allocate(Integer.BYTES).putInt(size).array(), take(size)));
        }
        if ((code | WIDE) == ARRAY) {
            return array(size(code));
        }
        boolean isMap = (code | WIDE) == MAP;
        int count = size(code) / (isMap ? 2 : 1);
        List<byte[]> items = new ArrayList<>();
        while (items.size() < count) {
            items.add(isMap ? concat(List.of(next(), next())) : next());
        }
        if (isMap) {
            items.sort(Arrays::compareUnsigned);
        }
        return join(isMap ? MAP : LIST, List.of(concat(items), END));
    }

    /** The descriptors count once, because repeating them for each element could take gigabytes. */
    private byte[] array(int count) {
        List<byte[]> parts = descriptors();
        int kind = parts.isEmpty() ? LIST : ARRAY;
        int code = data.get() & 0xff;
        for (int i = 0; i < count; i++) {
            parts.add(content(code));
        }
        parts.add(END);
        return join(kind, parts);
    }

    private int size(int code) {
        return (code & WIDE) == 0 ? data.get() & 0xff : data.getInt();
    }

    private byte[] take(int count) {
        byte[] taken = new byte[count];
        data.get(taken);
        return taken;
    }

    private static byte[] join(int code, List<byte[]> parts) {
        return fill(ByteBuffer.allocate(1 + lengthOf(parts)).put((byte) code), parts);
    }

    private static byte[] concat(List<byte[]> parts) {
        return fill(ByteBuffer.allocate(lengthOf(parts)), parts);
    }

    private static int lengthOf(List<byte[]> parts) {
        return parts.stream().mapToInt(part -> part.length).sum();
    }

    private static byte[] fill(ByteBuffer all, List<byte[]> parts) {
        parts.forEach(all::put);
        return all.array();
    }
}
