// A relay's statements. An address is a value of the column blocked_address, which is empty for new rows.
import { digest } from "./decide.js";
import { describe } from "./errors.js";
import type { Turn } from "./relay-turn.js";
import { aged } from "./sections.js";

export const NOW = "CAST(extract(epoch FROM statement_timestamp()) * 1000 AS BIGINT)";
/** A relay's name for a row. Its seq alone is not enough, because a restore reuses numbers. */
const ROW_NAME = "seq || ' ' || added_at";
/** The most new rows in a batch. Blocked ones are read again and again, so their batches are small. */
export const BATCH_ROWS = 2048;
export const SMALL_BATCH_ROWS = 256;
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
  name: string;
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

type Head = Pick<Row, "name" | "order" | "behind"> & { size: number; age: string; message: Buffer | null };

/** Returns a writer's name for a row. */
export function fingerprint(seq: string, stored: Buffer): string {
  return `${seq} ${digest(stored)}`;
}

/**
 * Returns the first rows of an address that follow a seq. A single statement lists them, and so sees each row together
 * with all earlier rows of its group.
 */
export async function readBatch(turn: Turn, address: string, after: bigint): Promise<Row[]> {
  const limit = address ? `AND b.seq <= ${after}` : "";
  const columns = "blocked_address, seq, order_key, added_at, message, length(message) AS size";
  const heads = await turn.query<Head>(`SELECT ${ROW_NAME} AS name, order_key::text AS order, size,
      GREATEST(${NOW} - added_at, 0)::text AS age, CASE WHEN total <= ${BATCH_BYTES} THEN message END AS message,
      (SELECT 1 FROM ${turn.table} AS b WHERE b.blocked_group = f.order_key ${limit} LIMIT 1) IS NOT NULL AS behind
    FROM (SELECT *, sum(size) OVER (ORDER BY blocked_address, seq ROWS UNBOUNDED PRECEDING) AS total
      FROM (SELECT ${columns} FROM ${firstRows(turn, address, after)}) AS r) AS f
    WHERE total - size < ${BATCH_BYTES} ORDER BY f.blocked_address, f.seq`, [address]);
  const last = heads.at(-1);
  if (last && !last.message) { // it may be so large that it needs more time
    const read = `SELECT message FROM ${turn.table} WHERE ${among([{ seq: seqOf(last) }])}`;
    last.message = (await turn.query<Head>(read, [address], last.size))[0]?.message;
  }
  return heads.flatMap((head) => head.message ? load(head, head.message) : []);
}

function firstRows({ table }: Turn, address: string, after: bigint | string): string {
  return `${table} WHERE (blocked_address, seq) > ($1, ${after}) AND blocked_address <= $1
    ORDER BY blocked_address, seq LIMIT ${address ? SMALL_BATCH_ROWS : BATCH_ROWS}`;
}

/**
 * Returns a condition for some rows of the address $1, in their order. It suits both indexes: if the table was last
 * analyzed empty, "seq = ANY" can scan all of the wrong one for each row. IS TRUE makes the list a hash table.
 */
function among(rows: Pick<Row, "seq">[]): string {
  const seqs = rows.map(({ seq }) => seq);
  return `blocked_address = $1 AND seq BETWEEN ${seqs[0]} AND ${seqs.at(-1)}
    AND (seq IN (SELECT unnest('{${seqs.join()}}'::bigint[]))) IS TRUE`;
}

function seqOf({ name }: Head): string {
  return name.slice(0, name.indexOf(" "));
}

function load(head: Head, stored: Buffer): Row {
  const { name, order, behind, age } = head;
  const seq = seqOf(head);
  try {
    const { address, sections } = aged(stored, Number(age));
    return { seq, name, order, behind, stored, address, sections, fate: "pending", reason: "" };
  } catch (error) {
    const reason = `the message is unreadable: ${describe(error)}`;
    return { seq, name, order, behind, stored, address: "?", sections: stored, fate: "refused", reason };
  }
}

/** Returns the next address that has blocked rows, or an empty string. */
export async function nextBlocked(turn: Turn, after: string): Promise<string> {
  const [found] = await turn.query<{ address: string }>(`SELECT blocked_address AS address FROM ${turn.table}
    WHERE blocked_address > $1 ORDER BY blocked_address LIMIT 1`, [after]);
  return found?.address ?? "";
}

/** Makes the commit wait until the standby has all rows that were read. It waits only after a write, even undone. */
export function writeAndUndo(turn: Turn, address: string, first: Row): void {
  turn.hold("SAVEPOINT oncemq_write");
  remove(turn, address, [first]);
  turn.hold("ROLLBACK TO SAVEPOINT oncemq_write");
}

function remove(turn: Turn, address: string, rows: Row[]): void {
  turn.hold(`DELETE FROM ${turn.table} WHERE ${among(rows)}`, address);
}

/**
 * Deletes new rows that the broker has yet to confirm, in a way that settle can undo. With a standby, it returns the
 * names of the rows after them, which this turn's commit confirms. The next turn still reads from the start, because
 * a lower seq can commit late.
 */
export async function removeAhead(turn: Turn, batch: Row[]): Promise<string[]> {
  turn.hold("SAVEPOINT oncemq_ahead");
  remove(turn, "", batch);
  const next = `SELECT ${ROW_NAME} AS name FROM ${firstRows(turn, "", batch[batch.length - 1].seq)}`;
  const [{ names }] = await turn.query<{ names: string | null }>(`SELECT string_agg(name, ',') AS names
    FROM (${next}) AS n WHERE current_setting('synchronous_standby_names') > ''`, [""]);
  return names?.split(",") ?? [];
}

/** Deletes the rows that are done, and marks the others as blocked. address is that of readBatch. */
export async function settle(turn: Turn, address: string, batch: Row[], isRemoved: boolean): Promise<void> {
  const done = batch.filter(({ fate }) => fate === "done");
  if (isRemoved && done.length === batch.length) return;
  if (isRemoved) turn.hold("ROLLBACK TO SAVEPOINT oncemq_ahead");
  const marked = batch.filter(({ fate }) => address ? fate === "refused" : fate !== "done");
  if (marked.length > 0) {
    const marks = Object.fromEntries(marked.map((row) => [row.seq, [label(row.address), label(row.reason)]]));
    const mark = "$2::jsonb -> seq::text"; // the plan of a join could be as bad as that of "seq = ANY"
    await turn.query(`UPDATE ${turn.table}
      SET blocked_address = ${mark} ->> 0, blocked_reason = ${mark} ->> 1, blocked_group = order_key
      WHERE ${among(marked)} AND blocked_reason <> ${mark} ->> 1`, [address, JSON.stringify(marks)]);
  }
  if (done.length > 0) remove(turn, address, done);
}

/** Returns a text as all languages write it into the columns blocked_address and blocked_reason. */
export function label(text: string): string {
  const escape = (byte: string) => `%${byte.charCodeAt(0).toString(16).toUpperCase().padStart(2, "0")}`;
  return Buffer.from(text).toString("latin1").replace(/[^ -~]/g, escape).slice(0, MAX_LABEL);
}
