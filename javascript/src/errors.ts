// The package's errors, and what an error means for a received message.
import { inspect } from "node:util";

export const UNAUTHORIZED = "amqp:unauthorized-access";
export const NOT_FOUND = "amqp:not-found";
export const FULL = "amqp:resource-limit-exceeded";
export const FORCED = "amqp:connection:forced";
export const HELD_BACK = "oncemq:held-back";
const DELETED = "amqp:resource-deleted";
const DETACHED = "amqp:link:detach-forced";
const INTERNAL = "amqp:internal-error";

/** The conditions that come from the state of the broker or the user's permissions, rather than from a message. */
export const ENVIRONMENTAL = new Set([
  UNAUTHORIZED, NOT_FOUND, DELETED, FULL, FORCED, HELD_BACK, DETACHED, INTERNAL,
  "amqp:resource-locked", "amqp:illegal-state",
]);
const OTHER_PREFIXES = [FORCED, HELD_BACK, DETACHED, "amqp:link:message-size-exceeded", "amqp:transaction:rollback"];

/** The base of this package's errors. */
export class OncemQError extends Error {
  override name = "OncemQError";
  /** The AMQP error condition of the cause, such as "amqp:not-found", or empty. */
  readonly condition: string;

  constructor(message?: string, options?: { cause?: unknown; condition?: string }) {
    super(message, options);
    this.condition = options?.condition ?? "";
  }
}

/** The login or a request was refused. Another node would refuse it too. */
export class Refused extends OncemQError {
  override name = "Refused";
  /** @internal The address of the refused send, as the client wrote it. */
  declare destination?: string;
  /** @internal The address that is full, by the broker's name for it. */
  declare fullAddress?: string;
}

/** No node with a majority behind it answered in time. */
export class Unavailable extends OncemQError {
  override name = "Unavailable";
}

/** The transaction had no effect and never will. The messages that it received are delivered again. */
export class RolledBack extends OncemQError {
  override name = "RolledBack";
}

/** The commit may or may not have taken effect. Commit again, or pass id to Client.resolve in any process. */
export class OutcomeUnknown extends OncemQError {
  override name = "OutcomeUnknown";

  constructor(message: string, readonly id: string, options?: { cause?: unknown }) {
    super(message, options);
  }
}

/** The broker has no record of the transaction any more, so asking again does not help. */
export class OutcomeExpired extends OutcomeUnknown {
  override name = "OutcomeExpired";
}

/**
 * The database may or may not keep a service's transaction: the answer to its commit was lost, or the standby has not
 * confirmed it. Its rows and its messages share one fate. Repeat the work only in a way that recognizes a repeat.
 */
export class CommitUnknown extends OncemQError {
  override name = "CommitUnknown";
}

/** The request was stored and may have been handled, but the wait for its reply has ended. */
export class NoReply extends OncemQError {
  override name = "NoReply";
}

/** A send or receive came after the end of its transaction, and had no effect. */
export class TransactionEnded extends OncemQError {
  override name = "TransactionEnded";
}

/** A handler throws it if the error is not the message's fault. No failure is counted, and consume backs off. */
export class RetryLater extends OncemQError {
  override name = "RetryLater";
}

const LONGEST_DELAY_MS = 366 * 24 * 3600 * 1000;

/**
 * A handler throws it to make its message wait in the broker. No failure is counted, and the worker goes on. Later
 * messages overtake it, except those of its group. Below feature level 9, the worker holds it for that time.
 */
export class RetryAfter extends RetryLater {
  override name = "RetryAfter";
  /** In ms, from 0 to 366 days. With 0, this error acts like RetryLater. */
  readonly delay: number;

  /** Moves the delay into its range. It throws TypeError if the delay is not a number. */
  constructor(delay: number, message?: string, options?: { cause?: unknown }) {
    super(message ?? `retry after ${delay} ms`, options);
    if (typeof delay !== "number" || Number.isNaN(delay)) {
      throw new TypeError(`the delay of RetryAfter is ${inspect(delay)}: want a number of ms`);
    }
    this.delay = Math.max(0, Math.min(delay, LONGEST_DELAY_MS));
  }
}

/** A handler throws it to make its message a dead letter at once. */
export class Reject extends OncemQError {
  override name = "Reject";
}

/** Returns the error for an ERROR frame, whose condition lacks the prefix that other clients see. */
export function brokerError(text: string, code: string, details: Partial<Refused>): Refused | Unavailable {
  const condition = OTHER_PREFIXES.find((each) => each.endsWith(`:${code}`)) ?? `amqp:${code}`;
  if ([FORCED, INTERNAL].includes(condition)) return lost(text);
  return Object.assign(new Refused(text, { condition }), details);
}

/** The cure for a topic that is read without a subscription. */
export const NAME_A_SUBSCRIPTION = "name a subscription, as in topic://TOPIC::NAME";
export const WENT_ON = "the function went on after a failed statement, so its work is rolled back: use a savepoint";

/** Returns the error for a connection that has ended. Another node may do better. */
export function lost(text: string): Unavailable {
  return new Unavailable(text, { condition: FORCED });
}

/** Returns the error for a rollback. Unless the cause has a condition, no message is to blame. */
export function rolledBack(cause: unknown): RolledBack {
  const condition = cause instanceof OncemQError && cause.condition || FORCED;
  const why = describe(cause).replace(/^the transaction (was|is) rolled back: /, "");
  return new RolledBack(`the transaction is rolled back: ${why}`, { cause, condition });
}

/** Returns the error for a commit that was sent, and has no answer. */
export function outcomeUnknown(id: string, cause: unknown): OutcomeUnknown {
  if (cause instanceof OutcomeUnknown) return cause;
  return new OutcomeUnknown(`the outcome of transaction ${id} is unknown: ${describe(cause)}`, id, { cause });
}

/** Returns whether an error comes from the state of the broker, rather than from a message. */
export function isBlameless(error: unknown): boolean {
  if ([RetryLater, Unavailable, OutcomeUnknown, NoReply].some((kind) => error instanceof kind)) return true;
  return error instanceof OncemQError && !(error instanceof Reject) && ENVIRONMENTAL.has(error.condition);
}

/** Returns whether the refusal of a login is for too many connections. */
export function isOverLimit(error: unknown): boolean {
  return error instanceof Refused && error.condition === FULL;
}

/** Returns the text of anything that a program can throw. */
export function describe(error: unknown): string {
  if (error instanceof AggregateError && !error.message) return error.errors.map(describe).join("; ");
  if (error instanceof Error) return String(error.message || error.name);
  return typeof error === "string" ? error : inspect(error);
}

/** Throws if options has a name that is not known. A misspelled duplicateId would otherwise go unnoticed. */
export function checkOptions(options: object, known: readonly string[]): void {
  if (typeof options !== "object") throw new TypeError("the options must be an object");
  for (const name of Object.keys(options)) {
    if (!known.includes(name)) throw new TypeError(`there is no option ${name}: want one of ${known.join(", ")}`);
  }
}

/** A fault of the program that every message would meet. It ends consume, and counts no failure. */
export class BadHandler extends TypeError {}

/** Throws if the result of a function shows that its code has not run. */
export function checkResult<T>(result: T): T {
  if (Object.prototype.toString.call(result).endsWith("Generator]")) {
    throw new BadHandler("the function is a generator, so its code has not run: use a plain or async function");
  }
  return result;
}
