// The advisory locks that the writers and relays of all languages share. Each lasts until its transaction ends.
import type { Query } from "./sql-query.js";

// These keys are locked like groups, whose keys are never negative.
export const RELAY = -1n;
const ALL_GROUPS = -2n; // shared with each group's lock, or exclusive
const ESCALATION = -3n; // held by the one transaction that may wait for ALL_GROUPS

/** After this many groups, a transaction checks PostgreSQL's small lock table, which all transactions share. */
export const ESCALATE_AT = 500;

/**
 * It returns a row if the transaction has many locks, and more would fill half of that table. Two transactions that
 * both wait for all groups deadlock, so the second waits only just before the table is full.
 */
const MUST_ESCALATE = `SELECT 1 FROM (SELECT count(*) + ${ESCALATE_AT} AS needed,
    count(*) FILTER (WHERE pid = pg_backend_pid() AND locktype = 'advisory') AS own,
    current_setting('max_locks_per_transaction')::bigint * current_setting('max_connections')::int AS room
  FROM pg_locks WHERE NOT fastpath AND mode <> 'SIReadLock') AS locks
  WHERE CASE WHEN own < ${ESCALATE_AT} OR needed * 2 <= room THEN false WHEN needed > room THEN true
    ELSE pg_try_advisory_xact_lock($1::bigint) END`;

/** Returns the 64-bit FNV-1a hash of a text, without its lowest bit. */
export function orderKey(text: string): bigint {
  // It works in two halves, because a bigint for each byte is slow. The prime is 2^40 + 0x1b3.
  let [high, low] = [0xcbf29ce4, 0x84222325];
  const bytes = Buffer.from(text);
  for (let i = 0; i < bytes.length; i++) {
    low = (low ^ bytes[i]) >>> 0;
    high = (high * 0x1b3 + (low << 8) + Math.floor(low * 0x1b3 / 2 ** 32)) >>> 0;
    low = low * 0x1b3 >>> 0;
  }
  return (BigInt(high) << 31n) + BigInt(low >>> 1);
}

/** Returns the number of a key's lock. */
export function lockOf(table: string, key: bigint): string {
  return String(key ^ orderKey(table));
}

/**
 * Returns a query that keeps other transactions from adding to the groups, if a condition holds. Its column calls
 * counts the transaction's groups, and is -1 once all are locked. The groups' own locks come first, so that a
 * transaction which waits for one lets the holder escalate. list and condition add placeholders.
 */
export function lockGroups(
  table: string, keys: bigint[], list: (items: string[]) => string, condition: () => string,
): string {
  const setting = settingOf(table);
  const [salt, count] = [orderKey(table), keys.length];
  return `SELECT set_config(${setting}, (CASE WHEN n >= 0 THEN n + ${count} ELSE n END)::text, true) AS calls,
      CASE WHEN n >= 0 THEN (SELECT count(pg_advisory_xact_lock(key)::text)
        FROM unnest(${list(keys.map((key) => String(key ^ salt)))}::bigint[]) AS key) END AS own,
      CASE WHEN n >= 0 THEN pg_advisory_xact_lock_shared(${ALL_GROUPS ^ salt})::text END AS shared
    FROM (SELECT COALESCE(NULLIF(current_setting(${setting}, true), ''), '0')::int AS n
      WHERE ${condition()} OFFSET 0) AS c`;
}

/** Locks all groups if the lock table needs that. */
export async function checkLockTable(query: Query, table: string): Promise<void> {
  if ((await query(MUST_ESCALATE, [lockOf(table, ESCALATION)])).length === 0) return;
  const escalate = `SELECT pg_advisory_xact_lock($1::bigint)::text, set_config(${settingOf(table)}, '-1', true)`;
  await query(escalate, [lockOf(table, ALL_GROUPS)]);
}

function settingOf(table: string): string {
  return `'oncesql.${table.replace(".", "_")}'`;
}
