// A connection across failovers, and the outcomes of its commits.
import { Connection, Misconfigured } from "./connection.js";
import { backOff, Deadline } from "./deadline.js";
import {
  describe, isOverLimit, lost, OutcomeExpired, outcomeUnknown, type OutcomeUnknown, rolledBack,
  type RolledBack, Unavailable,
} from "./errors.js";
import { type Login, randomName } from "./login.js";
import type { Settings } from "./settings.js";

/** The broker takes 16 tokens back at once. */
const KEPT_TOKENS = 8;
const MAX_LOGIN_MS = 30_000;

export type Result = "committed" | RolledBack | OutcomeUnknown;

/** What a session needs of its pool, which describes the members. */
interface Shared {
  readonly settings: Settings;
  readonly login: Login;
  preferred: number;
  outage: string;
  readonly hasConnected: boolean;
  explain(reason: unknown): unknown;
  noteLogin(index: number): void;
  awaitTurn(session: Session, deadline: Deadline, wasRefused: boolean): Promise<void>;
}

/**
 * A series of connections under one name. Each ends the previous one in the broker, so the messages of that one are
 * back in their places before the new one gets any.
 */
interface Line {
  readonly name: string;
  attempts: number;
  connection?: Connection;
  /** The connections whose tokens it has not given back, oldest first. */
  used: Connection[];
}

/** It serves one call at a time. */
export class Session {
  /** Whether that call has no foreseeable end, as that of a worker. */
  isKept = false;
  #line: Line = { name: randomName(), attempts: 0, used: [] };

  constructor(readonly pool: Shared) {}

  get isConnected(): boolean {
    return this.#line.connection?.ended.passed === false;
  }

  /** Whether its latest login has succeeded. The user's connection limit then has a place for its next one. */
  get hasPlace(): boolean {
    return this.#line.connection !== undefined;
  }

  /** Exchanges connections with an idle session. */
  tradeWith(other: Session): void {
    [this.#line, other.#line] = [other.#line, this.#line];
  }

  /** Returns an open connection. It throws Refused, or the deadline's reason. */
  async connect(deadline: Deadline): Promise<Connection> {
    const { pool } = this;
    const { nodes, silence } = pool.settings;
    if (deadline.passed) throw deadline.reason;
    if (!this.hasPlace) await pool.awaitTurn(this, deadline, false);
    for (let round = 1; !deadline.passed; round++) {
      const { connection } = this.#line;
      // A token keeps only its newest outcomes, so one with an outcome in doubt is not used again.
      if (connection?.ended.passed === false && connection.doubts === 0) return connection;
      void connection?.close(silence);
      this.#line.connection = undefined;
      const errors: unknown[] = [];
      for (const index of nodes.map((_, i) => (pool.preferred + i) % nodes.length)) {
        try {
          return await this.#dial(index, Math.max(silence, Math.min(silence * round, MAX_LOGIN_MS)), deadline);
        } catch (error) {
          if (deadline.passed) throw pool.explain(deadline.reason);
          if (!(error instanceof Misconfigured || error instanceof Unavailable || isOverLimit(error))) throw error;
          errors.push(error);
          pool.outage = errors.map(describe).join("; ");
        }
      }
      if (!pool.hasConnected && errors.every((error) => error instanceof Misconfigured)) throw errors[0];
      await this.#pause(round, errors, deadline);
    }
    throw pool.explain(deadline.reason);
  }

  /** Waits after a round in which no node has accepted the login. */
  #pause(round: number, errors: unknown[], deadline: Deadline): Promise<void> {
    const { pool } = this;
    const overLimit = errors.some(isOverLimit);
    const takesTurns = overLimit && pool.hasConnected && !this.isKept;
    if (round % 30 === 2 && !takesTurns) pool.settings.onError(lost(`no node answers: ${pool.outage}`));
    return overLimit ? pool.awaitTurn(this, deadline, true) : deadline.sleep(backOff(round, 1000));
  }

  async #dial(index: number, loginMs: number, deadline: Deadline): Promise<Connection> {
    const { pool } = this;
    const { nodes, onError } = pool.settings;
    const line = this.#line;
    const login = await pool.login.headers(deadline);
    const connection = new Connection(nodes[index], pool.settings, {
      ...login,
      ...giveBack(line.used.slice(0, -KEPT_TOKENS)),
      "oncemq-client": `${line.name}/${++line.attempts}`,
      "oncemq-reconnects": String(nodes.length > 1),
      "oncemq-token": "true",
    }, loginMs);
    try {
      await deadline.race(connection.ready);
    } catch (error) {
      connection.abandon(lost("the login was given up"));
      throw error;
    }
    line.connection = connection;
    line.used = [...line.used.slice(-KEPT_TOKENS), connection];
    pool.noteLogin(index);
    void pool.login.keepRenewed(connection, login.passcode);
    connection.ended.onPassed(() => {
      const { reason } = connection.ended;
      if (line.connection !== connection || !(reason instanceof Unavailable)) return;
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
    if (!this.isConnected && this.#line.used.some(({ doubts }) => doubts === 0)) {
      // If this fails, the tokens expire by themselves.
      await new Deadline(silence).during((limit) => this.#dial(this.pool.preferred, silence, limit)).catch(() => {});
    }
    const connection = this.#line.connection;
    this.#line.connection = undefined;
    await connection?.close(silence, giveBack(this.#line.used.splice(0)));
  }
}

function giveBack(connections: Connection[]): Record<string, string> {
  return { "oncemq-close-tokens": connections.filter(({ doubts }) => doubts === 0).map(({ token }) => token).join() };
}
