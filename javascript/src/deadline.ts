// Time-outs and AbortSignals, as one thing to wait for.
import { lost } from "./errors.js";

/** What limits a call's wait. */
export interface WaitOptions {
  /** In ms; by default that of the client. */
  timeout?: number;
  /** Ends the wait. It never undoes a commit, and the error says what is known of that. */
  signal?: AbortSignal;
}

/** The longest time of a timer, in ms. Anything longer means for ever. */
export const LONGEST = 2 ** 31 - 1;

// Each signal gets one listener, because Node.js warns of more than ten.
const waitsBySignal = new WeakMap<AbortSignal, { waits: Set<() => void>; listener: () => void }>();

/** Passes after a time, when one of its parents does, or when it is told to. Its owner must call release. */
export class Deadline {
  passed = false;
  /** What a wait throws once it has passed. */
  reason: unknown;
  readonly #at: number;
  readonly #listeners = new Set<() => void>();
  readonly #undo: (() => void)[] = [];

  constructor(ms = Infinity, ...parents: (AbortSignal | Deadline | undefined)[]) {
    checkMillis("timeout", ms);
    this.#at = performance.now() + ms;
    for (const parent of parents) {
      if (parent instanceof Deadline) this.#at = Math.min(this.#at, parent.#at);
      if (!parent || this.passed) continue;
      const follow = () => this.pass(parent.reason);
      this.#undo.push(parent instanceof Deadline ? parent.onPassed(follow) : onAbort(parent, follow));
    }
    this.passIn(ms);
  }

  /** Returns the ms until its original time. */
  left(): number {
    return Math.max(0, this.#at - performance.now());
  }

  pass(reason: unknown): void {
    if (this.passed) return;
    this.passed = true;
    this.reason = reason;
    for (const listener of this.#listeners) listener();
    this.release();
  }

  passIn(ms: number): void {
    if (ms > LONGEST || this.passed) return;
    const timer = setTimeout(() => this.pass(lost(`no answer within ${Math.round(ms)} ms`)), ms);
    this.#undo.push(() => clearTimeout(timer));
  }

  /** Calls listener when it passes, or at once if it has. Returns a function that cancels that. */
  onPassed(listener: () => void): () => void {
    if (this.passed) listener();
    else this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /** Waits for a promise, or throws the reason. */
  race<T>(promise: Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      const cancel = this.onPassed(() => reject(this.reason));
      void promise.then(resolve, reject).then(cancel);
    });
  }

  /** Waits for that many ms, or until this deadline or the other passes. */
  sleep(ms: number, other?: Deadline): Promise<void> {
    return new Promise((resolve) => new Deadline(ms, this, other).onPassed(resolve));
  }

  /** Runs work, and then releases the deadline. */
  async during<T>(work: (deadline: Deadline) => Promise<T>): Promise<T> {
    try {
      return await work(this);
    } finally {
      this.release();
    }
  }

  /** Stops its timers, and detaches it from its parents. */
  release(): void {
    for (const undo of this.#undo.splice(0)) undo();
  }
}

/** Does for a signal what onPassed does for a deadline. */
function onAbort(signal: AbortSignal, end: () => void): () => void {
  if (signal.aborted) {
    end();
    return () => {};
  }
  const known = waitsBySignal.get(signal);
  const waits = known?.waits ?? new Set();
  const listener = known?.listener ?? (() => waits.forEach((each) => each()));
  waitsBySignal.set(signal, { waits, listener });
  if (waits.size === 0) signal.addEventListener("abort", listener);
  waits.add(end);
  return () => {
    waits.delete(end);
    // Node.js keeps a signal of AbortSignal.any or AbortSignal.timeout for as long as it has a listener.
    if (waits.size === 0) signal.removeEventListener("abort", listener);
  };
}

export function checkMillis(name: string, ms: number): void {
  if (typeof ms !== "number" || !(ms >= 0)) throw new RangeError(`${name} must be a number of ms, from 0`);
}

/** Returns a pause in ms that doubles with each failure. It varies, so that clients do not come back together. */
export function backOff(failures: number, longest: number): number {
  return Math.min(50 * 2 ** failures, longest) * (1 - Math.random() / 4);
}
