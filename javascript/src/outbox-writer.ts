// How the rows of one transaction get into an outbox, with the locks of their groups.
import { checkLockTable, ESCALATE_AT, lockGroups } from "./outbox-locks.js";
import type { Relay } from "./relay.js";
import { fingerprint } from "./relay-rows.js";
import { firstColumn, notUndone, type Query, type Share, type Statement } from "./sql-query.js";

/** Sends wait for the transaction's next statement only up to these limits. */
const HELD_ROWS = 1000;
const HELD_BYTES = 1 << 20;
/** PostgreSQL closes the connection if a statement has 1 GiB. */
const MAX_BYTES = 512 << 20;
/** The groups that a first statement locks, if the transaction may have locked others. */
const FIRST_LOCKS = 100;

export interface NewRow {
  order: bigint;
  isGrouped: boolean;
  sections: Buffer;
}

/** What a service's transaction offers. */
export interface Owner {
  /** Returns a way past the program's library, in which a statement could be overtaken by one that is held. */
  direct(): Query | undefined;
  relay?: Relay;
}

/** It serves a whole transaction of a service, or else one call. */
export class Writer {
  /** How many groups the transaction has locked, as far as this knows. */
  #locked: number;
  #held?: { rows: NewRow[]; groups: bigint[]; bytes: number };
  /** The end of a call that takes several statements. Later calls wait for it, to keep their order. */
  #long?: Promise<unknown>;
  readonly #fingerprints: string[] = [];

  constructor(readonly table: string, readonly owner?: Owner) {
    this.#locked = owner ? 0 : ESCALATE_AT - FIRST_LOCKS;
  }

  /** Stores all rows or none. It locks their groups in ascending order, so that overlapping calls do not deadlock. */
  async write(share: Share, rows: NewRow[]): Promise<void> {
    const bytes = rows.reduce((sum, { sections }) => sum + sections.length, 0);
    if (bytes > MAX_BYTES) throw new RangeError(`the messages have ${bytes} bytes: the limit for one call is 512 MiB`);
    const groups = [...new Set(rows.filter(({ isGrouped }) => isGrouped).map(({ order }) => order))];
    groups.sort((a, b) => a < b ? -1 : 1);
    while (this.#long) await this.#long;
    if (this.#hold(rows, groups, bytes)) return;
    const isLong = groups.length > this.#room();
    const inserting = this.#insert(share, rows, groups);
    if (isLong) {
      this.#long = inserting.catch(() => {});
      void this.#long.then(() => this.#long = undefined);
    }
    await inserting;
  }

  /** Whether the transaction's next statement may have to wait for a group. */
  get holdsGroups(): boolean {
    return Boolean(this.#held?.groups.length);
  }

  /** Wakes the relay after a commit, whatever its outcome. */
  announce(isOnStandby: boolean): void {
    this.owner?.relay?.wake(isOnStandby ? this.#fingerprints : []);
  }

  /** Returns how many groups it may lock until the next check of the lock table. */
  #room(): number {
    return ESCALATE_AT - this.#locked % ESCALATE_AT;
  }

  /** Lets the rows go with the transaction's next statement, if it can. Groups are locked in the order of the calls. */
  #hold(rows: NewRow[], groups: bigint[], bytes: number): boolean {
    const held = this.#held ?? { rows: [], groups: [], bytes: 0 };
    const fits = held.rows.length + rows.length <= HELD_ROWS && held.bytes + bytes <= HELD_BYTES;
    const make = () => {
      this.#held = undefined;
      return this.#statement(held.rows, held.groups);
    };
    const direct = fits && groups.length < this.#room() && this.owner?.direct();
    if (!direct) return false;
    if (!this.#held) direct.hold?.(make);
    held.rows.push(...rows);
    held.groups.push(...groups);
    held.bytes += bytes;
    this.#held = held;
    this.#locked += groups.length;
    return true;
  }

  /** Only the last statement inserts, so a call that its transaction's end overtakes stores no part of its rows. */
  async #insert(share: Share, rows: NewRow[], groups: bigint[]): Promise<void> {
    const query: Query = (text, values) => (this.owner?.direct() ?? share.query)(text, values);
    do {
      const next = groups.splice(0, this.#room());
      const { text, values, onRows } = this.#statement(groups.length > 0 ? [] : rows, next, share.mark);
      this.#locked += next.length;
      const result = await query<object>(text, values);
      onRows?.(result);
      const locked = next.length > 0 ? Number(firstColumn(result)[0] ?? 0) : 0;
      if (groups.length > 0) this.#locked = Math.max(locked, 0);
      if (locked > 0 && locked % ESCALATE_AT < next.length) await checkLockTable(query, this.table);
    } while (groups.length > 0);
  }

  /** With groups, it first returns the count of lockGroups. For a relay with a standby, it then returns each seq. */
  #statement(rows: NewRow[], groups: bigint[], mark?: Share["mark"]): Statement {
    const values: Required<Statement>["values"] = [];
    const value = (each: string | Buffer) => `$${values.push(each)}`;
    const list = (items: unknown[]) => `string_to_array(${value(items.join())}::text, ',')`;
    const isOpen = () => mark ? notUndone(values.push(...mark) - 1) : "true";
    const locking = groups.length > 0 && lockGroups(this.table, groups, list, isOpen);
    let start = 1;
    const source = rows.length === 1 ? `${value(String(rows[0].order))}::bigint, ${value(rows[0].sections)}::bytea` :
      `key, substr(${value(Buffer.concat(rows.map(({ sections }) => sections)))}::bytea, start, size)
      FROM unnest(${list(rows.map(({ order }) => order))}::bigint[],
        ${list(rows.map(({ sections }) => (start += sections.length) - sections.length))}::int[],
        ${list(rows.map(({ sections }) => sections.length))}::int[]) AS r (key, start, size)`;
    const wantsSeq = this.owner?.relay?.hasStandby;
    const insert = `INSERT INTO ${this.table} (order_key, message) SELECT ${source}
      WHERE ${locking ? "EXISTS (SELECT FROM locked)" : isOpen()} ${wantsSeq ? "RETURNING seq::text" : ""}`;
    const text = !locking ? insert : `WITH locked AS (${locking}), added AS (${insert})
      SELECT calls FROM locked ${wantsSeq ? "UNION ALL TABLE added" : ""}`;
    const onRows = (result: object[]) => firstColumn(result).slice(locking ? 1 : 0)
      .forEach((seq, index) => this.#fingerprints.push(fingerprint(seq, rows[index].sections)));
    return { text, values, onRows };
  }
}
