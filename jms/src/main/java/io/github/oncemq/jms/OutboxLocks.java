package io.github.oncemq.jms;

import java.nio.charset.StandardCharsets;
import java.sql.SQLException;
import java.util.List;
import java.util.Set;
import java.util.stream.Collectors;

/** The locks that the writers and relays of all languages share. Each lasts until the transaction ends. */
final class OutboxLocks {
    // These keys are locked like groups, whose keys are never negative.
    private static final long RELAY = -1;
    private static final long ALL_GROUPS = -2; // shared with each group's lock, or exclusive
    private static final long ESCALATION = -3; // held by the one transaction that may wait for ALL_GROUPS

    /** After this many groups, a transaction asks whether it must lock all, as PostgreSQL's lock table is small. */
    private static final int ESCALATE_AT = 500;
    private static final int SLOTS = 1 << 16;
    private static final String LOCK_SLOTS =
            "INSERT INTO {table}_locks VALUES (?)%s ON DUPLICATE KEY UPDATE slot = slot";

    /**
     * Counts the groups in a setting, which is -1 once all are locked. The groups' locks come first, so that a
     * transaction which waits for one does not keep the holder from escalating.
     */
    private static final String LOCK_GROUPS = "SELECT "
            + "set_config('oncesql.{index}', (CASE WHEN n >= 0 THEN n + ? ELSE n END)::text, true)::int, "
            + "CASE WHEN n >= 0 THEN (SELECT count(pg_advisory_xact_lock(k)) FROM unnest(?::bigint[]) AS k) END, "
            + "CASE WHEN n >= 0 THEN pg_advisory_xact_lock_shared(?)::text END FROM (SELECT "
            + "COALESCE(NULLIF(current_setting('oncesql.{index}', true), ''), '0')::int AS n OFFSET 0) AS calls";

    /**
     * Finds a row if the transaction has many locks, and more would fill half of the server's lock table. Two that both
     * wait for all groups deadlock, so the second goes on with single ones. Before the table is full it accepts the
     * deadlock, which fails only one transaction; a full lock table fails everyone's.
     */
    private static final String MUST_ESCALATE = "SELECT 1 FROM (SELECT count(*) + " + ESCALATE_AT + " AS needed, "
            + "count(*) FILTER (WHERE pid = pg_backend_pid() AND locktype = 'advisory') AS own, "
            + "current_setting('max_locks_per_transaction')::bigint * current_setting('max_connections')::int AS room "
            + "FROM pg_locks WHERE NOT fastpath AND mode <> 'SIReadLock') AS locks "
            + "WHERE CASE WHEN own < " + ESCALATE_AT + " OR needed * 2 <= room THEN false WHEN needed > room THEN true "
            + "ELSE pg_try_advisory_xact_lock(?) END";

    /** How long a relay waits for its lock, and how long the server waits for the relay that has it. */
    private static final int WAIT_SECONDS = 10;
    private static final int IDLE_SECONDS = 30;

    private static final String LOCK_RELAY = "SELECT (current_setting('transaction_read_only') = 'on')::int, "
            + "pg_advisory_xact_lock(?) FROM (SELECT set_config('lock_timeout', ?, true), "
            + "set_config('idle_in_transaction_session_timeout', ?, true), "
            // Only this limit applies while the server sends a large batch. It works on Linux since PostgreSQL 12.
            + "CASE WHEN version() LIKE '%linux%' AND current_setting('tcp_user_timeout', true) IS NOT NULL "
            + "THEN set_config('tcp_user_timeout', ?, true) END, "
            + Durability.WAIT_FOR_DISK + ", "
            + "set_config('enable_seqscan', 'off', true), set_config('enable_bitmapscan', 'off', true) OFFSET 0) AS s";

    private OutboxLocks() {}

    /** Returns the 64-bit FNV-1a hash of a text, without its lowest bit. */
    static long keyOf(String text) {
        long hash = 0xcbf29ce484222325L;
        for (byte next : text.getBytes(StandardCharsets.UTF_8)) {
            hash = (hash ^ (next & 0xff)) * 0x100000001b3L;
        }
        return hash >>> 1;
    }

    /** Keeps other transactions from adding to some groups. All languages lock them in this order. */
    static void lockGroups(Table table, Set<Long> keys) throws SQLException {
        List<Long> sorted = keys.stream().map(key -> table.isPostgres() ? key : key % SLOTS).distinct().sorted()
                .collect(Collectors.toList());
        for (int first = 0; first < sorted.size(); first += ESCALATE_AT) {
            lockSome(table, sorted.subList(first, Math.min(first + ESCALATE_AT, sorted.size())));
        }
    }

    private static void lockSome(Table table, List<Long> keys) throws SQLException {
        if (!table.isPostgres()) {
            table.execute(String.format(LOCK_SLOTS, ", (?)".repeat(keys.size() - 1)), keys.toArray());
            return;
        }
        long salt = keyOf(table.name);
        String array = keys.stream().map(key -> String.valueOf(key ^ salt)).collect(Collectors.joining(",", "{", "}"));
        long count = table.number(LOCK_GROUPS, keys.size(), array, ALL_GROUPS ^ salt);
        boolean isDue = count > 0 && count % ESCALATE_AT < keys.size(); // it has reached the next multiple
        if (isDue && table.number(MUST_ESCALATE, ESCALATION ^ salt) == 1) {
            table.execute("SELECT pg_advisory_xact_lock(?), set_config('oncesql.{index}', '-1', true)",
                    ALL_GROUPS ^ salt);
        }
    }

    /**
     * Makes relays take turns, and lets the server end the session of one that falls silent. The wait ends before the
     * relay would give up its connection, or the server would keep a waiting session for each attempt. On PostgreSQL
     * it also rules out plans that read blocked rows.
     */
    static void lockRelay(Table table) throws SQLException {
        if (!table.isPostgres()) {
            table.changeSession("SET @oncesql_idle = @@wait_timeout, @oncesql_wait = @@innodb_lock_wait_timeout, "
                    + "wait_timeout = " + IDLE_SECONDS + ", innodb_lock_wait_timeout = " + WAIT_SECONDS,
                    "SET wait_timeout = @oncesql_idle, innodb_lock_wait_timeout = @oncesql_wait");
            table.execute(String.format(LOCK_SLOTS, ""), RELAY);
            return;
        }
        String wait = WAIT_SECONDS + "s";
        String idle = IDLE_SECONDS + "s";
        if (table.number(LOCK_RELAY, RELAY ^ keyOf(table.name), wait, idle, idle) == 1) { // no write may come to tell
            throw new SQLException("the relay cannot work in a read-only transaction", "25006");
        }
    }
}
