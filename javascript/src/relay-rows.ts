// A relay's statements. An address is a value of the column blocked_address, which is empty for new rows.
import { digest } from "./decide.js";
import { describe } from "./errors.js";
import type { Turn } from "./relay-turn.js";
import { aged } from "./sections.js";

export const NOW = "CAST(extract(epoch FROM statement_timestamp()) * 1000 AS BIGINT)";
export const BATCH_ROWS = 256;
const BATCH_BYTES = 4 << 20; // from which a batch takes no more rows
const MAX_LABEL = 255;

/**
 * A row that is done is deleted. A refused one may also be unreadable. One that follows waits for an earlier row of its
 * group, and an untried one waits because the broker has refused another row for its address.
 */
export type Fate = "pending" | "done" | "refused" | "follows" | "untried";

/** A row, and what a relay has done with it. Its numbers are text, because programs tell pg to round a BIGINT. */
export interface Row {
  seq: string;
  order: string;
  /** Whether an earlier row of its group is blocked, and is not in the batch. */
  behind: boolean;
  address: string;
  stored: Buffer;
  /** The stored bytes, with the time in the table taken off their TTL and delay. */
  sections: Buffer;
  fate: Fate;
  /** Why it stays in the table. */
  reason: string;
}

type Head = Pick<Row, "seq" | "order" | "behind"> & { size: number; age: string; message: Buffer | null };

/** Returns the name of a row. Its seq alone is not enough, because a restore or a promotion reuses numbers. */
export function fingerprint(seq: string, stored: Buffer): string {
  return `${seq} ${digest(stored)}`;
}

/** Returns the first rows of an address that follow a seq. */
export async function readBatch(turn: Turn, address: string, after: bigint): Promise<Row[]> {
  const heads = new Map<string, Head>();
  let bytes = 0;
  for (const head of await list(turn, address, after)) {
    if (bytes >= BATCH_BYTES) break;
    heads.set(head.seq, head);
    bytes += head.size;
  }
  const large = [...heads.values()].filter(({ message }) => !message).map(({ seq }) => seq);
  const found = large.length === 0 ? [] : await turn.query<{ seq: string; message: Buffer }>(
    `SELECT seq::text, message FROM ${turn.table} WHERE seq = ANY($1)`, [large], bytes);
  for (const { seq, message } of found) (heads.get(seq) as Head).message = message;
  return [...heads.values()].flatMap((head) => head.message ? load(head, head.message) : []);
}

/** It uses a single statement, which sees each row together with all earlier rows of its group. */
function list(turn: Turn, address: string, after: bigint): Promise<Head[]> {
  const limit = address ? `AND b.seq <= ${after}` : "";
  return turn.query(`SELECT seq::text, order_key::text AS order, size, GREATEST(${NOW} - added_at, 0)::text AS age,
      CASE WHEN size <= ${BATCH_BYTES / BATCH_ROWS} THEN message END AS message,
      (SELECT 1 FROM ${turn.table} AS b WHERE b.blocked_group = f.order_key ${limit} LIMIT 1) IS NOT NULL AS behind
    FROM (SELECT seq, order_key, message, length(message) AS size, added_at FROM ${turn.table}
      WHERE (blocked_address, seq) > ($1, ${after}) AND blocked_address <= $1
      ORDER BY blocked_address, seq LIMIT ${BATCH_ROWS}) AS f ORDER BY f.seq`, [address]);
}

function load({ seq, order, behind, age }: Head, stored: Buffer): Row {
  try {
    return { seq, order, behind, stored, ...aged(stored, Number(age)), fate: "pending", reason: "" };
  } catch (error) {
    const reason = `the message is unreadable: ${describe(error)}`;
    return { seq, order, behind, stored, address: "?", sections: stored, fate: "refused", reason };
  }
}

/** Returns the next address that has blocked rows, or an empty string. */
export async function nextBlocked(turn: Turn, after: string): Promise<string> {
  const [found] = await turn.query<{ address: string }>(`SELECT blocked_address AS address FROM ${turn.table}
    WHERE blocked_address > $1 ORDER BY blocked_address LIMIT 1`, [after]);
  return found?.address ?? "";
}

/** Makes the commit wait until the standby has the rows. It waits only after a write, even an undone one. */
export function writeAndUndo(turn: Turn, batch: Row[]): void {
  turn.hold("SAVEPOINT oncemq_write");
  remove(turn, batch);
  turn.hold("ROLLBACK TO SAVEPOINT oncemq_write");
}

function remove(turn: Turn, rows: Row[]): void {
  turn.hold(`DELETE FROM ${turn.table} WHERE seq = ANY($1)`, `{${rows.map(({ seq }) => seq).join()}}`);
}

/** Deletes the rows that are done, and marks the others as blocked. address is that of readBatch. */
export async function settle(turn: Turn, address: string, batch: Row[]): Promise<void> {
  const marked = batch.filter(({ fate }) => address ? fate === "refused" : fate !== "done");
  if (marked.length > 0) {
    await turn.query(`UPDATE ${turn.table} AS t
      SET blocked_address = m.address, blocked_reason = m.reason, blocked_group = order_key
      FROM unnest($1::bigint[], $2::text[], $3::text[]) AS m (seq, address, reason)
      WHERE t.seq = ANY($1) AND t.seq = m.seq AND blocked_reason <> m.reason`,
    [marked.map(({ seq }) => seq), marked.map((row) => label(row.address)), marked.map((row) => label(row.reason))]);
  }
  const done = batch.filter(({ fate }) => fate === "done");
  if (done.length > 0) remove(turn, done);
}

/** Returns a text as all languages write it into the columns blocked_address and blocked_reason. */
export function label(text: string): string {
  const escape = (byte: string) => `%${byte.charCodeAt(0).toString(16).toUpperCase().padStart(2, "0")}`;
  return Buffer.from(text).toString("latin1").replace(/[^ -~]/g, escape).slice(0, MAX_LABEL);
}
