// What the calls of one client share.
import { Deadline, type WaitOptions } from "./deadline.js";
import { checkOptions, lost, outcomeUnknown, Refused, Unavailable } from "./errors.js";
import { Login } from "./login.js";
import { RefusedReplies } from "./refused-replies.js";
import { Session } from "./session.js";
import type { Settings } from "./settings.js";

const MAX_BORROWED = 32;
const IDLE_MS = 60_000;
const TICK_MS = 1000;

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
  /** Those that have a place come last, in the order in which they were put back. */
  readonly #idle: { session: Session; since: number }[] = [];
  /** The calls that wait to borrow. */
  readonly #waiting = new Set<() => void>();
  /** The sessions that wait for a place within the user's connection limit. */
  readonly #queue: { session: Session; turn: Deadline }[] = [];
  /** It also keeps the process alive while no connection does. */
  readonly #ticker = setInterval(() => this.#tick(), TICK_MS);
  #borrowed = 0;
  /** When a login was last refused for that limit. */
  #refusedAt = -Infinity;
  /** It is false after a login that no call has asked for was refused. Repeats could lock the user out. */
  #mayRestore = false;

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

  /** Connects one session. It throws Refused, or Unavailable after the client's time-out. */
  async connect(signal?: AbortSignal): Promise<void> {
    await this.deadline({ signal }).during((deadline) => this.borrow(deadline, (session) => session.connect(deadline)));
  }

  /** Connects one session, and returns the number of its cluster. It throws as connect does. */
  cluster(until: Deadline): Promise<number> {
    return this.deadline({}, until).during((deadline) =>
      this.borrow(deadline, async (session) => (await session.connect(deadline)).cluster));
  }

  isConnected(): boolean {
    return [...this.#all].some((session) => session.isConnected);
  }

  /** Notes that the node with that index has accepted a login. */
  noteLogin(index: number): void {
    this.preferred = index;
    this.hasConnected = true;
    this.outage = "";
    this.#mayRestore = true;
    this.#probe();
  }

  /** Returns a session, which the caller must put back without subscriptions. */
  take(): Session {
    const session = this.#idle.pop()?.session ?? new Session(this);
    this.#all.add(session);
    return session;
  }

  /** Takes a session for an unlimited time. */
  keep(): Session {
    const session = this.take();
    session.isKept = true;
    return session;
  }

  putBack(session: Session): void {
    const entry = { session, since: performance.now() };
    session.isKept = false;
    if (session.hasPlace) this.#idle.push(entry);
    else this.#idle.unshift(entry);
    this.#passOn();
  }

  /**
   * At the user's connection limit, it waits until the session has an idle one's connection, until it may try a login,
   * or until the deadline.
   */
  async awaitTurn(session: Session, deadline: Deadline, wasRefused: boolean): Promise<void> {
    if (wasRefused) this.#refusedAt = performance.now();
    if (this.#queue.length === 0 && performance.now() - this.#refusedAt > TICK_MS) return;
    const entry = { session, turn: new Deadline(Infinity, deadline) };
    if (wasRefused) this.#queue.unshift(entry); // it was at the front, or came before those that have not tried
    else this.#queue.push(entry);
    entry.turn.onPassed(() => this.#queue.splice(this.#queue.indexOf(entry), 1));
    this.#passOn();
    await entry.turn.sleep(Infinity);
  }

  /** Gives an idle connection to the first session that waits for one. */
  #passOn(): void {
    const spare = this.#idle.at(-1);
    if (!spare?.session.hasPlace) return;
    const next = this.#queue.find(({ session }) => !session.isKept || this.#mayKeepAnother());
    if (!next) return;
    next.session.tradeWith(spare.session);
    this.#idle.pop();
    this.#idle.unshift(spare);
    next.turn.pass("it has a connection");
    if (this.#queue.length === 0) this.outage = "";
  }

  /** A further worker must not take the last connection that the short calls have. */
  #mayKeepAnother(): boolean {
    const placed = [...this.#all].filter(({ hasPlace }) => hasPlace);
    return placed.length === 1 || placed.filter(({ isKept }) => !isKept).length > 1;
  }

  /** Lets one session find out whether the limit has a free place. */
  #probe(): void {
    this.#queue[0]?.turn.pass("it may try a login");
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

  /** Asks for a final outcome, on the caller's own session if it has one. It throws Refused or OutcomeUnknown. */
  async isCommitted(id: string, deadline: Deadline, own?: Session): Promise<boolean> {
    const ask = (session: Session) => session.isCommitted(id, deadline);
    try {
      return await (own ? ask(own) : this.borrow(deadline, ask));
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

  #tick(): void {
    this.#probe();
    this.#sweep();
    // A running call connects by itself.
    if (this.#mayRestore && this.#idle.length === this.#all.size && !this.isConnected()) void this.#restore();
  }

  /** Closes unused connections but one. Near the limit it does so soon, because other processes may need them. */
  #sweep(): void {
    const now = performance.now();
    const idleMs = now - this.#refusedAt < IDLE_MS ? TICK_MS : IDLE_MS;
    for (const entry of this.#idle.slice(0, -1)) {
      if (now - entry.since <= idleMs) continue;
      this.#idle.splice(this.#idle.indexOf(entry), 1);
      this.#all.delete(entry.session);
      void entry.session.close();
    }
  }

  /** Connects an idle client again. A program that waits for Client.connected would otherwise wait for ever. */
  async #restore(): Promise<void> {
    this.#mayRestore = false;
    try {
      await this.borrow(this.closed, (session) => session.connect(this.closed));
    } catch (error) {
      if (error instanceof Refused) this.settings.onError(error);
    }
  }

  async close(): Promise<void> {
    clearInterval(this.#ticker);
    this.closed.pass(lost("the client is closed"));
    await Promise.all([...this.#all].map((session) => session.close()));
  }
}
