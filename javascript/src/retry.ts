// When a message is tried again after an error that counts no failure, and where it waits.
import { backOff } from "./deadline.js";
import { describe, RetryAfter } from "./errors.js";
import { type Message, ORIGIN } from "./message.js";

export const LONGEST_PAUSE_MS = 5000;
const REMEMBERED = 1000;
/** The annotations of a message that has gone back with an error: at once, and with a delay. */
const REASONS = ["x-opt-oncemq-retry-reason", "x-opt-oncemq-last-error"];
/** After so many such errors in a row, the workers conclude that every message fails. */
const FEW_ERRORS = 20;
/** The pause after each further one. If it grew, a batch of failing messages would hold up the others for minutes. */
const BRAKE_MS = 100;

type Headers = Record<string, string>;

/** Returns whether a message can wait in the broker without changing an order that so many handlers keep. */
export function mayWait(headers: Headers, handlers: number): boolean {
  const isSerial = Number(headers["oncemq-serial"]) > 0;
  return "oncemq-may-wait" in headers || isSerial || "oncemq-unordered" in headers && handlers > 1;
}

/** Returns the ms that an error asks for, or 0. */
function namedDelay(error: unknown): number {
  return error instanceof RetryAfter ? error.delay : 0;
}

/**
 * Returns the ms for which the broker is to keep a message after such an error. That is 0 if the broker cannot wait, or
 * if a pause that nobody has asked for would change the order.
 */
export function brokerDelay(headers: Headers, handlers: number, error: Error): number {
  if (!("oncemq-serial" in headers)) return 0; // every node that can wait sends it
  const attempt = Number(headers["oncemq-attempt"]) || Number(headers["oncemq-serial"]) || 1;
  return namedDelay(error) || (mayWait(headers, handlers) ? backOff(attempt - 1, LONGEST_PAUSE_MS) : 0);
}

/**
 * What the workers of one call of consume know of such errors. It lists the messages that went back without a delay:
 * those that must keep their place, and those of a refused commit. One that waits in the broker is not listed, so that
 * an operator can retry it early.
 */
export class Retries {
  /** By the position of a message. */
  readonly #pending = new Map<string, { attempts: number; due: number; reason: string }>();
  /** How many there were in a row. */
  #errors = 0;

  constructor(readonly handlers: number) {}

  /** Returns the ms until a message is due, and its error. The caller must make it wait for them. */
  remaining(headers: Headers): { ms: number; reason: string } {
    const key = headers["oncemq-position"];
    const { due = 0, reason = "" } = this.#pending.get(key) ?? {};
    if (mayWait(headers, this.handlers)) this.#pending.delete(key);
    return { ms: due - performance.now(), reason };
  }

  /** Returns whether a message has failed before, with or without being counted. */
  hasFailed(headers: Headers, { deliveryCount, redelivered, [ORIGIN]: origin }: Message): boolean {
    if (deliveryCount > 0 || !redelivered) return deliveryCount > 0;
    return REASONS.some((name) => name in Object(origin?.annotations)) || this.#pending.has(headers["oncemq-position"]);
  }

  /** Notes an attempt that has ended in any other way. */
  noteProgress(headers: Headers): void {
    this.#pending.delete(headers["oncemq-position"]);
    this.#errors = 0;
  }

  /** Notes such an error. Returns the ms for which the worker must take no message, because all fail. */
  plan(headers: Headers, error: Error, waitsInBroker: boolean): number {
    const key = headers["oncemq-position"];
    const named = namedDelay(error);
    const { attempts = 0 } = this.#pending.get(key) ?? {};
    const delay = named || brokerDelay(headers, this.handlers, error) || backOff(attempts, LONGEST_PAUSE_MS);
    const retry = { attempts: attempts + 1, due: performance.now() + delay, reason: describe(error) };
    this.#pending.delete(key);
    if (!waitsInBroker) this.#pending.set(key, retry);
    const [oldest] = this.#pending.keys();
    if (this.#pending.size > REMEMBERED) this.#pending.delete(oldest);
    if (named > 0) return 0;
    this.#errors++;
    return this.#errors > FEW_ERRORS ? BRAKE_MS : 0;
  }
}
