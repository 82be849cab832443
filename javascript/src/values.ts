// JavaScript values as AMQP values (AMQP 1.0, part 1), which is how the broker stores them for all clients.
import { isDeepStrictEqual, types } from "node:util";

const MAX_DEPTH = 32; // the broker's limit
const DESCRIBED = 0x00;
const BINARY = 0xb0;
const STRING = 0xb1;
const SYMBOL = 0xb3;
const LIST = 0xd0;
const MAP = 0xd1;
const ARRAY = 0xf0;
const WIDE = 0x10; // the bit of those codes that gives sizes 32 bits instead of 8
const FIXED_SIZES = [0, 1, 2, 4, 8, 16]; // for the codes from 0x40, 0x50 and so on
const NUMBER_CODES = { byte: 0x51, short: 0x61, int: 0x71, long: 0x81, float: 0x72, double: 0x82 };

export const NULL: Buffer = Buffer.of(0x40);

/** A UUID, as in Go, Python and Java. */
export class UUID {
  /** In lower case, with hyphens. */
  readonly text: string;

  constructor(text: string) {
    const digits = text.replaceAll("-", "").toLowerCase();
    if (!/^[0-9a-f]{32}$/.test(digits)) throw new RangeError(`${text} is not a UUID`);
    this.text = digits.replace(/(.{8})(.{4})(.{4})(.{4})/, "$1-$2-$3-$4-");
  }

  toString(): string {
    return this.text;
  }

  toJSON(): string {
    return this.text;
  }
}

/** A number for a receiver that needs a certain type, as JMS's getIntProperty does. */
export class TypedNumber {
  constructor(readonly type: keyof typeof NUMBER_CODES, readonly value: number) {
    if (!Object.hasOwn(NUMBER_CODES, type)) throw new TypeError(`want one of ${Object.keys(NUMBER_CODES).join(", ")}`);
    const fits = type === "float" || type === "double" ? typeof value === "number" : Number.isInteger(value);
    if (!fits) throw new RangeError(`${value} is not of the type ${type}`);
  }
}

/** Encodes the values of one message. It throws TypeError or RangeError for a value that would not arrive as it is. */
export class Writer {
  hasDates = false;

  /**
   * received is the encoded value that this one may have been made from. Its unchanged parts keep their bytes, and with
   * them the types that JavaScript cannot tell apart.
   */
  value(value: unknown, received?: Buffer, depth = 0): Buffer {
    if (received && isDeepStrictEqual(value, decodeValue(received))) return received;
    if (value === null || value === undefined) return NULL;
    if (typeof value === "string") return string(value);
    if (typeof value === "boolean") return Buffer.of(value ? 0x41 : 0x42);
    if (typeof value === "number") return number(Number.isSafeInteger(value) ? "long" : "double", value);
    if (typeof value === "bigint") return value < 2n ** 63n ? long(0x81, value) : ulong(value);
    if (value instanceof TypedNumber) return number(value.type, value.value);
    if (value instanceof UUID) return Buffer.from(`98${value.text.replaceAll("-", "")}`, "hex");
    if (isBytes(value)) return sized(BINARY, types.isUint8Array(value) ? value : new Uint8Array(value));
    if (types.isDate(value)) {
      this.hasDates = true;
      return timestamp(value);
    }
    if (depth >= MAX_DEPTH) throw new RangeError(`the message has a value with more than ${MAX_DEPTH} levels`);
    return this.#compound(value, received, depth + 1);
  }

  #compound(value: { toJSON?: unknown }, received: Buffer | undefined, depth: number): Buffer {
    if (Array.isArray(value)) {
      const earlier = itemsOf(received);
      return list(Array.from(value, (item, i) => this.value(item, earlier[i], depth)));
    }
    if (typeof value.toJSON === "function") return this.value(value.toJSON(), received, depth);
    const kind = Object.prototype.toString.call(value).slice(8, -1);
    if (kind !== "Object" && kind !== "Map") throw new TypeError(`a message cannot carry a value of the type ${kind}`);
    const earlier = new Map(pairs(itemsOf(received)).map((pair) => [decodeValue(pair[0]), pair]));
    const entries: [unknown, unknown][] = types.isMap(value) ? [...value] : Object.entries(value);
    return map(entries.filter(([, item]) => item !== undefined).flatMap((entry) =>
      entry.map((part, i) => this.value(part, earlier.get(entry[0])?.[i], depth))));
  }
}

export function isBytes(value: unknown): value is Uint8Array | ArrayBuffer {
  return types.isUint8Array(value) || types.isArrayBuffer(value);
}

export function string(text: string): Buffer {
  // UTF-8 would turn it into U+FFFD, and so two IDs into one.
  if (/\p{Surrogate}/u.test(text)) throw new RangeError("the message has a string with half of a surrogate pair");
  return sized(STRING, Buffer.from(text));
}

export function symbol(text: string): Buffer {
  if (/\P{ASCII}/u.test(text)) throw new RangeError(`${text} is not ASCII`);
  return sized(SYMBOL, Buffer.from(text));
}

export function timestamp(date: Date): Buffer {
  if (Number.isNaN(date.getTime())) throw new RangeError("the message has an invalid Date");
  return long(0x83, BigInt(date.getTime()));
}

export function uint(value: number): Buffer {
  const out = Buffer.allocUnsafe(5).fill(0x70);
  out.writeUInt32BE(value, 1);
  return out;
}

export function ulong(value: bigint): Buffer {
  const out = Buffer.allocUnsafe(9).fill(0x80);
  out.writeBigUInt64BE(value, 1);
  return out;
}

function long(code: number, value: bigint): Buffer {
  const out = Buffer.allocUnsafe(9).fill(code);
  out.writeBigInt64BE(value, 1);
  return out;
}

function number(type: keyof typeof NUMBER_CODES, value: number): Buffer {
  const code = NUMBER_CODES[type];
  if (type === "long") return long(code, BigInt(value));
  const out = Buffer.allocUnsafe(1 + FIXED_SIZES[(code >> 4) - 4]).fill(code);
  if (type === "double") out.writeDoubleBE(value, 1);
  else if (type === "float") out.writeFloatBE(value, 1);
  else out.writeIntBE(value, 1, out.length - 1);
  return out;
}

function sized(code: number, content: Uint8Array): Buffer {
  const width = content.length > 255 ? 4 : 1;
  const out = Buffer.allocUnsafe(1 + width + content.length);
  out[0] = width === 4 ? code : code & ~WIDE;
  out.writeUIntBE(content.length, 1, width);
  out.set(content, 1 + width);
  return out;
}

export function list(items: Buffer[]): Buffer {
  const out = Buffer.concat([Buffer.allocUnsafe(9), ...items]);
  out[0] = LIST;
  out.writeUInt32BE(out.length - 5, 1);
  out.writeUInt32BE(items.length, 5);
  return out;
}

/** items has each key followed by its value. */
export function map(items: Buffer[]): Buffer {
  return list(items).fill(MAP, 0, 1);
}

function pairs<T>(items: T[]): [T, T][] {
  return Array.from({ length: items.length >> 1 }, (_, i) => [items[2 * i], items[2 * i + 1]]);
}

/** Returns the encoded items of a list or map, and none for any other value. */
function itemsOf(encoded?: Buffer): Buffer[] {
  if (!encoded || ![LIST, MAP].includes(encoded[0] | WIDE)) return [];
  const reader = new Reader(encoded, encoded[0] & WIDE ? 9 : 3);
  const items = [];
  while (reader.at < encoded.length) items.push(reader.encoded());
  return items;
}

/** Bytes in the result share their memory with encoded. */
export function decodeValue(encoded?: Buffer): unknown {
  return encoded ? new Reader(encoded).value() : null;
}

/** Decodes values that the broker has validated. */
export class Reader {
  constructor(readonly data: Buffer, public at = 0) {}

  value(): unknown {
    return this.#content(this.#code());
  }

  /** Returns the next value without decoding it. */
  encoded(): Buffer {
    const start = this.at;
    this.#skip(this.#code());
    return this.data.subarray(start, this.at);
  }

  /** Reads a type's code, after any descriptors. */
  #code(): number {
    for (;;) {
      const code = this.data.readUInt8(this.at++);
      if (code !== DESCRIBED) return code;
      this.encoded();
    }
  }

  #size(code: number): number {
    const width = code & WIDE ? 4 : 1;
    this.at += width;
    return this.data.readUIntBE(this.at - width, width);
  }

  /** Moves past a value's content, and returns where that starts. */
  #skip(code: number): number {
    const size = FIXED_SIZES[(code >> 4) - 4] ?? this.#size(code);
    this.at += size;
    return this.at - size;
  }

  #content(code: number): unknown {
    if ((code | WIDE) >= LIST) return this.#compound(code);
    const { data } = this;
    const at = this.#skip(code);
    switch (code) {
      case 0x40: return null;
      case 0x41: return true;
      case 0x42: return false;
      case 0x43: case 0x44: return 0;
      case 0x45: return [];
      case 0x56: return data[at] !== 0;
      case 0x50: case 0x52: case 0x53: case 0x60: case 0x70: return data.readUIntBE(at, this.at - at);
      case 0x51: case 0x54: case 0x55: case 0x61: case 0x71: return data.readIntBE(at, this.at - at);
      case 0x72: return data.readFloatBE(at);
      case 0x73: return String.fromCodePoint(data.readUInt32BE(at));
      case 0x80: return exact(data.readBigUInt64BE(at));
      case 0x81: return exact(data.readBigInt64BE(at));
      case 0x82: return data.readDoubleBE(at);
      case 0x83: return dateOf(data.readBigInt64BE(at));
      case 0x98: return new UUID(data.toString("hex", at, this.at));
      case 0xa1: case 0xa3: case STRING: case SYMBOL: return data.toString("utf8", at, this.at);
      default: return data.subarray(at, this.at); // a binary, or one of AMQP's decimals
    }
  }

  #compound(code: number): unknown {
    const size = this.#size(code);
    const end = this.at + size;
    const length = this.#size(code);
    const element = (code | WIDE) === ARRAY && length > 0 ? this.#code() : undefined;
    const items: unknown[] = [];
    while (items.length < length) items.push(this.#content(element ?? this.#code()));
    this.at = end;
    if ((code | WIDE) !== MAP) return items;
    const entries = pairs(items);
    return entries.every(([key]) => typeof key === "string") ? Object.fromEntries(entries) : new Map(entries);
  }
}

function exact(value: bigint): number | bigint {
  return Number.isSafeInteger(Number(value)) ? Number(value) : value;
}

/** A time outside the range of Date stays a number of ms. */
function dateOf(ms: bigint): Date | bigint {
  const date = new Date(Number(ms));
  return Number.isNaN(date.getTime()) ? ms : date;
}
