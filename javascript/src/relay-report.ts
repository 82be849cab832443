// Telling the broker about blocked rows, as docs/reference/amqp-extensions.md describes.
import { randomUUID } from "node:crypto";
import { performance } from "node:perf_hooks";
import type { Pool } from "./pool.js";
import { NOW } from "./relay-rows.js";
import { type Source, takeTurn } from "./relay-turn.js";

/** The least time between two reports, and that after which one is repeated. */
const GAP_MS = 1000;
const EVERY_MS = 60_000;
const CONNECT_MS = 5000;

/** Sends the reports of one relay. */
export class Reporter {
  /** Whether another address has been blocked since the last report. */
  hasNews = false;
  readonly #id = randomUUID();
  #at = -Infinity;
  #wasBlocked = false;

  constructor(readonly broker: Pool, readonly source: Source) {}

  /** Reports the addresses that have been blocked for longest, if that is due. */
  async update(isBlocked: boolean): Promise<void> {
    const since = performance.now() - this.#at;
    const isDue = this.hasNews || isBlocked !== this.#wasBlocked || isBlocked && since >= EVERY_MS;
    if (!isDue || since < GAP_MS) return;
    this.hasNews = false;
    this.#at = performance.now();
    this.#wasBlocked = isBlocked;
    const { broker, source: { table } } = this;
    const found = await takeTurn(this.source, (turn) => turn.query<{ line: string }>(
      `SELECT concat_ws(chr(9), f.blocked_address, b.total, f.seq, ${NOW} - f.added_at, f.blocked_reason) AS line
      FROM (SELECT blocked_address, count(*) AS total, MIN(seq) AS first_seq FROM ${table}
        WHERE blocked_address > '' GROUP BY blocked_address ORDER BY MIN(seq) LIMIT 20) AS b
      JOIN ${table} AS f ON f.seq = b.first_seq ORDER BY f.seq`));
    const text = [`${this.#id}\t${table}`, ...found.map(({ line }) => line)].join("\n");
    const connecting = broker.deadline({ timeout: CONNECT_MS });
    await connecting.during(() => broker.borrow(connecting, async (session) => {
      (await session.connect(connecting)).reportBlocked(text);
    }));
  }
}
