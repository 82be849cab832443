// Moving messages from an outbox to the broker. The relays of our other languages have the same rules.
import { backOff } from "./deadline.js";
import { describe, OncemQError } from "./errors.js";
import type { Pool } from "./pool.js";
import { Floor } from "./relay-floor.js";
import { BATCH_ROWS, nextBlocked, readBatch, type Row, settle, writeAndUndo } from "./relay-rows.js";
import { Courier, MAX_REMEMBERED } from "./relay-send.js";
import { type Source, takeTurn } from "./relay-turn.js";

/** How many times as long as an unsuccessful retry took the relay then keeps to other rows. */
const REST = 4;
const LONGEST_PAUSE_MS = 2000;
const LONGEST_ROUND_PAUSE_MS = 1000;

/**
 * One call of Outbox.relay.
 *
 * It marks a row that cannot go, which takes that row out of the range of the index from which it reads new ones. It
 * retries the marked rows in rounds, with one batch for each address. The earlier rows of a marked row's group are
 * always marked too. A row that is sent but not deleted is sent again, and the broker skips it by its duplicate ID.
 */
export class Relay {
  readonly #courier: Courier;
  #floor = new Floor();
  /** When the round goes on, or the next begins. */
  #retryAt = 0;
  /** The address that was retried last in this round. */
  #retried = "";
  /** The addresses that take their blocked rows again. */
  readonly #flowing: string[] = [];
  /** By address, the seq after which rows are tried if the first ones are still refused. */
  readonly #resume = new Map<string, bigint>();

  constructor(readonly broker: Pool, readonly source: Source, readonly poll: number) {
    this.#courier = new Courier(broker);
  }

  async run(): Promise<void> {
    const { stopping, table } = this.source;
    let failures = 0;
    while (!stopping.passed) {
      try {
        const isBusy = await this.#pass();
        failures = 0;
        if (!isBusy) await stopping.sleep(Math.max(0, Math.min(this.poll, this.#retryAt - performance.now())));
      } catch (cause) {
        this.#floor = new Floor();
        if (!stopping.passed) this.#warn(`the relay of ${table} will try again: ${describe(cause)}`, cause);
        await stopping.sleep(backOff(++failures, LONGEST_PAUSE_MS));
      }
    }
  }

  /** Moves one batch of new rows, and then blocked rows if they are due. Returns whether more may be ready. */
  async #pass(): Promise<boolean> {
    const rows = await this.#move("");
    this.#report(rows);
    if (performance.now() >= this.#retryAt) await this.#continueRound();
    const address = this.#flowing.shift();
    if (address) await this.#retry(address);
    return rows.length > 0 || this.#flowing.length > 0;
  }

  async #continueRound(): Promise<void> {
    const address = await takeTurn(this.source, (turn) => nextBlocked(turn, this.#retried));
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
   * PostgreSQL can show rows that its synchronous standby lacks. So a first transaction only confirms a batch. Its
   * commit frees the lock, so the second reads again, and sends the rows whose seq is confirmed.
   */
  async #move(address: string, after = 0n, confirmed?: Set<string>): Promise<Row[]> {
    this.#courier.closed.delete(address);
    const { batch, isMoved } = await takeTurn(this.source, async (turn) => {
      if (!address) await this.#floor.review(turn);
      const found = await readBatch(turn, address, address ? after : this.#floor.seq);
      const batch = found.filter(({ seq }) => confirmed?.has(seq) ?? true);
      if (turn.hasStandby && batch.length > 0 && !confirmed) {
        await writeAndUndo(turn, batch);
        return { batch, isMoved: false };
      }
      await this.#courier.deliver(turn, batch, address ? 1 : BATCH_ROWS);
      await settle(turn, address, batch);
      return { batch, isMoved: true };
    });
    return isMoved ? batch : this.#move(address, after, new Set(batch.map(({ seq }) => seq)));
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
