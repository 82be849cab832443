// What the calls of one client share.
import { Deadline, type WaitOptions } from "./deadline.js";
import { checkOptions, lost, outcomeUnknown, Refused, Unavailable } from "./errors.js";
import { Login } from "./login.js";
import { RefusedReplies } from "./refused-replies.js";
import { Session } from "./session.js";
import type { Settings } from "./settings.js";

const MAX_BORROWED = 32;
const IDLE_MS = 60_000;

/** A client's sessions. */
export class Pool {
  readonly login: Login;
  readonly refusedReplies = new RefusedReplies();
  /** Passes when the client closes. It is a parent of every wait. */
  readonly closed = new Deadline();
  /** The index of the node to try first. */
  preferred = 0;
  hasConnected = false;
  /** Why the latest logins have failed, or empty. */
  outage = "";
  readonly #all = new Set<Session>();
  readonly #idle: { session: Session; since: number }[] = [];
  readonly #waiting = new Set<() => void>();
  readonly #sweeper = setInterval(() => this.#sweep(), IDLE_MS).unref();
  #borrowed = 0;

  constructor(readonly settings: Settings) {
    this.login = new Login(settings);
  }

  /** Returns the deadline of a call. */
  deadline(options: WaitOptions, parent?: Deadline): Deadline {
    checkOptions(options, ["timeout", "signal"]);
    return new Deadline(options.timeout ?? this.settings.timeout, options.signal, parent, this.closed);
  }

  /** Adds to a time-out why no node answers. */
  explain(reason: unknown): unknown {
    return reason instanceof Unavailable && this.outage ? lost(`${reason.message}: ${this.outage}`) : reason;
  }

  /** Returns a session, which the caller must put back without subscriptions. */
  take(): Session {
    const session = this.#idle.pop()?.session ?? new Session(this);
    this.#all.add(session);
    return session;
  }

  putBack(session: Session): void {
    this.#idle.push({ session, since: performance.now() });
  }

  /** Lends a session for a short call. Such calls take turns, so that a burst opens only so many connections. */
  async borrow<T>(deadline: Deadline, work: (session: Session) => Promise<T>): Promise<T> {
    if (this.#borrowed < MAX_BORROWED) this.#borrowed++;
    else await this.#turn(deadline);
    const session = this.take();
    try {
      return await work(session);
    } finally {
      this.putBack(session);
      const [next] = this.#waiting;
      if (next) next();
      else this.#borrowed--;
    }
  }

  /** Asks for an outcome, which is final. It throws Refused or OutcomeUnknown. */
  async isCommitted(id: string, deadline: Deadline): Promise<boolean> {
    try {
      return await this.borrow(deadline, (session) => session.isCommitted(id, deadline));
    } catch (error) {
      throw error instanceof Refused ? error : outcomeUnknown(id, error);
    }
  }

  #turn(deadline: Deadline): Promise<void> {
    return new Promise((resolve, reject) => {
      const start = () => {
        this.#waiting.delete(start);
        cancel();
        resolve();
      };
      this.#waiting.add(start);
      const cancel = deadline.onPassed(() => {
        this.#waiting.delete(start);
        reject(deadline.reason);
      });
    });
  }

  #sweep(): void {
    while (this.#idle.length > 1 && performance.now() - this.#idle[0].since > IDLE_MS) {
      const [{ session }] = this.#idle.splice(0, 1);
      this.#all.delete(session);
      void session.close();
    }
  }

  async close(): Promise<void> {
    clearInterval(this.#sweeper);
    this.closed.pass(lost("the client is closed"));
    await Promise.all([...this.#all].map((session) => session.close()));
  }
}
