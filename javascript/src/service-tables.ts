// A service's inbox and outbox tables.
import { randomUUID } from "node:crypto";
import type { Database, DatabasePool } from "./database.js";
import { Deadline } from "./deadline.js";
import { describe, OncemQError } from "./errors.js";
import { Inbox } from "./inbox.js";
import { Outbox } from "./outbox.js";
import type { ConnectOptions } from "./settings.js";
import { SILENCE_MS, withLoan } from "./sql-pool.js";
import { type Query, runSoon, WAIT_FOR_DISK } from "./sql-query.js";

/** A schema of their own keeps the tables out of generated migrations. */
const SCHEMA = "oncemq";
const KINDS = [
  { option: "inboxTable", own: `${SCHEMA}.inbox`, columns: ["consumer", "id", "handled_at"] },
  { option: "outboxTable", own: `${SCHEMA}.outbox`, columns: ["seq", "order_key", "message"] },
] as const;

/** It asks the catalogue first, because even IF NOT EXISTS needs the permission to create schemas. */
const CREATE_SCHEMA = `DO $$ BEGIN PERFORM pg_advisory_xact_lock(hashtext('oncesql ${SCHEMA}'));
  IF EXISTS (SELECT FROM pg_namespace WHERE nspname = '${SCHEMA}') THEN RETURN; END IF;
  CREATE SCHEMA ${SCHEMA};
  IF current_schema() = '${SCHEMA}' THEN RAISE '${SCHEMA} would become the user''s default schema, where generated '
    'migrations drop our tables: give the user another name or search_path, or run the statements of ddl()'; END IF;
  END $$`;
/** Selects a table that has three columns, other than the one named last. Programs know a table by its view. */
const FIND_BY_COLUMNS = `SELECT c.oid::regclass::text AS name FROM pg_class c
  JOIN pg_namespace n ON n.oid = c.relnamespace JOIN pg_attribute a ON a.attrelid = c.oid
  WHERE c.relkind IN ('r', 'p', 'v') AND a.attname IN ($1, $2, $3) AND n.nspname || '.' || c.relname <> $4
  GROUP BY c.oid HAVING count(*) = 3 ORDER BY max(c.relkind::text) DESC, 1 LIMIT 1`;

export interface TableOptions extends Pick<ConnectOptions, "tracing"> {
  /** With false, the tables must exist; see Service.ddl. */
  createTables?: boolean;
  /** oncemq.inbox by default. A program that has used an Inbox must name its table, with the same spelling. */
  inboxTable?: string;
  /** oncemq.outbox by default. A program that has used an Outbox must name its table, with the same spelling. */
  outboxTable?: string;
}

export class Tables {
  readonly outbox: Outbox;
  readonly #names: string[];
  readonly #usesSchema: boolean;
  #prepared?: Promise<void>;

  constructor(readonly pool: DatabasePool, readonly options: TableOptions, readonly halted: Deadline) {
    this.#names = KINDS.map(({ option, own }) => options[option] ?? own);
    this.#usesSchema = this.#names.some((name) => name.startsWith(`${SCHEMA}.`));
    this.outbox = new Outbox({ table: this.#names[1], tracing: options.tracing });
    this.inbox(""); // it checks the table's name
    this.outbox.claim.fallBackOn(this.#names[0]);
  }

  inbox(consumer: string): Inbox {
    return new Inbox(consumer, { table: this.#names[0] });
  }

  ddl(): string[] {
    const schema = this.#usesSchema ? [`CREATE SCHEMA IF NOT EXISTS ${SCHEMA}`] : [];
    return [...schema, ...this.inbox("").ddl(), ...this.outbox.ddl()];
  }

  /** Lends a connection to work, for that many ms at most. */
  use<T>(ms: number, work: (db: Database) => Promise<T>): Promise<T> {
    return new Deadline(ms, this.halted).during((end) => withLoan(this.pool, end, ({ db }) => end.race(work(db))));
  }

  /** Runs work at READ COMMITTED. A stricter snapshot would be older than the wait for another instance's lock. */
  #transact<T>(work: (db: Database) => Promise<T>): Promise<T> {
    return this.use(SILENCE_MS, async (db) => {
      await db.query("BEGIN ISOLATION LEVEL READ COMMITTED");
      const result = await work(db);
      await db.query("COMMIT");
      return result;
    });
  }

  /** Checks the tables and creates those that are missing, until that has succeeded once. */
  prepare(): Promise<void> {
    this.#prepared ??= this.#prepare().catch((cause) => {
      this.#prepared = undefined;
      throw new OncemQError(`preparing the service's tables: ${describe(cause)}`, { cause });
    });
    return this.#prepared;
  }

  async #prepare(): Promise<void> {
    await this.use(SILENCE_MS, (db) => this.#check(db));
    if (!this.options.createTables) return;
    if (this.#usesSchema) await this.#transact((db) => db.query(CREATE_SCHEMA));
    await this.#transact((db) => this.inbox("").createTable(db));
    await this.#transact((db) => this.outbox.createTable(db));
  }

  /**
   * With new tables, a program would repeat the work of redelivered messages, and leave stored ones behind. Default
   * tables that exist are no new ones: only a service, or its DDL, creates them.
   */
  async #check(db: Database): Promise<void> {
    for (const { option, own, columns } of KINDS.filter((kind) => !this.options[kind.option])) {
      const [other] = (await db.query(FIND_BY_COLUMNS, [...columns, own])).rows;
      if (!other || await exists(db, own)) continue;
      throw new Error(`the database has the table ${other.name} already: to keep it, set the option ${option} to its ` +
        `name, spelled as before; if it is another program's, set that to ${own}`);
    }
    for (const name of this.options.createTables ? [] : this.#names) {
      if (!await exists(db, name)) throw new Error(`${name} is missing: run the statements of ddl()`);
    }
  }

  /** Throws unless a transaction that sends would commit. It writes nothing. */
  async checkWritable(db: Database): Promise<void> {
    this.outbox.claim.check();
    const { rowCount } = await db.query(`SELECT WHERE current_setting('transaction_read_only') = 'off'
      AND has_column_privilege(to_regclass($1), 'message', 'INSERT')`, [this.#names[1]]);
    if (!rowCount) throw new Error("the database takes no messages");
  }

  /** Does Inbox.clean, with a transaction for each statement. */
  clean(consumer: string, before: Date): Promise<number> {
    const each: Database = { query: (...statement) => this.#transact((db) => db.query(...statement)) };
    return this.inbox(consumer).clean(each, before);
  }

  /** Writes a row and undoes that, so that the commit waits until a synchronous standby has all that was read. */
  async confirmReads(query: Query): Promise<void> {
    await runSoon(query, `DO $$ BEGIN PERFORM ${WAIT_FOR_DISK}; BEGIN
      INSERT INTO ${this.#names[0]} (consumer, id, handled_at) VALUES ('', 'repeat.${randomUUID()}', 0);
      RAISE SQLSTATE 'UNDO0'; EXCEPTION WHEN SQLSTATE 'UNDO0' THEN END; END $$`);
  }
}

async function exists(db: Database, table: string): Promise<boolean> {
  return Boolean((await db.query("SELECT WHERE to_regclass($1) IS NOT NULL", [table])).rowCount);
}
