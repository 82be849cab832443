// Moving messages from an outbox to the broker. The relays of our other languages have the same rules.
import { backOff, Deadline } from "./deadline.js";
import { describe, OncemQError } from "./errors.js";
import { CHECK_EVERY_MS, type Claim } from "./outbox-claim.js";
import type { Pool } from "./pool.js";
import { Floor } from "./relay-floor.js";
import { Reporter } from "./relay-report.js";
import {
  BATCH_ROWS, fingerprint, nextBlocked, readBatch, removeAhead, type Row, settle, SMALL_BATCH_ROWS, writeAndUndo,
} from "./relay-rows.js";
import { Courier, MAX_REMEMBERED } from "./relay-send.js";
import { type Server, type Source, takeTurn } from "./relay-turn.js";
import { firstAnswer, withLoan } from "./sql-pool.js";

/** How many times as long as an unsuccessful retry took the relay then keeps to other rows. */
const REST = 4;
const LONGEST_PAUSE_MS = 2000;
const LONGEST_ROUND_PAUSE_MS = 1000;
/** The pause after a batch of a few rows, so that a busy relay works in larger ones. */
const GATHER_MS = 5;
const MAX_CONFIRMED = 10_000;

/**
 * One call of Outbox.relay.
 *
 * It marks a row that cannot go, which takes that row out of the range of the index from which it reads new ones. It
 * retries the marked rows in rounds, with one batch for each address. The earlier rows of a marked row's group are
 * always marked too. A row that is sent but not deleted is sent again, and the broker skips it by its duplicate ID.
 */
export class Relay {
  readonly #courier: Courier;
  readonly #reporter: Reporter;
  /** The names or fingerprints of rows that the standby has. Forgetting one only costs a turn. */
  readonly #confirmed = new Set<string>();
  /** It passes at a commit of this process since the latest pass began. */
  #woken = new Deadline();
  #server?: Server;
  #cluster?: number;
  /** When it next checks the claim. */
  #checkAt = 0;
  #floor = new Floor();
  /** When the round goes on, or the next begins. */
  #retryAt = 0;
  /** The address that was retried last in this round. */
  #retried = "";
  /** The addresses that take their blocked rows again. */
  readonly #flowing: string[] = [];
  /** By address, the seq after which rows are tried if the first ones are still refused. */
  readonly #resume = new Map<string, bigint>();

  constructor(readonly broker: Pool, readonly source: Source, readonly claim: Claim, readonly poll: number) {
    this.#courier = new Courier(broker);
    this.#reporter = new Reporter(broker, source);
  }

  /** Whether its latest turn has found a synchronous standby. */
  get hasStandby(): boolean {
    return Boolean(this.#server?.standbys);
  }

  /** Makes it look for new rows at once. The standby is known to have those with these fingerprints. */
  wake(confirmed: string[]): void {
    for (const each of confirmed.slice(0, Math.max(MAX_CONFIRMED - this.#confirmed.size, 0))) this.#confirmed.add(each);
    this.#woken.pass("a commit");
  }

  async run(): Promise<void> {
    const { stopping, table } = this.source;
    let failures = 0;
    this.wake([]);
    while (!stopping.passed) {
      // A poll has no limit on the server, where each one that fails could leave a waiting session.
      const skipsPoll = this.#woken.passed || failures > 0;
      this.#woken = new Deadline();
      try {
        if (failures > 0 || performance.now() >= this.#checkAt) await this.#checkClaim();
        await this.#reporter.update(this.#resume.size > 0);
        await this.#pass(skipsPoll ? undefined : await this.#poll());
        failures = 0;
      } catch (cause) {
        this.#floor = new Floor();
        if (!stopping.passed) this.#warn(`the relay of ${table} will try again: ${describe(cause)}`, cause);
        await stopping.sleep(backOff(++failures, LONGEST_PAUSE_MS));
      }
    }
  }

  /** It is repeated, because a pooler hides a restart of the database. Only the first check needs the broker. */
  async #checkClaim(): Promise<void> {
    const { pool, stopping } = this.source;
    this.#cluster ??= await this.broker.cluster(stopping);
    await this.claim.take(pool, this.#cluster, stopping, this.#setLevel());
    // A statement that is refused each time would fill the server's log.
    this.#checkAt = this.claim.isPossible ? performance.now() + CHECK_EVERY_MS : Infinity;
  }

  /** Returns what must come before a single statement. A serializable one can make the program's transactions fail. */
  #setLevel(): string {
    return this.#server?.isolation === "serializable" ? "SET TRANSACTION ISOLATION LEVEL READ COMMITTED; " : "";
  }

  #poll(): Promise<string[]> {
    const { pool, table, stopping } = this.source;
    return withLoan(pool, stopping, ({ db }) => this.#floor.poll(table, async (query) =>
      [await firstAnswer(pool, db.query(this.#setLevel() + query), stopping)].flat().slice(-1)[0].rows));
  }

  /** Moves one batch of new rows, and then blocked rows if they are due. It then waits, unless more may be ready. */
  async #pass(polled = ["new", "blocked"]): Promise<void> {
    const { stopping } = this.source;
    const rows = polled.includes("new") ? await this.#move("") : [];
    this.#report(rows);
    if (!polled.includes("blocked") && rows.length === 0) await this.#continueRound("");
    else if (performance.now() >= this.#retryAt) {
      await this.#continueRound(await takeTurn(this.source, (turn) => nextBlocked(turn, this.#retried)));
    }
    const address = this.#flowing.shift();
    if (address) await this.#retry(address);
    if (this.#flowing.length > 0) return;
    const pause = Math.max(0, Math.min(this.poll, this.#retryAt - performance.now()));
    if (rows.length === 0) await stopping.sleep(pause, this.#woken);
    else if (rows.length > 1 && rows.length < SMALL_BATCH_ROWS) await stopping.sleep(GATHER_MS);
  }

  /** address is the next one with blocked rows, or empty at the end of a round. */
  async #continueRound(address: string): Promise<void> {
    if (!address && !this.#retried || this.#resume.size >= MAX_REMEMBERED) {
      this.#resume.clear();
      this.#courier.closed.clear();
    }
    this.#retried = address;
    if (!address) this.#retryAt = performance.now() + Math.min(4 * this.poll, LONGEST_ROUND_PAUSE_MS);
    else if (!this.#flowing.includes(address)) await this.#retry(address);
  }

  /**
   * Tries the first blocked rows of an address. If none of them goes, it tries later ones, and others the next time: a
   * refusal may be meant for only one message.
   */
  async #retry(address: string): Promise<void> {
    const began = performance.now();
    const { closed } = this.#courier;
    let rows = await this.#move(address);
    if (rows.length === 0) return;
    if (!this.#resume.has(address)) {
      this.#resume.set(address, 0n);
      this.#reporter.hasNews = true;
      this.#report(rows);
    }
    if (!rows.some(isDone) && closed.get(address)?.size !== 0) {
      const resume = this.#resume.get(address) ?? 0n;
      const tried = triedUpTo(rows);
      rows = await this.#move(address, resume > tried ? resume : tried);
      this.#resume.set(address, triedUpTo(rows));
    }
    if (!closed.has(address) && rows.some(isDone)) this.#flowing.push(address);
    else this.#retryAt = performance.now() + REST * (performance.now() - began);
  }

  /**
   * Sends the blocked rows of an address that follow a seq, or new rows for "", and records their fates.
   *
   * PostgreSQL can show rows that its synchronous standby lacks. So a turn sends only up to the first row that is not
   * confirmed, and its commit confirms the others. That frees the lock, so the next turn reads them again.
   */
  async #move(address: string, after = 0n): Promise<Row[]> {
    const confirmed = this.#confirmed;
    const isConfirmed = (row: Row) => confirmed.delete(row.name) || confirmed.delete(fingerprint(row.seq, row.stored));
    let following: string[] | undefined;
    this.#courier.closed.delete(address);
    const [batch, others] = await takeTurn(this.source, async (turn) => {
      if (!address) await this.#floor.review(turn);
      const batch = await readBatch(turn, address, address ? after : this.#floor.seq);
      this.#server = turn.server;
      const end = this.hasStandby ? batch.findIndex((row) => !isConfirmed(row)) : -1;
      const others = end < 0 ? [] : batch.splice(end);
      const workAhead = async () => void (following = await removeAhead(turn, batch));
      const isLarge = batch.length > SMALL_BATCH_ROWS; // for fewer rows, that is not worth a round trip
      await this.#courier.deliver(turn, batch, address ? 1 : BATCH_ROWS, isLarge ? workAhead : undefined);
      await settle(turn, address, batch, Boolean(following));
      if (others.length > 0) writeAndUndo(turn, address, others[0]);
      return [batch, others];
    });
    const isWaiting = batch.length === 0 && others.length > 0;
    if (isWaiting && confirmed.size >= MAX_CONFIRMED) confirmed.clear(); // other relays have sent those
    for (const name of following ?? others.map((row) => row.name)) confirmed.add(name);
    return isWaiting ? this.#move(address, after) : batch;
  }

  #report(rows: Row[]): void {
    for (const { seq, reason } of rows.filter(({ fate }) => fate === "refused")) {
      this.#warn(`row ${seq} stays in ${this.source.table}, and holds up the rest of its group: ${reason}`);
    }
  }

  #warn(text: string, cause?: unknown): void {
    this.broker.settings.onError(new OncemQError(text, { cause }));
  }
}

function isDone({ fate }: Row): boolean {
  return fate === "done";
}

/** Returns the seq of the row before the first untried one, or 0. */
function triedUpTo(rows: Row[]): bigint {
  const untried = rows.findIndex(({ fate }) => fate === "untried");
  return BigInt(rows[(untried < 0 ? rows.length : untried) - 1]?.seq ?? 0);
}
