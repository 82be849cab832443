// JavaScript values as AMQP values (AMQP 1.0, part 1), which is how the broker stores them for all clients.
import { isDeepStrictEqual, types } from "node:util";

const MAX_DEPTH = 32; // the broker's limit
const SHORT_TEXT = 64; // up to this length, a loop is faster than the native calls of Buffer
const DESCRIBED = 0x00;
const BINARY = 0xb0;
const STRING = 0xb1;
const SYMBOL = 0xb3;
const LIST = 0xd0;
export const MAP = 0xd1;
const ARRAY = 0xf0;
const WIDE = 0x10; // the bit of those codes that gives sizes 32 bits instead of 8
const FIXED_SIZES = [0, 1, 2, 4, 8, 16]; // for the codes from 0x40, 0x50 and so on
const NUMBER_CODES = { byte: 0x51, short: 0x61, int: 0x71, long: 0x81, float: 0x72, double: 0x82 };

export const NULL: Buffer = Buffer.of(0x40);
const MAX_SYMBOLS = 100;
const symbols = new Map<string, Buffer>();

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
  /** All values share one buffer, because allocating costs far more than encoding. */
  #out = Buffer.allocUnsafe(512);
  #end = 0;

  /**
   * received is the encoded value that this one may have been made from. Its unchanged parts keep their bytes, and with
   * them the types that JavaScript cannot tell apart.
   */
  value(value: unknown, received?: Buffer): Buffer {
    const start = this.#end;
    this.#write(value, received, 0);
    return this.#out.subarray(start, this.#end);
  }

  /** Returns a list, or with the code MAP a map, of strings and of values that are encoded already. */
  list(items: (string | Buffer)[], code = LIST): Buffer {
    const at = this.#begin(code, 8);
    for (const item of items) {
      if (typeof item === "string") this.#string(item);
      else this.#append(item);
    }
    this.#endCompound(at, items.length);
    return this.#out.subarray(at - 1, this.#end);
  }

  #write(value: unknown, received: Buffer | undefined, depth: number): void {
    if (received && new Reader(received).equals(value)) this.#append(received);
    else if (typeof value === "string") this.#string(value);
    else if (typeof value === "number") this.#number(value);
    else if (typeof value === "boolean") this.#begin(value ? 0x41 : 0x42, 0);
    else if (value === null || value === undefined) this.#begin(NULL[0], 0);
    else if (Array.isArray(value) || isPlain(value)) this.#compound(value, received, depth + 1);
    else if (typeof value === "bigint") this.#append(value < 2n ** 63n ? long(0x81, value) : ulong(value));
    else if (value instanceof TypedNumber) this.#append(number(value.type, value.value));
    else if (value instanceof UUID) this.#append(Buffer.from(`98${value.text.replaceAll("-", "")}`, "hex"));
    else if (types.isDate(value)) this.#date(value);
    else if (isBytes(value)) this.#append(binary(value));
    else this.#compound(value, received, depth + 1);
  }

  /** Writes a type's code, and returns where its content of that size goes. It may replace the buffer. */
  #begin(code: number, size: number): number {
    const start = this.#end;
    this.#end += 1 + size;
    if (this.#end > this.#out.length) {
      const larger = Buffer.allocUnsafe(this.#end + start + 256);
      this.#out.copy(larger, 0, 0, start);
      this.#out = larger;
    }
    this.#out[start] = code;
    return start + 1;
  }

  #append(encoded: Buffer): void {
    const at = this.#begin(encoded[0], encoded.length - 1);
    if (encoded.length > 1) this.#out.set(encoded, at - 1);
  }

  #string(text: string): void {
    if (text.length <= SHORT_TEXT && this.#ascii(text)) return;
    checkText(text);
    const size = Buffer.byteLength(text);
    const width = size > 255 ? 4 : 1;
    const at = this.#begin(width === 4 ? STRING : STRING & ~WIDE, width + size);
    this.#out.writeUIntBE(size, at, width);
    this.#out.write(text, at + width);
  }

  /** Writes a short string and returns true, unless it is not ASCII. */
  #ascii(text: string): boolean {
    const at = this.#begin(STRING & ~WIDE, 1 + text.length);
    const out = this.#out;
    out[at] = text.length;
    for (let i = 0; i < text.length; i++) {
      const unit = text.charCodeAt(i);
      if (unit > 0x7f) {
        this.#end = at - 1;
        return false;
      }
      out[at + 1 + i] = unit;
    }
    return true;
  }

  #number(value: number): void {
    const isWhole = Number.isSafeInteger(value);
    const at = this.#begin(isWhole ? NUMBER_CODES.long : NUMBER_CODES.double, 8);
    if (isWhole) {
      this.#out.writeInt32BE(Math.floor(value / 2 ** 32), at);
      this.#out.writeUInt32BE(value >>> 0, at + 4);
    } else {
      this.#out.writeDoubleBE(value, at);
    }
  }

  #date(value: Date): void {
    this.hasDates = true;
    this.#append(timestamp(value));
  }

  #compound(value: object, received: Buffer | undefined, depth: number): void {
    if (depth > MAX_DEPTH) throw new RangeError(`the message has a value with more than ${MAX_DEPTH} levels`);
    const isList = Array.isArray(value);
    const { toJSON } = value as { toJSON?: unknown };
    if (!isList && typeof toJSON === "function") return this.#write(toJSON.call(value), received, depth);
    const at = this.#begin(isList ? LIST : MAP, 8);
    this.#endCompound(at, isList ? this.#items(value, received, depth) : this.#entries(value, received, depth));
  }

  #endCompound(at: number, count: number): void {
    this.#out.writeUInt32BE(this.#end - at - 4, at);
    this.#out.writeUInt32BE(count, at + 4);
  }

  /** Returns how many values it has written, as #entries does. */
  #items(items: unknown[], received: Buffer | undefined, depth: number): number {
    const earlier = received && itemsOf(received);
    for (let i = 0; i < items.length; i++) this.#write(items[i], earlier?.[i], depth);
    return items.length;
  }

  #entries(value: object, received: Buffer | undefined, depth: number): number {
    const kind = Object.prototype.toString.call(value);
    if (kind !== "[object Object]" && kind !== "[object Map]") {
      throw new TypeError(`a message cannot carry a value of the type ${kind.slice(8, -1)}`);
    }
    const earlier = received && entriesOf(received);
    const isMap = !isPlain(value) && types.isMap(value);
    let count = 0;
    for (const key of isMap ? [...value.keys()] : Object.keys(value)) {
      const item: unknown = isMap ? value.get(key) : (value as Record<string, unknown>)[key as string];
      if (item === undefined) continue;
      const pair = earlier?.get(key);
      this.#write(key, pair?.[0], depth);
      this.#write(item, pair?.[1], depth);
      count += 2;
    }
    return count;
  }
}

/** It spares the common case the slower checks of node:util. */
function isPlain(value: unknown): value is Record<string, unknown> {
  return Object.getPrototypeOf(value) === Object.prototype;
}

export function isBytes(value: unknown): value is Uint8Array | ArrayBuffer {
  return types.isUint8Array(value) || types.isArrayBuffer(value);
}

export function binary(bytes: Uint8Array | ArrayBuffer): Buffer {
  return sized(BINARY, types.isUint8Array(bytes) ? bytes : new Uint8Array(bytes));
}

function checkText(text: string): void {
  // UTF-8 would turn it into U+FFFD, and so two IDs into one.
  if (/\p{Surrogate}/u.test(text)) throw new RangeError("the message has a string with half of a surrogate pair");
}

/** The result is shared, because most messages have the same few symbols. */
export function symbol(text: string): Buffer {
  const known = symbols.get(text);
  if (known) return known;
  if (/\P{ASCII}/u.test(text)) throw new RangeError(`${text} is not ASCII`);
  const encoded = sized(SYMBOL, Buffer.from(text));
  if (symbols.size < MAX_SYMBOLS && text.length <= SHORT_TEXT) symbols.set(text, encoded);
  return encoded;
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

function pairs<T>(items: T[]): [T, T][] {
  const result: [T, T][] = [];
  for (let i = 1; i < items.length; i += 2) result.push([items[i - 1], items[i]]);
  return result;
}

/** Returns the encoded items of a list or map, and none for any other value. */
export function itemsOf(encoded?: Buffer): Buffer[] {
  if (!encoded || ![LIST, MAP].includes(encoded[0] | WIDE)) return [];
  const reader = new Reader(encoded, encoded[0] & WIDE ? 9 : 3);
  const items = [];
  while (reader.at < encoded.length) items.push(reader.encoded());
  return items;
}

/** Decodes one item of a list. It returns null if there is none. */
export function itemAt(encoded: Buffer | undefined, index: number): unknown {
  if (!encoded || (encoded[0] | WIDE) !== LIST) return null;
  const reader = new Reader(encoded, encoded[0] & WIDE ? 9 : 3);
  for (let i = 0; i < index && reader.at < encoded.length; i++) reader.skip();
  return reader.at < encoded.length ? reader.value() : null;
}

/** Returns the encoded keys and values of a map, by their decoded keys. */
export function entriesOf(encoded?: Buffer): Map<unknown, [Buffer, Buffer]> {
  return new Map(pairs(itemsOf(encoded)).map((pair) => [decodeValue(pair[0]), pair]));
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
    this.skip();
    return this.data.subarray(start, this.at);
  }

  skip(): void {
    this.#skip(this.#code());
  }

  /** Returns whether the next value is equal to this one, mostly without decoding it. After false, read no more. */
  equals(value: unknown): boolean {
    const code = this.#code();
    const start = this.at;
    const known = this.#compare(code, value);
    if (known !== undefined) return known;
    this.at = start;
    const decoded = this.#content(code);
    return Object.is(value, decoded) || isDeepStrictEqual(value, decoded);
  }

  /** Returns undefined if only decoding can tell. */
  #compare(code: number, value: unknown): boolean | undefined {
    if (code === (STRING & ~WIDE) && typeof value === "string") return this.#isAscii(value) || undefined;
    if ((code | WIDE) === MAP && value && isPlain(value)) return this.#compareMap(code, value);
    if ((code | WIDE) !== LIST || !Array.isArray(value)) return undefined;
    this.#size(code);
    if (this.#size(code) !== value.length) return false;
    for (const item of value) {
      if (!this.equals(item)) return false;
    }
    return true;
  }

  #isAscii(text: string): boolean {
    if (this.data[this.at++] !== text.length) return false;
    for (let i = 0; i < text.length; i++) {
      const byte = this.data[this.at++];
      if (byte > 0x7f || byte !== text.charCodeAt(i)) return false;
    }
    return true;
  }

  #compareMap(code: number, record: Record<string, unknown>): boolean | undefined {
    const keys = Object.keys(record);
    this.#size(code);
    if (this.#size(code) !== 2 * keys.length) return false;
    for (const key of keys) {
      if (!this.equals(key)) return undefined; // the order may differ
      if (!this.equals(record[key])) return false;
    }
    return true;
  }

  /** Reads a type's code, after any descriptors. */
  #code(): number {
    for (;;) {
      const code = this.data.readUInt8(this.at++);
      if (code !== DESCRIBED) return code;
      this.skip();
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
