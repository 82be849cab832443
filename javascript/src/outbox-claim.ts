// A relay sends every row of its table, so an outbox can serve only one cluster. The first relay claims it with a row
// in the inbox's table beside it, which needs no further table or grant.
import type { DatabasePool } from "./database.js";
import { Deadline } from "./deadline.js";
import { RetryLater } from "./errors.js";
import type { Pool } from "./pool.js";
import { sqlState } from "./sql-errors.js";
import { firstAnswer, withLoan } from "./sql-pool.js";

/** How long the start of a service waits for the broker, and the end of a relay for the database. */
const BRIEF_MS = 2000;

/** The claim on one outbox. A cluster's number is 0 if it is unknown, and negative for a development cluster. */
export class Claim {
  readonly #inbox: string;
  readonly #id: string;
  readonly #from: string;
  #isRefused = false;

  constructor(readonly outbox: string) {
    this.#inbox = outbox.replace(/outbox$/, "inbox");
    this.#id = outbox.replace(/.*\./, "");
    this.#from = `FROM ${this.#inbox} WHERE consumer = '#outbox' AND id = '${this.#id}'`;
  }

  /** Makes the outbox serve a relay's cluster, or throws. It returns the claim's cluster. */
  async take(pool: DatabasePool, broker: Pool, until: Deadline): Promise<number> {
    const cluster = await broker.cluster(until);
    let claimant = await this.#claimant(pool, until);
    if (cluster && !claimant) {
      await this.#run(pool, until, `INSERT INTO ${this.#inbox} (consumer, id, handled_at)
        VALUES ('#outbox', '${this.#id}', ${cluster}) ON CONFLICT DO NOTHING`);
      claimant = await this.#claimant(pool, until);
    }
    this.#compare(claimant, cluster);
    return claimant;
  }

  /** Throws if the outbox serves another cluster. Unless the broker answers at once, the relay checks later. */
  async checkAtStart(pool: DatabasePool, broker: Pool): Promise<void> {
    const [claimant, cluster] = await new Deadline(BRIEF_MS).during(async (until) => {
      const claimant = await this.#claimant(pool, until);
      return [claimant, claimant && await broker.cluster(until)];
    }).catch(() => [0, 0]);
    this.#compare(claimant, cluster);
  }

  /** Lets any cluster claim the outbox. If that fails, the next relay's error says what to do. */
  async release(pool: DatabasePool): Promise<void> {
    await new Deadline(BRIEF_MS).during((until) => this.#run(pool, until, `DELETE ${this.#from}`)).catch(() => {});
  }

  /** Throws RetryLater if the outbox is known to serve another cluster. */
  check(): void {
    if (!this.#isRefused) return;
    throw new RetryLater(`the outbox ${this.outbox} serves another cluster: give this program its own, with table or ` +
      `outboxTable. If that cluster is gone for good, run: DELETE ${this.#from}`);
  }

  #compare(claimant: number, cluster: number): void {
    this.#isRefused = Boolean(claimant && cluster && claimant !== cluster);
    this.check();
  }

  async #claimant(pool: DatabasePool, until: Deadline): Promise<number> {
    const [row] = await this.#run(pool, until, `SELECT handled_at::text AS cluster ${this.#from}`);
    return Number(row?.cluster ?? 0);
  }

  /** It does nothing if the inbox's table is missing, is forbidden, or has other columns. */
  async #run(pool: DatabasePool, until: Deadline, statement: string): Promise<{ cluster?: string }[]> {
    if (this.#inbox === this.outbox) return [];
    return withLoan(pool, until, async ({ db }) => {
      try {
        return (await firstAnswer(pool, db.query(statement), until)).rows as { cluster?: string }[];
      } catch (error) {
        if (/^(22|23|42)/.test(sqlState(error))) return [];
        throw error;
      }
    });
  }
}
