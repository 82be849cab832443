import java.util.List;
import java.util.SplittableRandom;

/** The source of a program's choices. */
final class Dice {
    private final SplittableRandom random;

    Dice(long seed) {
        random = new SplittableRandom(seed);
    }

    int below(int bound) {
        return random.nextInt(bound);
    }

    boolean percent(int chance) {
        return below(100) < chance;
    }

    /** Returns one of the items, or null if there is none. */
    <T> T pick(List<T> items) {
        int choice = below(1 << 20);
        return items.isEmpty() ? null : items.get(choice % items.size());
    }

    @SafeVarargs
    final <T> T of(T... items) {
        return items[below(items.length)];
    }

    /** Returns bytes that compress well or not at all. */
    byte[] bytes(int length) {
        byte[] bytes = new byte[length];
        random.nextBytes(bytes);
        if (percent(50)) {
            for (int i = 16; i < length; i++) {
                bytes[i] = bytes[i - 16];
            }
        }
        return bytes;
    }

    /** Returns a length. The limits are those at which the protocols change an encoding or split a message. */
    int size() {
        int kind = below(500);
        if (kind == 0) {
            return 1_100_000;
        } else if (kind < 8) {
            return of(32_768, 51_200, 65_536, 102_400, 204_800) - 40 + below(80);
        }
        return kind < 60 ? of(1024, 4095, 9000) - 2 + below(4) : below(12) * below(12);
    }

    /** Returns a text of about that many characters. */
    String text(int length) {
        String unit = of("a", "plain text ", "gr\u00fc\u00df ", "\u4e16\u754c", "\ud83d\ude00", "nul\0", "'\"\\\n");
        return unit.repeat((length + unit.length() - 1) / unit.length());
    }

    /** Returns a value that a JMS property can have. */
    Object primitive() {
        return switch (below(9)) {
            case 0 -> percent(50);
            case 1 -> of((byte) 0, Byte.MIN_VALUE, (byte) 7);
            case 2 -> of((short) -1, Short.MAX_VALUE);
            case 3 -> of(0, 200, Integer.MIN_VALUE);
            case 4 -> of(1L, Long.MAX_VALUE, -129L);
            case 5 -> of(1.5f, -0f, Float.NaN, Float.MIN_VALUE);
            case 6 -> of(0.1, Double.NEGATIVE_INFINITY, Double.NaN);
            default -> text(of(0, 1, 8, 9, 300));
        };
    }

    /** Returns a value that a map or stream message can have. */
    Object item() {
        return switch (below(10)) {
            case 0 -> null;
            case 1 -> of('x', '\0', '\u20ac', '\ud83d');
            case 2 -> bytes(size());
            case 3 -> text(Math.min(size(), 9000));
            default -> primitive();
        };
    }
}
