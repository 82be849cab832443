// The advisory locks that the writers and relays of all languages share. Each lasts until its transaction ends.
import { notUndone, type Share } from "./sql-query.js";

// These keys are locked like groups, whose keys are never negative.
export const RELAY = -1n;
const ALL_GROUPS = -2n; // shared with each group's lock, or exclusive
const ESCALATION = -3n; // held by the one transaction that may wait for ALL_GROUPS

/** After this many sends, a transaction checks PostgreSQL's small lock table, which all transactions share. */
const ESCALATE_AT = 500;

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
  let hash = 0xcbf29ce484222325n;
  for (const byte of Buffer.from(text)) hash = BigInt.asUintN(64, (hash ^ BigInt(byte)) * 0x100000001b3n);
  return hash >> 1n;
}

/** Returns the number of a key's lock. */
export function lockOf(table: string, key: bigint): string {
  return String(key ^ orderKey(table));
}

/**
 * Keeps other transactions from adding to a group, and then inserts a row. It counts its calls in a setting, which is
 * -1 once all groups are locked. The group's lock comes first, so that a transaction which waits for it lets the holder
 * escalate.
 */
export async function insertInGroup(share: Share, table: string, key: bigint, message: Buffer): Promise<void> {
  const { query, mark } = share;
  const setting = `'oncesql.${table.replace(".", "_")}'`;
  const all = lockOf(table, ALL_GROUPS);
  const [added] = await query<{ calls: string }>(`WITH locked AS (SELECT
      set_config(${setting}, (CASE WHEN n >= 0 THEN n + 1 ELSE n END)::text, true) AS calls,
      CASE WHEN n >= 0 THEN pg_advisory_xact_lock($1::bigint)::text END AS own,
      CASE WHEN n >= 0 THEN pg_advisory_xact_lock_shared($2::bigint)::text END AS shared
    FROM (SELECT COALESCE(NULLIF(current_setting(${setting}, true), ''), '0')::int AS n
      WHERE ${notUndone(3)} OFFSET 0) AS c),
    added AS (INSERT INTO ${table} (order_key, message) SELECT $5::bigint, $6::bytea FROM locked)
    SELECT calls FROM locked`, [lockOf(table, key), all, ...mark, String(key), message]);
  if (!added || Number(added.calls) % ESCALATE_AT !== 0) return;
  if ((await query(MUST_ESCALATE, [lockOf(table, ESCALATION)])).length === 0) return;
  await query(`SELECT pg_advisory_xact_lock($1::bigint)::text, set_config(${setting}, '-1', true)`, [all]);
}
