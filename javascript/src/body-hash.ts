// The hash of a message's body. docs/format/sql.md defines it, and testdata/body-hashes.json has examples.
import { digest } from "./decide.js";
import { bodyOf, SEQUENCE } from "./sections.js";

const SIGNED = [0x51, 0x54, 0x55, 0x61, 0x71, 0x81];
const UNSIGNED = [0x43, 0x44, 0x50, 0x52, 0x53, 0x60, 0x70, 0x80];
const NULL = 0x40;
const EMPTY_LIST = 0x45;
const BOOLEAN = 0x56;
const TEXT = 0xb0;
const LIST = 0xd0;
const MAP = 0xd1;
const ARRAY = 0xf0;
/** The bit of a constructor whose size and count have four bytes. */
const WIDE = 0x10;
const END = Buffer.of(0xff);

/** sections has the message's encoded values, by section code. */
export function bodyHash(sections: Map<number, Buffer>): string {
  const body = bodyOf(sections) ?? Buffer.of(NULL);
  if ((body[0] & 0xf0 | WIDE) === TEXT) return digest(body.subarray(body[0] & WIDE ? 5 : 2), 16); // it needs no copy
  const value = new Values(body).next();
  if (value[0] === TEXT) return digest(value.subarray(5), 16);
  return digest(value[0] === NULL || sections.has(SEQUENCE) ? value.subarray(1, -1) : value, 16);
}

/** Reads valid AMQP, and returns canonical forms. */
class Values {
  #at = 0;

  constructor(readonly data: Buffer) {}

  next(): Buffer {
    const descriptors = this.#descriptors();
    const content = this.#content(this.#take(1)[0]);
    return descriptors.length > 0 ? Buffer.concat([...descriptors, content]) : content;
  }

  /** Reads a constructor up to its code. */
  #descriptors(): Buffer[] {
    const parts = [];
    while (this.data[this.#at] === 0) parts.push(this.#take(1), this.next());
    return parts;
  }

  #content(code: number): Buffer {
    if (code < 0xa0) return fixed(code, this.#take(1 << (code >> 4) >> 5));
    const size = this.#size(code);
    if (code < 0xc0) return Buffer.concat([Buffer.of(TEXT, size >> 24, size >> 16, size >> 8, size), this.#take(size)]);
    const length = this.#size(code);
    if ((code | WIDE) === MAP) {
      const entries = Array.from({ length: length / 2 }, () => Buffer.concat([this.next(), this.next()]));
      return Buffer.concat([Buffer.of(MAP), ...entries.sort(Buffer.compare), END]);
    }
    if ((code | WIDE) === ARRAY) return this.#array(length);
    return Buffer.concat([Buffer.of(LIST), ...Array.from({ length }, () => this.next()), END]);
  }

  /** The descriptors count once, because repeating them for each element could take gigabytes. */
  #array(length: number): Buffer {
    const descriptors = this.#descriptors();
    const [code] = this.#take(1);
    const elements = Array.from({ length }, () => this.#content(code));
    return Buffer.concat([Buffer.of(descriptors.length > 0 ? ARRAY : LIST), ...descriptors, ...elements, END]);
  }

  #size(code: number): number {
    return code & WIDE ? this.#take(4).readUInt32BE() : this.#take(1)[0];
  }

  #take(count: number): Buffer {
    this.#at += count;
    return this.data.subarray(this.#at - count, this.#at);
  }
}

function fixed(code: number, content: Buffer): Buffer {
  if (code === EMPTY_LIST) return Buffer.of(LIST, ...END);
  if (code === BOOLEAN) return Buffer.of(content[0] ? 0x41 : 0x42);
  if (!SIGNED.includes(code) && !UNSIGNED.includes(code)) return Buffer.of(code, ...content);
  const isNegative = SIGNED.includes(code) && content[0] >= 0x80;
  return Buffer.of(isNegative ? 0x81 : 0x80, ...Array(8 - content.length).fill(isNegative ? 0xff : 0), ...content);
}
