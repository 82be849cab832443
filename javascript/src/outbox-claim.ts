// A relay sends every row of its table, so an outbox can serve only one cluster. The first relay claims it with a row
// in the inbox's table beside it, which needs no further table or grant. A second row has the place: a number for the
// database and its server's run. Where that differs, the database may be a copy.
import type { DatabasePool } from "./database.js";
import { Deadline } from "./deadline.js";
import { OncemQError, RetryLater } from "./errors.js";
import type { Pool } from "./pool.js";
import { sqlState } from "./sql-errors.js";
import { firstAnswer, SILENCE_MS, withLoan } from "./sql-pool.js";

/** The time between a relay's checks. */
export const CHECK_EVERY_MS = 1000;
/** How long the start of a service waits for the broker. */
export const BROKER_WAIT_MS = 2000;
/** In this time, a running relay of the claimant renews the place. */
export const OWNER_WAIT_MS = 3000;
export const HERE =
  "CAST(extract(epoch FROM pg_postmaster_start_time()) * 1000 AS BIGINT) + hashtext(current_database())";

/** Returns a statement's rows, or undefined if its table is missing, is forbidden, or has other columns. */
type Run = (statement: string) => Promise<Record<string, unknown>[] | undefined>;

/** The values of both rows, or 0, and the place that the database has now. */
type State = Record<"claimant" | "place" | "here", number>;

/** The claim on one outbox. A cluster's number is 0 if it is unknown. A development node's is negative, and void. */
export class Claim {
  /** Whether the latest take could run all its statements. */
  isPossible = true;
  /** Where the rows can be. After a successful read, it is only that table. */
  #homes: { inbox: string; id: string }[] = [];
  /** The claimant that this very database is known to serve, even after a restart. */
  #original = 0;
  /** The state of another cluster's claim in which the outbox was found empty, as JSON. */
  #emptyCopy = "";
  #refusal = "";

  constructor(readonly outbox: string) {
    const inbox = outbox.replace(/outbox$/, "inbox");
    if (inbox !== outbox) this.#homes.push({ inbox, id: outbox.replace(/.*\./, "") });
  }

  /** Lets a service's own inbox hold the claim, if there is no usable table beside the outbox. */
  fallBackOn(inbox: string): void {
    this.#homes.push({ inbox, id: `table:${this.outbox}` });
  }

  /** Throws RetryLater if the outbox is known to serve another cluster. */
  check(): void {
    if (this.#refusal) throw new RetryLater(this.#refusal);
  }

  /**
   * Claims the outbox if it is free or an empty copy, renews the place, and checks. It may wait for OWNER_WAIT_MS.
   * Each statement begins with prefix.
   */
  async take(pool: DatabasePool, cluster: number, until: Deadline, prefix = ""): Promise<void> {
    this.isPossible = true;
    this.#refusal = cluster ? await this.#judge(runner(pool, until, prefix), cluster, until) : "";
    this.check();
  }

  /** Throws if the outbox serves another cluster. Unless the broker answers at once, the relay checks later. */
  async checkAtStart(pool: DatabasePool, broker: Pool): Promise<void> {
    try {
      const cluster = await new Deadline(BROKER_WAIT_MS).during(async (until) => {
        const state = await this.#read(runner(pool, until));
        if (state.claimant <= 0) return 0;
        await this.#inspectCopy(runner(pool, until), state); // this needs no broker, and must precede the first send
        return broker.cluster(until);
      });
      await new Deadline(SILENCE_MS).during((until) => this.take(pool, cluster, until));
    } catch {
      if (this.#refusal) throw new OncemQError(this.#refusal);
    }
  }

  /** Returns the refusal, or an empty string. */
  async #judge(run: Run, cluster: number, until: Deadline): Promise<string> {
    const isForeign = ({ claimant }: State) => claimant > 0 && claimant !== cluster;
    let state = await this.#read(run);
    if (!state.here) return "";
    const [{ inbox, id }] = this.#homes;
    const write = async (statement: string) => {
      if (!await run(statement)) this.isPossible = false;
    };
    const free = ({ claimant }: State) => write(`DELETE FROM ${inbox} WHERE consumer = '#outbox'
      AND (id = '${id}' AND handled_at = ${claimant} OR id = '${id}@${claimant}')`);
    const insert = `INSERT INTO ${inbox} (consumer, id, handled_at) VALUES`;
    if (isForeign(state)) {
      const refusal = await this.#inspectCopy(run, state);
      if (refusal) return refusal;
      await until.sleep(OWNER_WAIT_MS);
      if (until.passed) throw until.reason;
      // It waits for a renewal whose commit has begun.
      await write(`UPDATE ${inbox} SET handled_at = handled_at
        WHERE consumer = '#outbox' AND id = '${id}@${state.claimant}'`);
      const later = await this.#read(run);
      if (later.claimant === state.claimant && later.place === state.place) await free(state);
      this.#emptyCopy = ""; // the same dump may be restored again
      state = await this.#read(run);
    }
    if (cluster > 0 && state.claimant <= 0) {
      await this.#requireKey(run);
      if (state.claimant < 0) await free(state);
      await write(`${insert} ('#outbox', '${id}', ${cluster}) ON CONFLICT DO NOTHING`);
      state = await this.#read(run);
    }
    if (isForeign(state)) return this.#otherText();
    if (state.claimant > 0 && state.place !== state.here) {
      await write(state.place
        ? `UPDATE ${inbox} SET handled_at = ${state.here} WHERE consumer = '#outbox' AND id = '${id}@${cluster}'`
        : `${insert} ('#outbox', '${id}@${cluster}', ${state.here}) ON CONFLICT DO NOTHING`);
    }
    return "";
  }

  /** Returns the refusal, unless this may be a copy whose outbox is empty, or was so at the first look. */
  async #inspectCopy(run: Run, state: State): Promise<string> {
    if (state.place === 0 || state.place === state.here) this.#original = state.claimant;
    if (this.#original === state.claimant) return this.#otherText();
    if (this.#emptyCopy === JSON.stringify(state)) return "";
    await this.#requireKey(run);
    const rows = await run(`SELECT 1 FROM ${this.outbox} LIMIT 1`);
    if (!rows) return this.#otherText(); // an outbox that it may not read may have rows too
    if (rows.length > 0) return this.#copyText();
    this.#emptyCopy = JSON.stringify(state);
    return "";
  }

  /** Throws while the table is being restored, whose key comes last. A claim from before would prevent that. */
  async #requireKey(run: Run): Promise<void> {
    await run(`INSERT INTO ${this.#homes[0].inbox} (consumer, id, handled_at) SELECT '', '', 0 WHERE false
      ON CONFLICT (consumer, id) DO NOTHING`);
  }

  /** The state is empty if no table can hold a claim. */
  async #read(run: Run): Promise<State> {
    for (const home of this.#homes) {
      const [row] = await run(`SELECT MAX(c.handled_at)::text AS claimant, MAX(p.handled_at)::text AS place,
        (${HERE})::text AS here FROM ${home.inbox} AS c
        LEFT JOIN ${home.inbox} AS p ON p.consumer = c.consumer AND p.id = CONCAT(c.id, '@', c.handled_at)
        WHERE c.consumer = '#outbox' AND c.id = '${home.id}'`) ?? [];
      if (!row) continue;
      this.#homes = [home];
      return { claimant: Number(row.claimant), place: Number(row.place), here: Number(row.here) }; // null gives 0
    }
    this.isPossible = false;
    return { claimant: 0, place: 0, here: 0 };
  }

  #otherText(): string {
    return `the outbox ${this.outbox} serves another cluster: give this program its own, with table or outboxTable. ` +
      `If that cluster is gone for good, run: ${this.#cure()}`;
  }

  #copyText(): string {
    return `the outbox ${this.outbox} has unsent messages of another cluster. This database may be a copy, but it ` +
      "may also be the original after a restart or a failover: then change nothing, and give this program its own " +
      `outbox.\nTo drop the messages of a copy, run: DELETE FROM ${this.outbox}\n` +
      `To send them to this program's cluster, run: ${this.#cure()}`;
  }

  #cure(): string {
    const [{ inbox, id }] = this.#homes;
    return `DELETE FROM ${inbox} WHERE consumer = '#outbox' AND id = '${id}'`;
  }
}

function runner(pool: DatabasePool, until: Deadline, prefix = ""): Run {
  return (statement) => withLoan(pool, until, async ({ db }) => {
    try {
      return [await firstAnswer(pool, db.query(prefix + statement), until)].flat().slice(-1)[0].rows;
    } catch (error) {
      if (/^(22|23|42(?!P10))/.test(sqlState(error))) return undefined; // 42P10: the table lacks its key
      throw error;
    }
  });
}
