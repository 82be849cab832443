// An outbox in PostgreSQL. docs/format/sql.md describes its table, which all languages share.
import { randomUUID } from "node:crypto";
import { currentCall } from "./caller.js";
import { Client } from "./client.js";
import type { Database, DatabasePool } from "./database.js";
import { checkOptions } from "./errors.js";
import { checkedId, Parts } from "./identity.js";
import { asMessage, type Message, type MessageFields, ORIGIN } from "./message.js";
import { Claim } from "./outbox-claim.js";
import { type Cause, causeAmong, WorkIds } from "./outbox-ids.js";
import { orderKey } from "./outbox-locks.js";
import { type NewRow, type Owner, Writer } from "./outbox-writer.js";
import { checkAddress } from "./receiver.js";
import { Relay } from "./relay.js";
import { NOW } from "./relay-rows.js";
import { encode } from "./sections.js";
import { checkTable, joinTransaction, type Query, type QueryFunction, queryOf } from "./sql-query.js";
import { shelter } from "./sql-shelter.js";
import { Tracing } from "./tracing.js";

export interface RelayOptions {
  /** The ms between looks for new rows; 100 by default. */
  poll?: number;
  /** Stops this call as Client.stop does. */
  signal?: AbortSignal;
}

/** The rows of an outbox at one moment. */
export interface OutboxStatus {
  rows: number;
  /** Those that a relay could not send. */
  blockedRows: number;
  /** The ms since the oldest row was added, or 0. If it grows while no row is blocked, no relay is at work. */
  oldestAge: number;
  /** At most 100, oldest first. */
  blocked: Blockage[];
}

/** Rows that wait for one reason. Its texts have up to 255 characters, with %XX for all but printable ASCII. */
export interface Blockage {
  /** Where the rows go, or "?" if their messages are unreadable. */
  address: string;
  /** The broker's refusal, or that they wait for an earlier row. */
  reason: string;
  rows: number;
  firstSeq: number;
}

/** One of many sends, as the arguments of a single one. */
export type SendArguments<Fields = MessageFields> = readonly [address: string, value: unknown, fields?: Fields];

/** The fields of a service's send. */
export interface SendFields extends MessageFields {
  /** A batch handler, and no other, names the index of the message that has caused the send, or the whole batch. */
  cause?: number | "batch";
}

/** @internal How messages are added. */
export interface Adding {
  messageOf: (value: unknown, fields?: MessageFields) => Message;
  /** The messages of the handler that sends. A cause gives a message its lineage and its default ID. */
  causes?: Cause[];
  /** Whether each send names its cause in its fields. */
  isBatch?: boolean;
  /** That of a service's transaction, which lets no statement outlast it, and makes its commit wait for the disk. */
  writer?: Pick<Writer, "write">;
  /** Creates the table if that is missing. */
  create?: () => Promise<void>;
  /** It gets the address, by the row's bytes. */
  rows?: Map<Buffer, string>;
}

/** Stores messages in the SQL transaction of the change that they describe, until a relay sends them. */
export class Outbox {
  /** @internal */
  readonly claim: Claim;
  readonly #table: string;
  readonly #isNamed: boolean;
  readonly #spans: Tracing;
  /** The latest, which a service's commits wake. */
  #relay?: Relay;

  /**
   * table is oncemq_outbox by default, which is created as for an Inbox. tracing makes an OpenTelemetry span of each
   * add, and stores its context in the message. A relay leaves that.
   */
  constructor(options: { table?: string; tracing?: boolean } = {}) {
    checkOptions(options, ["table", "tracing"]);
    this.#spans = new Tracing(options.tracing);
    this.#table = checkTable(options.table ?? "oncemq_outbox");
    this.#isNamed = Boolean(options.table);
    this.claim = new Claim(this.#table);
  }

  /** Returns the statements that create the table, for a migration tool. They end without a semicolon. */
  ddl(): string[] {
    return this.#isNamed ? this.#statements() : [shelter(this.#table, this.#statements())];
  }

  #statements(): string[] {
    const table = this.#table;
    const base = table.replace(/.*\./, "");
    const label = `TEXT COLLATE "C" NOT NULL DEFAULT ''`;
    return [
      `CREATE TABLE IF NOT EXISTS ${table} (seq BIGINT GENERATED ALWAYS AS IDENTITY PRIMARY KEY, ` +
        "order_key BIGINT NOT NULL, message BYTEA NOT NULL)",
      `ALTER TABLE ${table} ADD added_at BIGINT NOT NULL DEFAULT ${NOW}, ADD blocked_address ${label}, ` +
        `ADD blocked_reason ${label}, ADD blocked_group BIGINT`,
      `CREATE INDEX ${base}_blocked ON ${table} (blocked_address, seq)`,
      `CREATE INDEX ${base}_groups ON ${table} (blocked_group, seq) WHERE blocked_group IS NOT NULL`,
    ];
  }

  /**
   * Creates the table, or upgrades one of v0.5.0. Otherwise it needs no lock and no permission. Several processes may
   * call it at once.
   */
  async createTable(pool: Database | QueryFunction): Promise<void> {
    const query = queryOf(pool);
    const current = `SELECT 1 FROM pg_attribute
      WHERE attrelid = to_regclass('${this.#table}') AND attname = 'blocked_group'`;
    if ((await query(current)).length > 0) return;
    const [create, ...upgrade] = this.#statements();
    // The wait for the table is short, because writers queue up behind it.
    await query(`DO $body$ BEGIN
      PERFORM pg_advisory_xact_lock(hashtext('oncesql ${this.#table}'));
      ${this.#isNamed ? create : this.ddl()[0]};
      SET LOCAL lock_timeout = '2s';
      IF NOT EXISTS (${current}) THEN ${upgrade.join("; ")}; END IF;
    END $body$`);
  }

  /**
   * Arranges for a Message, or a message with that body, to be sent if the open transaction of db commits. It needs no
   * broker. Await it, and roll back after any error. Concurrent calls in one transaction keep the order of the calls.
   * A call that began before its transaction's rollback stores nothing. One that begins later can join the connection's
   * next transaction, so let all branches of your work end before you roll back.
   *
   * It returns the duplicate ID, which is random unless the program has set one. A received message does not pass its
   * own on. Messages with the same address and groupId arrive in commit order: this call locks that pair until the
   * transaction ends. The ttl and the delay count from this call, so a ttl must be the longer one.
   */
  async add(db: Database | QueryFunction, address: string, message: unknown, fields?: MessageFields): Promise<string> {
    return (await this.addAll(db, [[address, message, fields]]))[0];
  }

  /**
   * Does add for each item, in order and in few round trips, and returns the IDs. If one is invalid, it stores none.
   * It throws RangeError above 512 MiB. With more than 100 groups, a call that overlaps it can overtake it.
   */
  addAll(db: Database | QueryFunction, sends: Iterable<SendArguments>): Promise<string[]> {
    return this.addFor(db, sends, { messageOf: asMessage });
  }

  /** @internal Returns the writer for a transaction of a service. */
  writerFor(direct: Owner["direct"]): Writer {
    return new Writer(this.#table, { direct, relay: this.#relay });
  }

  /** @internal */
  async addFor(db: Database | QueryFunction, sends: Iterable<SendArguments>, how: Adding): Promise<string[]> {
    this.claim.check();
    const rows: (NewRow & { id: string })[] = [];
    let settle!: (outcome: Promise<void>) => void;
    const stored = new Promise<void>((resolve) => settle = resolve); // it ends the spans
    const store = async () => {
      for (const send of sends) {
        if (!Array.isArray(send)) throw new TypeError("each send must be an array of an address, a value and fields");
        const [to, content, given] = send as SendArguments<SendFields>;
        const { cause: name, ...others } = how.isBatch && given || {};
        const cause = how.isBatch ? causeAmong(how.causes ?? [], name) : how.causes?.[0];
        const fields = how.isBatch ? others : given;
        checkAddress(to);
        void this.#spans.causedBy(how.isBatch ? cause?.message : undefined, () =>
          this.#spans.sending(to, how.messageOf(content, fields), (traced) => {
            const row = rowOf(to, traced, fields?.duplicateId, cause);
            how.rows?.set(row.sections, to);
            rows.push(row);
            return stored;
          }));
      }
      if (rows.length === 0) return;
      // Each call inserts after as many statements as any other, so concurrent calls keep their order on a connection.
      const share = how.writer ? { query: queryOf(db) } : await joinTransaction(db, this.#table, how.create);
      await (how.writer ?? new Writer(this.#table)).write(share, rows);
    };
    settle(store());
    await stored;
    return rows.map(({ id }) => id);
  }

  /** @internal Deletes the rows with those bytes, and returns an item for each. */
  takeBack(query: Query, sections: Buffer): Promise<unknown[]> {
    return query(`DELETE FROM ${this.#table} WHERE message = $1::bytea RETURNING 1`, [sections]);
  }

  /**
   * Sends the table's messages until the client stops. It waits through outages, and reports them to the client's
   * onError. It borrows one connection at a time. Several relays may run, in any language, and take turns.
   *
   * A message that the broker refuses stays in the table with the rest of its group, and holds up no other address.
   * One for a temporary address that is gone is reported and deleted.
   */
  async relay(client: Client, pool: DatabasePool, options: RelayOptions = {}): Promise<void> {
    checkOptions(options, ["poll", "signal"]);
    const { poll = 100, signal } = options;
    if (!(client instanceof Client) || pool?.totalCount === undefined) {
      throw new TypeError("a relay needs a client and a pg.Pool");
    }
    if (typeof poll !== "number" || !(poll > 0)) throw new RangeError("poll must be a number of ms, above 0");
    const source = { pool, table: this.#table };
    await client.serve((broker, stopping) => {
      this.#relay = new Relay(broker, { ...source, stopping }, this.claim, poll);
      return this.#relay.run();
    }, signal);
  }

  /** Reports on the table, in any process. It reads every row, so call it at the pace of a metrics scrape. */
  async status(pool: Database | QueryFunction): Promise<OutboxStatus> {
    const query = queryOf(pool);
    const [{ total, marked, age }] = await query<Record<string, string>>(`SELECT count(*) AS total,
      count(blocked_group) AS marked, GREATEST(${NOW} - MIN(added_at), 0) AS age FROM ${this.#table}`);
    const found = await query<Record<string, string>>(`SELECT blocked_address AS address, blocked_reason AS reason,
      count(*) AS total, MIN(seq) AS first FROM ${this.#table} WHERE blocked_address > ''
      GROUP BY blocked_address, blocked_reason ORDER BY MIN(seq) LIMIT 100`);
    const blocked = found.map(({ address, reason, total, first }) =>
      ({ address, reason, rows: Number(total), firstSeq: Number(first) }));
    return { rows: Number(total), blockedRows: Number(marked), oldestAge: Number(age), blocked };
  }
}

/** passedId is the duplicate ID among the fields of the call. */
function rowOf(address: string, given: Message, passedId: string | undefined, by?: Cause): NewRow & { id: string } {
  const ids = by?.entry && (by.ids ??= new WorkIds(by.entry, by.message.redelivered));
  if (given.ttl && given.delay && given.ttl <= given.delay) {
    throw new RangeError("the message would expire before it is due: make its ttl longer than its delay");
  }
  const chosenId = passedId ?? ownId(given);
  const id = chosenId ?? ids?.derive(address, given) ?? randomUUID();
  const parts = new Parts(({ message, trail }) => {
    const notes = ids?.notesFor(id, Boolean(chosenId), trail?.notes) ?? trail?.notes ?? [];
    const inventedId = chosenId ? undefined : id;
    const cause = ids?.entry.cause ?? currentCall()?.cause;
    // A relay sends a row to its field to. With a list of earlier addresses, the broker would store its repeats.
    return encode({ message, to: address, trail: { ...trail, notes, via: undefined, inventedId, cause } });
  });
  const sections = parts.add(address, { ...given, duplicateId: id }, id);
  return { id, sections, order: orderKey(`${address}\0${given.groupId || id}`), isGrouped: Boolean(given.groupId) };
}

/** Returns the duplicate ID unless it was received. The broker and inboxes would skip a copy that is sent back. */
function ownId(message: Message): string | undefined {
  const id = checkedId(message);
  return id && id !== message[ORIGIN]?.id ? id : undefined;
}
