package io.github.oncemq.jms;

import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Set;
import java.util.function.Supplier;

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
        return reader().get();
    }

    /** Reads a constructor, and returns a function that reads a value for it. */
    private Supplier<byte[]> reader() {
        int code = data.get() & 0xff;
        if (code != 0) {
            return () -> code < 0xa0 ? fixed(code, take(1 << (code >> 4) >> 5)) : sized(code, size(code));
        }
        byte[] descriptor = next();
        Supplier<byte[]> described = reader();
        return () -> join(0, List.of(descriptor, described.get()));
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
        boolean isMap = (code | WIDE) == MAP;
        int count = size(code) / (isMap ? 2 : 1);
        Supplier<byte[]> item = (code | WIDE) == ARRAY ? reader() : this::next;
        List<byte[]> items = new ArrayList<>();
        while (items.size() < count) {
            items.add(isMap ? concat(List.of(next(), next())) : item.get());
        }
        if (isMap) {
            items.sort(Arrays::compareUnsigned);
        }
        return join(isMap ? MAP : LIST, List.of(concat(items), END));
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
