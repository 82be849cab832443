package io.github.oncemq.spring;

import java.time.Duration;
import java.time.temporal.ChronoUnit;
import org.springframework.boot.context.properties.ConfigurationProperties;
import org.springframework.boot.context.properties.bind.DefaultValue;
import org.springframework.boot.convert.DurationUnit;

/**
 * The starter's settings. Boot's own, in spring.jms, apply as well.
 *
 * @param url Addresses of the nodes, separated by commas, such as "amqps://mq1,amqps://mq2,amqps://mq3". Options of
 *     Qpid JMS may follow a question mark. A whole failover URI works too.
 * @param user User to log in as.
 * @param password Password of the user.
 * @param ssl TLS.
 * @param jdbc The tables of the inbox and the outbox.
 * @param inbox The inbox.
 * @param outbox The outbox.
 */
@ConfigurationProperties("oncemq")
public record OncemqProperties(
        @DefaultValue("amqp://127.0.0.1:5672") String url,
        String user,
        String password,
        @DefaultValue Ssl ssl,
        @DefaultValue Jdbc jdbc,
        @DefaultValue InboxSettings inbox,
        @DefaultValue OutboxSettings outbox) {

    /** Leaves out the password, and the URL, whose options can have one. */
    @Override
    public String toString() {
        return "OncemqProperties[user=" + user + "]";
    }

    /**
     * The settings of TLS.
     *
     * @param bundle Name of the SSL bundle for amqps addresses. Without one, the JVM's trust store applies.
     */
    public record Ssl(String bundle) {}

    /** When the starter creates its tables. */
    public enum SchemaMode {
        /** At each start, if they are missing and the database allows it. */
        ALWAYS,
        /** Never, because a migration creates them. */
        NEVER
    }

    /**
     * The settings of both tables.
     *
     * @param initializeSchema Whether to create the tables of the inbox and the outbox if they are missing.
     */
    public record Jdbc(@DefaultValue("always") SchemaMode initializeSchema) {}

    /**
     * The settings of all inboxes.
     *
     * @param table Name of the inbox's table, optionally after a schema. The default is oncemq_inbox.
     * @param retention Time after which a handled message's ID is deleted, at least one day. It must exceed the age of
     *     every waiting message, dead letter and history record. By default, IDs are kept for ever.
     */
    public record InboxSettings(
            String table,
            @DurationUnit(ChronoUnit.DAYS) Duration retention) {

        /** Refuses a retention that is surely too short, such as "6m" for six months. */
        public InboxSettings {
            if (retention != null && retention.compareTo(Duration.ofDays(1)) < 0) {
                throw new IllegalArgumentException("oncemq.inbox.retention is " + retention
                        + ": want at least 1d, and longer than any message, dead letter or history record is kept");
            }
        }
    }

    /**
     * The settings of the outbox.
     *
     * @param table Name of the outbox's table, optionally after a schema. The default is oncemq_outbox.
     * @param relayEnabled Whether this process sends the outbox's rows. At least one process must.
     */
    public record OutboxSettings(
            String table,
            @DefaultValue("true") boolean relayEnabled) {}
}
