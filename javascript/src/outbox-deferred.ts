// The sends of a batch. They are stored together at its end, so that all batches lock their groups in one order.
import { TransactionEnded } from "./errors.js";
import type { NewRow, Writer } from "./outbox-writer.js";
import { firstColumn, type Query, type Share } from "./sql-query.js";

/** The number of the latest call that a rollback to a savepoint has not undone, from 1. */
const LATEST = "SELECT COALESCE(current_setting('oncemq.send', true), '') AS latest";
const MARK = `SELECT latest, set_config('oncemq.send', $1::text, true) FROM (${LATEST} OFFSET 0) AS earlier`;

interface Call {
  rows: NewRow[];
  /** Whether it counts. That is open for a call that may be under a savepoint. */
  isKept: boolean;
  /** The call that was the latest before such a one. */
  earlier?: Call;
}

export class DeferredWriter {
  readonly #calls: Call[] = [];
  #isClosed = false;

  constructor(readonly writer: Writer) {}

  /** Keeps the rows. It needs a statement only if the transaction may have a savepoint, or may have ended. */
  async write({ query }: Share, rows: NewRow[]): Promise<void> {
    if (this.#isClosed) throw new TransactionEnded("the batch has ended: its handler must await all its work");
    const call: Call = { rows, isKept: Boolean(this.writer.owner?.direct()) };
    const number = this.#calls.push(call);
    if (!call.isKept) call.earlier = this.#callIn(await query(MARK, [String(number)]));
  }

  /** Stores the rows of the calls that count, in their order. */
  async flush(query: Query): Promise<void> {
    this.#isClosed = true;
    if (this.#calls.some(({ isKept }) => !isKept)) {
      for (let call = this.#callIn(await query(LATEST)); call; call = call.earlier) call.isKept = true;
    }
    const rows = this.#calls.flatMap((call) => call.isKept ? call.rows : []);
    if (rows.length > 0) await this.writer.write({ query }, rows);
  }

  #callIn(result: object[]): Call | undefined {
    return this.#calls[Number(firstColumn(result)[0]) - 1];
  }
}
