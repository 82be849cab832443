package io.github.oncemq.spring;

import java.lang.annotation.Documented;
import java.lang.annotation.ElementType;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;

/**
 * Makes the database work of a {@code @JmsListener} method happen once for each message. The method runs in a database
 * transaction that also records the message, and is skipped for a repeat. Any exception rolls that transaction back.
 *
 * <p>Trouble of the database has the effect of {@link io.github.oncemq.jms.RetryLater}. The listener tries five times
 * after an optimistic-lock conflict. Any other exception counts towards a dead letter.
 *
 * <p>The method's return value goes through the outbox, as do its sends by a template or on its Session argument. If
 * the work is done again after a restore of the database, its messages have the same IDs as before. If the method has
 * {@code @Transactional}, its isolation, time-out and transaction manager apply.
 */
@Target({ElementType.METHOD, ElementType.ANNOTATION_TYPE})
@Retention(RetentionPolicy.RUNTIME)
@Documented
public @interface Inbox {
    /**
     * Returns the name under which the table has this listener's IDs. It may have placeholders. With a new name, the
     * listener forgets what it has handled.
     */
    String value();
}
