package io.github.oncemq.jms;

import java.util.Set;
import java.util.concurrent.atomic.AtomicBoolean;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/** Reads the environment variable ONCEMQ_COMPAT, which selects the behaviour of an earlier release. */
final class Compat {
    private static final Logger LOG = LoggerFactory.getLogger(Compat.class);
    private static final Set<String> KNOWN = Set.of("", "0.5", "0.6");
    private static final AtomicBoolean WARNED = new AtomicBoolean();

    private Compat() {}

    /** Reports whether the program asks for the behaviour of v0.5.0. An unknown value gets one warning. */
    static boolean isV05() {
        String value = System.getenv("ONCEMQ_COMPAT");
        if (value != null && !KNOWN.contains(value) && !WARNED.getAndSet(true)) {
            LOG.warn("ONCEMQ_COMPAT has no effect: its value must be 0.5 or 0.6");
        }
        return "0.5".equals(value);
    }
}
