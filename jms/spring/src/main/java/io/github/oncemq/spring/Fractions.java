package io.github.oncemq.spring;

import java.math.BigDecimal;
import java.math.MathContext;
import java.util.regex.Pattern;

/** Finds the numbers in JSON that a double would round. */
final class Fractions {
    private static final int EXACT_DIGITS = 15;
    private static final int LONGEST = 1000; // Jackson refuses longer numbers, which are slow to parse
    /** Some languages write every double with so many digits, as in 0.10000000000000001. */
    private static final MathContext AS_PRINTED = new MathContext(17);
    private static final Pattern STRING_OR_FRACTION =
            Pattern.compile("\"(?:[^\"\\\\]++|\\\\.)*+\"?|\\d++(\\.\\d++)?([eE][+-]?\\d{1,9})?");

    private Fractions() {}

    static boolean exceedDouble(String json) {
        return STRING_OR_FRACTION.matcher(json).results()
                .filter(token -> token.start(2) >= 0 || token.start(1) >= 0 && token.group().length() > EXACT_DIGITS)
                .anyMatch(token -> token.group().length() > LONGEST || !fitsDouble(new BigDecimal(token.group())));
    }

    private static boolean fitsDouble(BigDecimal number) {
        double rounded = number.doubleValue();
        return Double.isFinite(rounded) && (BigDecimal.valueOf(rounded).compareTo(number) == 0
                || new BigDecimal(rounded, AS_PRINTED).compareTo(number) == 0);
    }
}
