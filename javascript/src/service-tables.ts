// A service's inbox and outbox tables.
import { randomUUID } from "node:crypto";
import type { Database, DatabasePool } from "./database.js";
import { Deadline } from "./deadline.js";
import { describe, OncemQError } from "./errors.js";
import { Inbox } from "./inbox.js";
import { Outbox } from "./outbox.js";
import type { ConnectOptions } from "./settings.js";
import { SILENCE_MS, withLoan } from "./sql-pool.js";
import { type Query, WAIT_FOR_DISK } from "./sql-query.js";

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
const HAS_SENT = `SELECT FROM pg_sequences
  WHERE schemaname = '${SCHEMA}' AND sequencename = 'outbox_seq_seq' AND last_value IS NOT NULL`;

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

  /** Checks the tables and creates those that are missing, until that has succeeded once. */
  prepare(): Promise<void> {
    this.#prepared ??= this.use(SILENCE_MS, (db) => this.#prepare(db)).catch((cause) => {
      this.#prepared = undefined;
      throw new OncemQError(`preparing the service's tables: ${describe(cause)}`, { cause });
    });
    return this.#prepared;
  }

  async #prepare(db: Database): Promise<void> {
    await this.#checkNoOthers(db);
    if (this.options.createTables) {
      if (this.#usesSchema) await db.query(CREATE_SCHEMA);
      await this.inbox("").createTable(db);
      return this.outbox.createTable(db);
    }
    for (const name of this.#names) {
      if (!await exists(db, name)) throw new Error(`${name} is missing: run the statements of ddl()`);
    }
  }

  /** With new tables, a program would repeat the work of redelivered messages, and leave stored ones behind. */
  async #checkNoOthers(db: Database): Promise<void> {
    for (const { option, own, columns } of KINDS.filter((kind) => !this.options[kind.option])) {
      const [other] = (await db.query(FIND_BY_COLUMNS, [...columns, own])).rows;
      if (!other || await hasUsedOwnTables(db)) continue;
      throw new Error(`the database has the table ${other.name} already: to keep it, set the option ${option} to its ` +
        `name, spelled as before; if it is another program's, set that to ${own}`);
    }
  }

  /** Writes a row and undoes that, so that the commit waits until a synchronous standby has all that was read. */
  async confirmReads(query: Query): Promise<void> {
    await query(`DO $$ BEGIN PERFORM ${WAIT_FOR_DISK}; BEGIN
      INSERT INTO ${this.#names[0]} (consumer, id, handled_at) VALUES ('', 'repeat.${randomUUID()}', 0);
      RAISE SQLSTATE 'UNDO0'; EXCEPTION WHEN SQLSTATE 'UNDO0' THEN END; END $$`);
  }
}

async function exists(db: Database, table: string): Promise<boolean> {
  return Boolean((await db.query("SELECT WHERE to_regclass($1) IS NOT NULL", [table])).rowCount);
}

async function hasUsedOwnTables(db: Database): Promise<boolean> {
  if ((await db.query(HAS_SENT)).rowCount) return true;
  return await exists(db, KINDS[0].own) && Boolean((await db.query(`SELECT FROM ${KINDS[0].own} LIMIT 1`)).rowCount);
}
