// The rows of an inbox. Go's oncesql and Python's oncemq.sql read and write the same.
//
// A message has two rows. Its ID row has the consumer's name and the ID, and is the lock of that ID. Its place row,
// under another consumer, says where the message came from, and so tells apart the messages that share an ID.
// docs/format describes all kinds of row.
import { bodyHash } from "./body-hash.js";
import { Reject } from "./errors.js";
import { digest, hashName, ONWARD } from "./decide.js";
import { idOf, inboxId } from "./identity.js";
import { Lineage } from "./lineage.js";
import { type Message, ORIGIN } from "./message.js";
import type { Origin } from "./origin.js";
import { firstColumn, notUndone, type Query, runSoon, type Share, type Statement, WAIT_FOR_DISK } from "./sql-query.js";

/** From here on, handled_at marks work of Go or Python that was committed in part. */
const UNFINISHED = 1n << 62n;
const ROW = "WHERE consumer = $1 AND id = $2";
const EACH_ID = "unnest(string_to_array($2::text, ','))";
const ADVICE = "if this message is no repeat, send it again with a new ID";

interface Row {
  id: string;
  at: string;
}

/** The name of an inbox, and the values of the column consumer in its ID rows and its place rows. */
export interface Consumer {
  name: string;
  ids: string;
  places: string;
}

export function consumerOf(name: string): Consumer {
  return { name, ids: key(name), places: key(`${name}#places`) };
}

/** Returns the text if a key column can hold it, and otherwise its hash. */
function key(text: string): string {
  const fits = Buffer.byteLength(text) <= 255 && !text.includes("\0") && !text.startsWith("sha256:");
  return fits ? text : `sha256:${digest(text, 64)}`;
}

function rowNote(...row: string[]): string {
  return `row:${digest(row.join(" "), 16)}`;
}

/** The rows of one message, in an open SQL transaction. */
export class Entry {
  readonly origin: Origin;
  readonly lineage: Lineage;
  /** Whether a restore may have undone an earlier attempt. */
  readonly #mayRepeat: boolean;
  readonly #id: string;
  readonly #idHash: string;
  /** The name of the replay that it comes from, or empty. */
  readonly #replay: string;
  /** The hashes of its address, its first queue and its last one, and its position. */
  readonly #place: string[];
  readonly #idRow: [string, string];
  readonly #placeRow: [string, string];
  /** It is there from claim on. */
  #query!: Query;
  /** How many rows the opening statement has added: none, only the ID row, or both. */
  #added?: number;

  /** It throws Reject if the message has no ID. A transaction that belongs to the program needs its mark. */
  constructor(readonly table: string, consumer: Consumer, message: Message, readonly mark?: Share["mark"]) {
    if (!message[ORIGIN]) throw new TypeError("an inbox takes only received messages");
    if (!idOf(message)) throw new Reject("the message has neither a duplicate ID nor an ID: its sender must set one");
    this.origin = message[ORIGIN];
    this.#id = inboxId(message);
    if (!this.#id) {
      throw new Reject("the message shares its ID with other parts of a received message: " +
        "its sender must send all parts in one transaction, or give each an ID of its own");
    }
    const replay = message.properties.oncemq_replay;
    this.#replay = typeof replay === "string" ? replay : "";
    const { sentTo, first, here, position } = this.origin;
    this.#idHash = digest(this.#id);
    this.#place = [sentTo && hashName(sentTo), first && hashName(first), here && hashName(here), position.toString(16)];
    this.#idRow = [consumer.ids, key(this.#id)];
    // Without an address, the row stands only for the message at its position, and so needs no hash of the body.
    const body = sentTo && `-${bodyHash(this.origin.sections)}`;
    this.#placeRow = [consumer.places, `${this.#idHash}.${this.#place.join(".")}${body}`];
    this.origin.inboxCalls++;
    this.lineage = new Lineage(consumer.name, this.#id, this.origin);
    this.#mayRepeat = Boolean(this.#replay || message.redelivered || this.origin.expired || this.lineage.time);
  }

  /** Names the message in those that its work adds to an outbox. */
  get cause(): string {
    return `${this.#idHash.slice(0, 16)} ${this.origin.here}`;
  }

  /** Returns the note that names the message's own row. */
  note(): string {
    return rowNote(...this.#placeRow);
  }

  /** Returns a name for the message. Derived IDs depend on it, so it must never change. */
  name(): string {
    return rowNote(this.#placeRow[0], this.#placeRow[1].split("-")[0]);
  }

  /** Returns the first statement of claim, which the caller may run earlier. Without one, a check must come first. */
  static opening(entries: Entry[]): Statement | undefined {
    return entries.some((each) => each.#id.includes(ONWARD)) ? undefined : Entry.#adding(entries);
  }

  /** Several ID rows are added in the order of their bytes, so that batches with the same messages do not deadlock. */
  static #adding(entries: Entry[]): Statement {
    const [first] = entries;
    if (entries.length === 1) return first.#addBoth(); // the server plans that faster
    const insert = `INSERT INTO ${first.table} (consumer, id, handled_at)`;
    const rows = entries.map((each) => `${JSON.stringify(each.#idRow[1])}:"${each.#placeRow[1]}"`);
    return {
      text: `WITH given AS (SELECT * FROM json_each_text($1::text::json) WITH ORDINALITY AS g (id, place, n)),
        own AS (${insert} SELECT $2::text, id, $3::bigint FROM given WHERE (SELECT ${WAIT_FOR_DISK})
          ORDER BY id COLLATE "C" ON CONFLICT DO NOTHING RETURNING id),
        side AS (${insert} SELECT $4::text, place, $3::bigint FROM given WHERE id IN (TABLE own) IS TRUE
          ON CONFLICT DO NOTHING RETURNING id)
        SELECT n::text, (id IN (TABLE own))::int::text AS added FROM given WHERE place NOT IN (TABLE side)`,
      values: [`{${rows.join()}}`, first.#idRow[0], Date.now(), first.#placeRow[0]],
      onRows: (known) => {
        for (const each of entries) each.#added = 2;
        for (const { n, added } of known as Record<string, string>[]) entries[Number(n) - 1].#added = Number(added);
      },
    };
  }

  #addBoth(): Statement {
    const { text, values } = this.#inserting("$2::text", this.#idRow);
    const place = `$${values.length + 1}::text, $${values.length + 2}::text, handled_at`;
    return {
      text: `WITH id AS (${text} RETURNING handled_at), place AS (INSERT INTO ${this.table} (consumer, id, handled_at)
        SELECT ${place} FROM id ON CONFLICT DO NOTHING RETURNING handled_at) TABLE id UNION ALL TABLE place`,
      values: [...values, ...this.#placeRow],
      onRows: (rows) => this.#added = rows.length,
    };
  }

  /**
   * Adds the rows, and returns the entries whose messages were not handled before. It throws Reject if that is unknown
   * for one. Their IDs must differ.
   */
  static async claim(query: Query, entries: Entry[]): Promise<Entry[]> {
    for (const each of entries) each.#query = query;
    if (entries[0].#added === undefined) {
      for (const each of entries) {
        if (each.#id.includes(ONWARD)) await each.#checkReturn(each.#id);
      }
      const { text, values, onRows } = Entry.#adding(entries);
      onRows?.(await query(text, values));
    }
    const fresh = [];
    for (const each of entries) {
      if (each.#isOrdinary() || await each.#claim()) fresh.push(each);
    }
    return fresh;
  }

  /** Returns whether the message is new, and needs only the two rows that it has. */
  #isOrdinary(): boolean {
    return this.#added === 2 && !this.#replay && this.lineage.earlier.length === 0 && !this.origin.mayBeBack(this.#id);
  }

  async #claim(): Promise<boolean> {
    if (this.#added === 0) {
      if (await this.#wasHandled()) {
        await this.#checkSends();
        return false;
      }
      await this.#touch(this.#idRow);
    }
    await this.#checkOrder();
    await this.#followLineage();
    if (this.#added !== 2 && !await this.#insert(this.#placeRow)) { // clean has deleted only the ID row
      await this.#wasHandled();
      await this.#touch(this.#placeRow);
    }
    return true;
  }

  /** Commits the work that has led to the message to it. It throws Reject if that was done again without sending it. */
  async #followLineage(): Promise<void> {
    const { earlier, time, isCut } = this.lineage;
    const [root] = (earlier[0] ?? this.lineage.name).split(".");
    const replayRow = [this.#placeRow[0], `replay.${root}`];
    if (this.#replay) await this.#insert(replayRow);
    let counts = false;
    for (const step of [...earlier].reverse()) {
      const isFirst = step === earlier[0];
      if (counts && !(isFirst && this.#replay)) continue; // a cut lineage meets this one only in its first step
      const [name] = step.split(".");
      const rows = await this.#lockWork(name);
      const hasGap: boolean = isFirst && isCut && !counts;
      if (this.#replay && rows.has(`${name}.cut`)) {
        throw this.#reject("replays work that the inbox lacks, but a later step was handled first: if the work had " +
          "only postponed this message, remove the dead letter; otherwise do that work by hand");
      }
      if (hasGap && await this.#has(replayRow)) { // the replay may do the unknown steps again
        throw this.#reject("comes from work that the inbox lacks: after a restore, retry once the replay is handled; " +
          "otherwise send it again with a new ID");
      }
      counts ||= rows.has(step);
      // An older row is left over from another message with the same ID.
      if (!counts && Number(rows.get(`${name}.done`)) > time) {
        throw this.#reject(`was sent by work that has since been done again without it: ${ADVICE}`);
      }
      await this.#addSteps([hasGap ? `${name}.cut` : step]);
    }
  }

  /** Unlike a query, an insert waits for a transaction that is adding the row. */
  async #has(row: string[]): Promise<boolean> {
    await this.#query("SAVEPOINT oncemq_probe");
    const isNew = await this.#insert(row);
    await this.#query("ROLLBACK TO SAVEPOINT oncemq_probe");
    return !isNew;
  }

  /** Records which messages of each work count. It throws Reject if the inbox has handled another. */
  static async closeWork(entries: Entry[]): Promise<void> {
    const repeats = entries.filter((each) => each.#mayRepeat);
    const [first] = repeats;
    if (!first) return;
    const lockOf = (each: Entry) => each.#workRow(each.lineage.name)[1];
    const { text, values } = first.#inserting(EACH_ID, [first.#placeRow[0], repeats.map(lockOf).sort().join()]);
    const added = new Set(firstColumn(await first.#query(`${text} RETURNING id`, values)));
    const done: string[] = [];
    for (const each of repeats) {
      if (!added.delete(lockOf(each))) await each.#checkSteps();
      done.push(`${each.lineage.name}.done`);
    }
    const sent = repeats.flatMap(({ lineage }) => [...lineage.sent]);
    await first.#addSteps(done);
    if (sent.length > 0) await first.#addSteps(sent, Date.now() + 1); // so that clean deletes them last
  }

  /** Compares the work with an earlier attempt's. */
  async #checkSteps(): Promise<void> {
    const { name, sent } = this.lineage;
    const done = `${name}.done`;
    const known = [...(await this.#lockKnownWork(name)).keys()];
    if (known.includes(done)) { // they are left over from another message with the same ID
      for (const each of [done, ...known]) await this.#touch(this.#workRow(each));
    } else if (known.some((step) => !sent.has(step))) {
      throw this.#reject("has sent a message in an earlier attempt, and that has been handled: " +
        "if the attempt had only put this message off, remove the dead letter");
    }
  }

  /** Adds rows of work whose lock it has. */
  #addSteps(steps: string[], at?: number): Promise<void> {
    const ids = steps.map((step) => this.#workRow(step)[1]).join();
    const { text, values } = this.#inserting(EACH_ID, [this.#placeRow[0], ids], at);
    return runSoon(this.#query, text, values);
  }

  /** Returns the times of the work's other rows, by step. */
  async #lockWork(name: string): Promise<Map<string, string>> {
    return await this.#insert(this.#workRow(name)) ? new Map() : this.#lockKnownWork(name);
  }

  async #lockKnownWork(name: string): Promise<Map<string, string>> {
    const row = this.#workRow(name);
    for (const lock of await this.#select(`${ROW} FOR UPDATE`, row)) this.#checkFinished(lock);
    await this.#touch(row);
    return new Map((await this.#rowsBelow(row[1])).map(({ id, at }) => [id.replace("work.", ""), at]));
  }

  #workRow(name: string): string[] {
    return [this.#placeRow[0], `work.${name}`];
  }

  async #insert(row: string[]): Promise<boolean> {
    const { text, values } = this.#inserting("$2::text", row);
    return (await this.#query(`${text} RETURNING 1`, values)).length === 1;
  }

  #inserting(id: string, row: string[], at = Date.now()): { text: string; values: (string | number)[] } {
    const text = `INSERT INTO ${this.table} (consumer, id, handled_at) SELECT $1::text, ${id}, $3::bigint
      WHERE ${this.mark ? notUndone(4) : WAIT_FOR_DISK} ON CONFLICT DO NOTHING`;
    return { text, values: [...row, at, ...this.mark ?? []] };
  }

  async #touch(row: string[]): Promise<void> {
    const update = `UPDATE ${this.table} SET handled_at = $1 WHERE consumer = $2 AND id = $3`;
    await this.#query(update, [Date.now(), ...row]);
  }

  #select(condition: string, values: string[]): Promise<Row[]> {
    // As text, because programs often tell pg to round a BIGINT to a number.
    return this.#query(`SELECT id, handled_at::text AS at FROM ${this.table} ${condition}`, values);
  }

  #rowsBelow(prefix: string): Promise<Row[]> {
    return this.#select("WHERE consumer = $1 AND id > $2 AND id < $3", [this.#placeRow[0], `${prefix}.`, `${prefix}/`]);
  }

  /** The lock is also a write, so the commit for a repeat waits until a synchronous standby has the earlier work. */
  async #wasHandled(): Promise<boolean> {
    const [row] = await this.#select(`${ROW} FOR UPDATE`, this.#idRow);
    const places = await this.#rowsBelow(this.#idHash);
    if (places.length > 0) return this.#isAmong(places);
    if (row) {
      this.#checkFinished(row);
      this.#checkSentBack(...this.#idRow, row.at);
    }
    if (this.origin.direct) return true;
    throw this.#reject(`was recorded by an earlier release, perhaps for another address or subscription: ${ADVICE}`);
  }

  async #isAmong(places: Row[]): Promise<boolean> {
    for (const { id } of places) this.#checkSentBack(this.#placeRow[0], id);
    const same = places.filter(({ id }) => this.#isSame(id));
    for (const row of same) this.#checkFinished(row);
    if (same.some(({ id }) => !id.includes("-") || id.endsWith(bodyHash(this.origin.sections)))) return true;
    if (places.every(({ id }) => this.#isSame(id) === false)) return false;
    // By this row, an operator says that this very message is no repeat.
    const row = [this.#placeRow[0], `new.${digest(`${this.#id} ${this.origin.first} ${this.origin.position}`, 16)}`];
    if ((await this.#select(ROW, row)).length > 0) return false;
    throw this.#usedId(row);
  }

  /** The step comes first, because a dead letter keeps only the start of its reason. */
  #usedId([consumer, id]: string[]): Reject {
    return new Reject(`its ID was handled before: if it is no repeat, INSERT INTO ${this.table} ` +
      `(consumer, id, handled_at) VALUES ('${consumer.replaceAll("'", "''")}', '${id}', ${Date.now()}), and retry; ` +
      `the ID is ${JSON.stringify(this.#id)}`);
  }

  /** Returns whether the id of a place row is that of this message, or undefined if that is unknown. */
  #isSame(place: string): boolean | undefined {
    const [address, first, here, position] = this.#place;
    const [, otherAddress, otherFirst, otherHere, otherPosition] = place.split(/[.-]/);
    // A program may have sent the other on to a retry queue, from which it has come back.
    if (first !== otherFirst && first !== otherHere) return here === otherHere ? undefined : false;
    return address && otherAddress ? address === otherAddress : position === otherPosition || undefined;
  }

  /** Rejects a message that was handled here, and that a program has sent back with a suffix on its ID. */
  async #checkReturn(id: string): Promise<void> {
    if (!id.includes(ONWARD)) return;
    const earlier = id.slice(0, id.lastIndexOf(ONWARD));
    const source = id.slice(id.lastIndexOf("-") + 1);
    const [, first, here] = this.#place;
    for (const place of await this.#rowsBelow(digest(earlier))) {
      const [, address, otherFirst, otherHere] = place.id.split(".");
      if (otherHere === here && (otherFirst === source || address === source && first !== here)) throw this.#inDoubt();
    }
    await this.#checkReturn(earlier);
  }

  /** Rejects a replayed message whose ID has already come back through a retry queue. */
  async #checkOrder(): Promise<void> {
    const row = [this.#placeRow[0], `back.${digest(`${this.#id.split(ONWARD, 1)[0]} ${this.origin.here}`)}`];
    if (this.#replay && await this.#has(row)) throw this.#inDoubt();
    if (this.origin.mayBeBack(this.#id)) await this.#insert(row);
  }

  /** Rejects a message that was sent back after that row was added. The row may stand for no work. */
  #checkSentBack(...row: string[]): void {
    if (!this.origin.trail.notes.includes(rowNote(...row))) return;
    throw this.#reject("was recorded and committed by the handler that sent the message back: " +
      "if its work is not done, send it again with a new ID");
  }

  #checkFinished({ at }: Row): void {
    if (BigInt(at) < UNFINISHED) return;
    throw this.#reject("has work that may be committed in part: " +
      `repair it, DELETE FROM ${this.table} WHERE handled_at = ${at}, and retry`);
  }

  /** Rejects a message whose work, in Go or Python, has sent in a transaction of the broker that then failed. */
  async #checkSends(): Promise<void> {
    const copy = this.#replay && ` ${this.#replay}`; // a replayed copy does not show that its original was rolled back
    const flag = `sent.${digest(`${this.#id} ${this.origin.first} ${this.origin.position}${copy}`)}`;
    if ((await this.#select(ROW, [this.#placeRow[0], flag])).length === 0) return;
    throw this.#reject("has work that is committed, but whose sends were rolled back: send them by hand");
  }

  #inDoubt(): Reject {
    return this.#reject(`was handled, perhaps for another address: ${ADVICE}; senders should set the field to`);
  }

  #reject(why: string): Reject {
    return new Reject(`the ID ${JSON.stringify(this.#id)} ${why}`);
  }
}
