// A relay's polls. They skip the deleted rows that PostgreSQL keeps for an old snapshot. See docs/format/sql.md.
import type { Turn } from "./relay-turn.js";
import { firstColumn } from "./sql-query.js";

/** From this many pages on, a poll is worth shortening. */
const COSTLY_PAGES = 1000;
/** A poll starts at the beginning after this many reviews, and one more for each RECHECK_PAGES that it has cost. */
const RECHECK_REVIEWS = 5;
const RECHECK_PAGES = 1000;
const REVIEW_MS = 1000;
const EXPLAIN = "EXPLAIN (ANALYZE, BUFFERS, TIMING OFF)";
const NO_ROWS = /actual rows=0\b/;

/**
 * The others that may write to what this transaction has read, which includes the table behind a view. A transaction
 * can change its name when it is prepared, so all prepared ones are called "".
 */
const WRITERS = `SELECT CASE WHEN pid IS NULL THEN '' ELSE virtualtransaction END AS name FROM pg_locks
  WHERE mode = 'RowExclusiveLock' AND pid IS DISTINCT FROM pg_backend_pid()
    AND (database, relation) IN (SELECT database, relation FROM pg_locks WHERE pid = pg_backend_pid())`;

/** Where a relay's polls start. A new one skips nothing, and must replace it after an error. */
export class Floor {
  /** No new row is at or below it. */
  seq = 0n;
  /** No open transaction has a number at or below it. */
  #settled = 0n;
  /** It is settled once the writers have ended. */
  #drawn = 0n;
  #writers: string[] = [];
  #reviewAt = 0;
  #recheckIn = 0;

  /**
   * Returns "new" if a turn has work to do, and "blocked" if such rows exist. Without either, it asks only one query,
   * which needs no lock. Once a second that query also measures itself.
   */
  async poll(table: string, ask: (query: string) => Promise<object[]>): Promise<string[]> {
    const query = `SELECT 'new' WHERE current_setting('transaction_read_only') = 'on'
      UNION ALL (${firstNew(table, this.seq, "'new'")})
      UNION ALL (SELECT 'blocked' FROM ${table} WHERE blocked_address > '' ORDER BY blocked_address LIMIT 1)`;
    if (performance.now() < this.#reviewAt) return firstColumn(await ask(query));
    const plan = this.#drawn === 0n && firstColumn(await ask(`${EXPLAIN} ${query}`));
    if (!plan || pagesOf(plan) >= COSTLY_PAGES) return ["new", "blocked"]; // only a turn can review it
    this.#reviewAt = performance.now() + REVIEW_MS;
    return NO_ROWS.test(plan[0]) ? [] : firstColumn(await ask(query));
  }

  /** Moves the floor, about once a second. */
  async review(turn: Turn): Promise<void> {
    if (performance.now() < this.#reviewAt) return;
    this.#reviewAt = performance.now() + REVIEW_MS;
    const start = --this.#recheckIn > 0 ? this.seq : 0n;
    const first = firstNew(turn.table, start);
    const plan = await texts(turn, `${EXPLAIN} ${first}`);
    const pages = pagesOf(plan);
    if (start === 0n && pages < COSTLY_PAGES) {
      this.seq = this.#settled = this.#drawn = 0n;
      return;
    }
    if (start === 0n) this.#recheckIn = RECHECK_REVIEWS + pages / RECHECK_PAGES;
    if (start < this.#settled && NO_ROWS.test(plan[0])) {
      this.seq = this.#settled;
    } else if (start < this.#settled) {
      this.seq = BigInt((await texts(turn, `SELECT LEAST((${first}) - 1, ${this.#settled})::text`))[0]);
    } else if (pages >= COSTLY_PAGES && this.#settled === this.#drawn) {
      await this.#draw(turn);
    }
    // It comes last, so that a later transaction reads what the writers have committed.
    if (this.#settled < this.#drawn && !(await texts(turn, WRITERS)).some((name) => this.#writers.includes(name))) {
      this.#settled = this.#drawn;
      this.#reviewAt = 0; // each poll is costly until the next review
    }
  }

  /**
   * Notes a new number, and then who may have a lower one: an insert locks the table before it draws. This insert is
   * undone. It needs no right on the sequence, and gives no number if the table refuses the row.
   */
  async #draw(turn: Turn): Promise<void> {
    await turn.query(`DO $$ DECLARE drawn bigint; BEGIN
      BEGIN INSERT INTO ${turn.table} (order_key, message) VALUES (0, '') RETURNING seq INTO drawn; RAISE 'undo';
      EXCEPTION WHEN OTHERS THEN END;
      PERFORM set_config('oncesql.drawn', GREATEST(drawn, ${this.#drawn})::text, true); END $$`);
    this.#writers = [...await texts(turn, WRITERS), ""];
    this.#drawn = BigInt((await texts(turn, "SELECT current_setting('oncesql.drawn')"))[0]);
  }
}

function firstNew(table: string, start: bigint, column = "seq"): string {
  return `SELECT ${column} FROM ${table} WHERE (blocked_address, seq) > ('', ${start})
    AND blocked_address <= '' ORDER BY blocked_address, seq LIMIT 1`;
}

/** Returns the pages that a query has read. Those of a plan's outermost step include the others'. */
function pagesOf(plan: string[]): number {
  const counts = plan.find((line) => line.includes("Buffers:"))?.match(/(?<=hit=|read=)\d+/g) ?? [];
  return counts.map(Number).reduce((sum, each) => sum + each, 0);
}

async function texts(turn: Turn, query: string): Promise<string[]> {
  return firstColumn(await turn.query(query));
}
