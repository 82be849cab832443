// Taking a relay's rows to the broker.
import { nameOf } from "./decide.js";
import { describe, ENVIRONMENTAL, FORCED, HELD_BACK, NOT_FOUND, OncemQError, RolledBack } from "./errors.js";
import type { Pool } from "./pool.js";
import { BATCH_ROWS, type Fate, label, type Row } from "./relay-rows.js";
import { transferTime, type Turn } from "./relay-turn.js";
import type { Result } from "./session.js";

/** The most addresses of which a relay remembers something. Forgetting only costs attempts. */
export const MAX_REMEMBERED = 10_000;
const COMMIT_MS = 5000;
/** How long a send waits for an address that holds its senders back. All other rows wait with it. */
const HOLD_MS = 100;
/** The refusal of an address with on-duplicate=reject. */
const DUPLICATE = "amqp:precondition-failed";

/** A refusal that other rows for the same address would probably get too, so that they are not tried. */
interface Closure {
  reason: string;
  /** That of the refused message. One of half the size is still tried. It is 0 if the address takes nothing. */
  size: number;
}

/** Sends rows, and remembers which addresses refuse them. */
export class Courier {
  /** By the label of an address. */
  readonly closed = new Map<string, Closure>();

  constructor(readonly broker: Pool) {}

  /**
   * Gives each row a fate. It starts with step rows at once, and doubles that while the broker takes them. After a
   * refusal it goes on with single rows, to find the cause. meanwhile runs during the first send, if there is one.
   */
  async deliver(turn: Turn, batch: Row[], step: number, meanwhile?: () => Promise<void>): Promise<void> {
    for (; ; meanwhile = undefined) {
      const rows = this.#sendable(batch).slice(0, step);
      if (rows.length === 0) return;
      const result = await this.#send(turn, rows, meanwhile);
      if (result === "committed") {
        for (const row of rows) row.fate = "done";
        step = Math.min(2 * step, BATCH_ROWS);
      } else if (result instanceof RolledBack && result.condition !== FORCED) {
        if (rows.length === 1) this.#judge(rows[0], result);
        step = 1;
      } else { // no row is to blame
        throw result;
      }
    }
  }

  /** Blocks the pending rows that have to wait, and returns the others. */
  #sendable(batch: Row[]): Row[] {
    const blockedGroups = new Set<string>();
    for (const row of batch) {
      if (row.fate === "pending") {
        const closure = this.closed.size > 0 && this.closed.get(label(row.address));
        if (row.behind || blockedGroups.has(row.order)) {
          block(row, "follows", "an earlier message of its group is blocked");
        } else if (closure && 2 * row.sections.length > closure.size) {
          block(row, "untried", closure.reason);
        }
      }
      if (row.fate !== "pending" && row.fate !== "done") blockedGroups.add(row.order);
    }
    return batch.filter(({ fate }) => fate === "pending");
  }

  /** It makes one attempt, because only a relay that has its lock may send. */
  async #send(turn: Turn, rows: Row[], meanwhile?: () => Promise<void>): Promise<Result> {
    const { broker } = this;
    const timeout = COMMIT_MS + transferTime(rows.reduce((sum, { sections }) => sum + sections.length, 0));
    const sends = rows.map(({ address, sections }) => ({ address, sections, isFromOutbox: true }));
    const connecting = broker.deadline({ timeout: COMMIT_MS });
    return connecting.during(() => broker.borrow(connecting, async (session) => {
      const connection = await session.connect(connecting);
      await turn.keepFor(timeout + COMMIT_MS); // including the next wait for a connection
      const id = connection.nextId();
      const outcome = broker.deadline({ timeout }).during((deadline) =>
        session.outcome(connection, id, connection.commit(id, sends, [], HOLD_MS), deadline));
      await Promise.all([outcome, meanwhile?.().finally(() => outcome)]); // even after an error, the lock outlasts it
      return outcome;
    }));
  }

  #judge(row: Row, { condition, cause }: RolledBack): void {
    const reason = describe(cause).replace(/^the transaction (was|is) rolled back: /, "");
    if (condition === DUPLICATE) {
      row.fate = "done";
    } else if (condition === NOT_FOUND && /^temp-(queue|topic):/.test(nameOf(row.address))) {
      row.fate = "done";
      this.broker.settings.onError(new OncemQError(`row ${row.seq} is dropped from the outbox: ${reason}`, { cause }));
    } else {
      block(row, "refused", reason);
      if (this.closed.size >= MAX_REMEMBERED) this.closed.clear();
      const size = condition === HELD_BACK ? 0 : row.sections.length;
      if (ENVIRONMENTAL.has(condition)) this.closed.set(label(row.address), { reason, size });
    }
  }
}

function block(row: Row, fate: Fate, reason: string): void {
  row.fate = fate;
  row.reason = reason;
}
