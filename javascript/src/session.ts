// A connection across failovers, and the outcomes of its commits.
import { Connection, Misconfigured } from "./connection.js";
import { backOff, Deadline } from "./deadline.js";
import {
  describe, FULL, lost, OutcomeExpired, outcomeUnknown, type OutcomeUnknown, Refused, rolledBack,
  type RolledBack, Unavailable,
} from "./errors.js";
import { randomName } from "./login.js";
import type { Pool } from "./pool.js";

/** The broker takes 16 tokens back at once. */
const KEPT_TOKENS = 8;
const MAX_LOGIN_MS = 30_000;

export type Result = "committed" | RolledBack | OutcomeUnknown;

/**
 * It serves one call at a time. Each of its connections ends the previous one in the broker, so the messages of that
 * one are back in their places before the new one gets any.
 */
export class Session {
  #connection?: Connection;
  readonly #name = randomName();
  #attempts = 0;
  /** The connections whose tokens it has not given back, oldest first. */
  #used: Connection[] = [];

  constructor(readonly pool: Pool) {}

  /** Returns an open connection. It throws Refused, or the deadline's reason. */
  async connect(deadline: Deadline): Promise<Connection> {
    const { pool } = this;
    const { nodes, silence, onError } = pool.settings;
    if (deadline.passed) throw deadline.reason;
    // A token keeps only its newest outcomes, so one with an outcome in doubt is not used again.
    if (this.#connection?.ended.passed === false && this.#connection.doubts === 0) return this.#connection;
    void this.#connection?.close(silence);
    this.#connection = undefined;
    for (let round = 1; ; round++) {
      const errors: unknown[] = [];
      for (const index of nodes.map((_, i) => (pool.preferred + i) % nodes.length)) {
        try {
          return await this.#dial(index, Math.max(silence, Math.min(silence * round, MAX_LOGIN_MS)), deadline);
        } catch (error) {
          if (deadline.passed) throw pool.explain(deadline.reason);
          const ofNode = error instanceof Misconfigured || error instanceof Refused && error.condition === FULL;
          if (!ofNode && !(error instanceof Unavailable)) throw error;
          errors.push(error);
          pool.outage = errors.map(describe).join("; ");
        }
      }
      if (!pool.hasConnected && errors.every((error) => error instanceof Misconfigured)) throw errors[0];
      if (round % 30 === 2) onError(lost(`no node answers: ${errors.map(describe).join("; ")}`));
      await deadline.sleep(backOff(round, 1000));
      if (deadline.passed) throw pool.explain(deadline.reason);
    }
  }

  async #dial(index: number, loginMs: number, deadline: Deadline): Promise<Connection> {
    const { pool } = this;
    const { nodes, onError } = pool.settings;
    const login = await pool.login.headers(deadline);
    const connection = new Connection(nodes[index], pool.settings, {
      ...login,
      ...giveBack(this.#used.slice(0, -KEPT_TOKENS)),
      "oncemq-client": `${this.#name}/${++this.#attempts}`,
      "oncemq-reconnects": String(nodes.length > 1),
      "oncemq-token": "true",
    }, loginMs);
    try {
      await deadline.race(connection.ready);
    } catch (error) {
      connection.abandon(lost("the login was given up"));
      throw error;
    }
    this.#connection = connection;
    this.#used = [...this.#used.slice(-KEPT_TOKENS), connection];
    pool.preferred = index;
    pool.hasConnected = true;
    pool.outage = "";
    void pool.login.keepRenewed(connection, login.passcode);
    connection.ended.onPassed(() => {
      const { reason } = connection.ended;
      if (this.#connection !== connection || !(reason instanceof Unavailable)) return;
      if (pool.preferred === index) pool.preferred = (index + 1) % nodes.length;
      onError(reason);
    });
    return connection;
  }

  /** Calls work until its connection has not been lost. */
  async run<T>(deadline: Deadline, work: (connection: Connection) => Promise<T>): Promise<T> {
    for (let failures = 0; ; failures++) {
      const connection = await this.connect(deadline);
      try {
        return await deadline.race(work(connection));
      } catch (error) {
        if (deadline.passed || !(error instanceof Unavailable)) throw error;
      }
      if (failures > 0) await deadline.sleep(backOff(failures, 1000));
    }
  }

  /** Waits for the answer to a commit. Without one, it asks for the outcome. It never throws. */
  async outcome(connection: Connection, id: string, answer: Promise<unknown>, deadline: Deadline): Promise<Result> {
    let result: Result = "committed";
    connection.doubts++;
    try {
      await deadline.race(answer);
    } catch (cause) {
      try {
        // Any other refusal proves nothing: it may have overtaken the answer.
        if (connection.refusedCommit === id || !await this.isCommitted(id, deadline)) result = rolledBack(cause);
      } catch (error) {
        return outcomeUnknown(id, error);
      }
    }
    connection.doubts--;
    return result;
  }

  /** Asks for an outcome, which is final. It throws if there is none. */
  async isCommitted(id: string, deadline: Deadline): Promise<boolean> {
    const answer = await this.run(deadline, (connection) => connection.request((receipt) =>
      connection.stomp.publish({ destination: "$oncemq.outcome", headers: { "oncemq-tx": id, receipt } })));
    const outcome = answer["oncemq-outcome"];
    if (outcome === "committed" || outcome === "rolled-back") return outcome === "committed";
    if (outcome === "expired") throw new OutcomeExpired(`the broker has no record of transaction ${id} any more`, id);
    throw outcomeUnknown(id, `it is ${outcome}`);
  }

  /** Disconnects, and gives back the tokens whose outcomes are all known. */
  async close(): Promise<void> {
    const { silence } = this.pool.settings;
    if (this.#connection?.ended.passed !== false && this.#used.some(({ doubts }) => doubts === 0)) {
      // If this fails, the tokens expire by themselves.
      await new Deadline(silence).during((limit) => this.#dial(this.pool.preferred, silence, limit)).catch(() => {});
    }
    const connection = this.#connection;
    this.#connection = undefined;
    await connection?.close(silence, giveBack(this.#used.splice(0)));
  }
}

function giveBack(connections: Connection[]): Record<string, string> {
  return { "oncemq-close-tokens": connections.filter(({ doubts }) => doubts === 0).map(({ token }) => token).join() };
}
