// Bodies that are JSON. These are functions, because a copy such as { ...message } would lack a method.
import { randomUUID } from "node:crypto";
import { describe, Reject } from "./errors.js";
import { Message, type MessageFields } from "./message.js";
import { isBytes } from "./values.js";

/** Begins a string that stands for a long number, which JSON.parse and JSON.stringify round before Node.js 21. */
const DIGITS = randomUUID();
const MARKED_DIGITS = new RegExp(`"${DIGITS}([^"]+)"`, "g");
const INTEGER = /^-?\d+$/;
const STRING_OR_NUMBER = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g;
/** A number holds any 15 digits, unless their exponent is extreme. */
const MAY_LOSE_DIGITS = /[\d.]{16}|\de[+-]?\d{3}(?![\w"-])/i;
const UTF8 = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

/** A fraction that a number would round. Arithmetic uses that number, but its text and pg get all its digits. */
class LongFraction extends Number {
  constructor(readonly digits: string) {
    super(digits);
  }

  override toString(): string {
    return this.digits;
  }

  toPostgres(): string {
    return this.digits;
  }
}

/**
 * Returns a message with the value as JSON text, the content type application/json, and the fields. A bigint and a
 * long fraction of readJson keep their digits. It throws TypeError for undefined, and for a number that is not finite.
 */
export function jsonMessage(value: unknown, fields: MessageFields = {}): Message<string> {
  const text: string | undefined = JSON.stringify(value, (_, each: unknown) => {
    if (typeof each === "number" && !Number.isFinite(each)) throw new TypeError(`JSON cannot hold the number ${each}`);
    return typeof each === "bigint" || each instanceof LongFraction ? DIGITS + String(each) : each;
  });
  if (text === undefined) throw new TypeError(`JSON cannot hold a value of type ${typeof value}`);
  return new Message(text.replace(MARKED_DIGITS, "$1"), { contentType: "application/json", ...fields });
}

/**
 * Parses a body of text or UTF-8 bytes, whatever its content type. It may begin with a byte order mark. An integer that
 * is too large for a number becomes a bigint, and a fraction that a number would round becomes a Number object, whose
 * text has all its digits. check gets the value and returns the result, as a schema's parse does.
 *
 * It throws Reject, with the reason, if the body is not JSON or check throws.
 */
export function readJson<T = unknown>(message: Message, check = (value: unknown) => value as T): T {
  const { body } = message;
  if (typeof check !== "function") throw new TypeError("check must be a function, such as a schema's parse");
  const value = orReject("the body is not JSON", () => parse(textOf(body)));
  return orReject("the body does not fit its type", () => check(value));
}

export function orReject<T>(problem: string, step: () => T): T {
  try {
    return step();
  } catch (cause) {
    throw new Reject(`${problem}: ${describe(cause)}`, { cause });
  }
}

function textOf(body: unknown): string {
  const text = isBytes(body) ? UTF8.decode(body) : body;
  if (typeof text !== "string") throw new TypeError("it is neither text nor bytes");
  return text.replace(/^\uFEFF/, "");
}

function parse(text: string): unknown {
  const value: unknown = JSON.parse(text);
  if (!MAY_LOSE_DIGITS.test(text)) return value;
  const marked = text.replace(STRING_OR_NUMBER, keepDigits);
  if (marked === text) return value;
  return JSON.parse(marked, (_, each: unknown) => {
    if (typeof each !== "string" || !each.startsWith(DIGITS)) return each;
    const digits = each.slice(DIGITS.length);
    return INTEGER.test(digits) ? BigInt(digits) : new LongFraction(digits);
  });
}

/** Marks a token if JSON.parse would round it. */
function keepDigits(token: string): string {
  if (token.startsWith('"')) return token;
  const number = Number(token);
  if (INTEGER.test(token)) return Number.isSafeInteger(number) ? token : `"${DIGITS}${token}"`;
  // Some languages write every float with 17 digits, as in 0.10000000000000001.
  const fits = [String(number), number.toPrecision(17)].some((each) => digitsOf(each) === digitsOf(token));
  return fits ? token : `"${DIGITS}${token}"`;
}

/** Returns the digits from the first to the last that is not zero. */
function digitsOf(number: string): string | undefined {
  return /[1-9](?:\d*[1-9])?/.exec(number.replace(/\.|e.*/gi, ""))?.[0];
}
