// The conversion of messages to and from AMQP sections (AMQP 1.0, section 3.2).
import { isDeepStrictEqual, types } from "node:util";
import { isWildcard, nameOf } from "./decide.js";
import { DUPLICATE_ID, idOf, labelOf, newId, type Outgoing } from "./identity.js";
import { type DeadLetter, Message, ORIGIN } from "./message.js";
import { deathsOf, Origin } from "./origin.js";
import {
  binary, decodeValue, entriesOf, isBytes, itemAt, itemsOf, MAP, NULL, Reader, symbol, timestamp, TypedNumber,
  uint, ulong, UUID, Writer,
} from "./values.js";

/** The limit on a message, and on the messages of a transaction together, in bytes. */
export const MAX_SIZE = 64 << 20;
export const MAX_TTL = 2 ** 32 - 1;
const MAX_DELAY = 2 ** 50 - 1;

const HEADER = 0x70;
const ANNOTATIONS = 0x72;
const PROPERTIES = 0x73;
const APPLICATION_PROPERTIES = 0x74;
const DATA = 0x75;
export const SEQUENCE = 0x76;
const VALUE = 0x77;
const BY_NAME = new Map<unknown, number>([
  ["amqp:data:binary", DATA], ["amqp:amqp-sequence:list", SEQUENCE], ["amqp:amqp-value:*", VALUE],
]);
/** The bytes that begin a section, by its code. */
const HEADS: Record<number, Buffer> = {};
const DURABLE = Buffer.of(0x41);
/** The headers without a TTL, by priority. */
const HEADERS: Buffer[][] = [];
const JMS_TYPE = "x-opt-jms-msg-type";
const JMS_MAP = new TypedNumber("byte", 2);
/** The annotations that say how to read a body. */
const OF_BODY = /^x-opt-(jms-msg-type|oncemq-(core-type|core-large|surrogates))$/;
/** The annotations that describe one send, or what the broker has done since. */
const OF_JOURNEY = /^x-opt-(oncemq-|delivery-|history-|ORIG-|ACTUAL-EXPIRY$|jms-dest$)/;
const DELAY = "x-opt-delivery-delay";
const TTL = 2; // its index in the header
// Indexes among the properties.
const TO = 2;
const REPLY_TO = 4;
const EXPIRY = 8;

/** Returns a message's sections. It throws TypeError or RangeError for a field that cannot be sent. */
export function encode(out: Outgoing): Buffer {
  const writer = new Writer();
  const { message } = out;
  const rest = properties(out, writer).concat(applicationProperties(message, writer), body(message, writer));
  const sections = Buffer.concat(header(message).concat(annotations(out, writer), rest));
  if (sections.length > MAX_SIZE) throw new RangeError(`the message has ${sections.length} bytes: the limit is 64 MiB`);
  return sections;
}

function section(code: number, value: Buffer): Buffer[] {
  HEADS[code] ??= Buffer.of(0, 0x53, code);
  return [HEADS[code], value];
}

function whole(name: string, value: number, least: number, most: number): number {
  if (typeof value === "number" && value >= least && value <= most) return Math.round(value);
  throw new RangeError(`${name} is ${value}: want a number from ${least} to ${most}`);
}

function text(name: string, value: unknown, as?: (value: string) => Buffer): string | Buffer {
  if (value === undefined || value === null) return NULL;
  if (typeof value !== "string") throw new TypeError(`${name} must be a string`);
  return as ? as(value) : value;
}

function id(value: unknown): string | Buffer {
  if (typeof value === "bigint" || Number.isSafeInteger(value)) return ulong(BigInt(value as number));
  const isObject = typeof value === "object" && (isBytes(value) || value instanceof UUID);
  return isObject ? new Writer().value(value) : text("an ID", value);
}

function list(items: Buffer[]): Buffer {
  return new Writer().list(items);
}

function header({ priority = 4, ttl }: Message): Buffer[] {
  const level = whole("priority", priority, 0, 9);
  const lasting = (lifetime: Buffer) => section(HEADER, list([DURABLE, Buffer.of(0x50, level), lifetime]));
  return ttl === undefined ? HEADERS[level] ??= lasting(NULL) : lasting(uint(whole("ttl", ttl, 1, MAX_TTL)));
}

function annotations({ message, trail }: Outgoing, writer: Writer): Buffer[] {
  const received = message[ORIGIN]?.annotations;
  const kept = received && keptAnnotations(message);
  if (trail?.cause) kept?.delete("x-opt-oncemq-cause");
  const items: (string | Buffer)[] = kept ? [...kept.values()].flat() : [];
  const add = (name: string, value: unknown) => {
    if (value && !kept?.has(name)) items.push(symbol(name), typeof value === "string" ? value : writer.value(value));
  };
  add("x-opt-oncemq-via", trail?.via);
  add("x-opt-oncemq-inbox-id", trail?.inboxId?.startsWith(`${idOf(message)} `) && trail.inboxId);
  add("x-opt-oncemq-inbox-notes", trail?.notes.join(" "));
  add("x-opt-oncemq-invented-id", trail?.inventedId);
  add("x-opt-oncemq-cause", trail?.cause);
  add(DELAY, Math.max(whole("delay", message.delay ?? 0, -MAX_DELAY, MAX_DELAY), 0));
  // With these two, Python reads a datetime and a Decimal.
  add("x-opt-oncemq-datetimes", writer.hasDates || received?.["x-opt-oncemq-datetimes"]);
  add("x-opt-oncemq-decimals", received?.["x-opt-oncemq-decimals"]);
  add(JMS_TYPE, isJmsMap(message.body) && JMS_MAP); // or Qpid JMS makes an ObjectMessage of it
  return items.length === 0 ? [] : section(ANNOTATIONS, writer.list(items, MAP));
}

/** Returns the encoded annotations of a received message that are still true of this copy. */
function keptAnnotations(message: Message): Map<unknown, Buffer[]> {
  const sections = message[ORIGIN]?.sections;
  const isKept = (name: string) => {
    if (name === "x-opt-jms-reply-to") return message.replyTo === decodeValue(receivedProperties(message)[REPLY_TO]);
    return OF_BODY.test(name) ? hasReceivedBody(message) : !OF_JOURNEY.test(name);
  };
  return new Map([...entriesOf(sections?.get(ANNOTATIONS))].filter(([name]) => isKept(String(name))));
}

function receivedProperties(message: Message): (Buffer | undefined)[] {
  return itemsOf(message[ORIGIN]?.sections.get(PROPERTIES));
}

function hasReceivedBody({ body, [ORIGIN]: origin }: Message): boolean {
  return origin !== undefined && isDeepStrictEqual(body, decodeValue(bodyOf(origin.sections)));
}

/** Returns the encoded value of the body's section. */
export function bodyOf(sections: Map<number, Buffer>): Buffer | undefined {
  return sections.get(DATA) ?? sections.get(SEQUENCE) ?? sections.get(VALUE);
}

function isJmsMap(value: unknown): boolean {
  if (Object.prototype.toString.call(value) !== "[object Object]" || isScalar(value)) return false;
  return !("toJSON" in (value as object)) && Object.values(value as object).every(isScalar);
}

function isScalar(value: unknown): boolean {
  if (typeof value !== "object" || value === null) return true;
  return isBytes(value) || types.isDate(value) || value instanceof UUID || value instanceof TypedNumber;
}

function properties({ message, to }: Outgoing, writer: Writer): Buffer[] {
  const created = message.timestamp ?? new Date();
  if (!types.isDate(created)) throw new TypeError("timestamp must be a Date");
  // Message has no fields for three of these. Each stays unless the program has changed what it belongs to.
  const { 4: replyTo, 7: encoding, 10: group, 11: sequence, 12: replyGroup } = receivedProperties(message);
  return section(PROPERTIES, writer.list([
    id(message.id ?? newId()),
    NULL, // user-id
    to,
    text("subject", message.subject),
    text("replyTo", message.replyTo),
    id(message.correlationId),
    text("contentType", message.contentType, symbol),
    encoding && decodeValue(encoding) && hasReceivedBody(message) ? encoding : NULL,
    NULL, // absolute-expiry-time, which a program could neither see nor remove
    timestamp(created),
    text("groupId", message.groupId),
    sequence && (message.groupId ?? null) === decodeValue(group) ? sequence : NULL,
    replyGroup && (message.replyTo ?? null) === decodeValue(replyTo) ? replyGroup : NULL,
  ]));
}

function applicationProperties(message: Message, writer: Writer): Buffer[] {
  const { properties = {}, duplicateId } = message;
  if (Object.prototype.toString.call(properties) !== "[object Object]") {
    throw new TypeError("properties must be a plain object");
  }
  if (duplicateId !== undefined && (typeof duplicateId !== "string" || !duplicateId)) {
    throw new TypeError("duplicateId must be a string, and must not be empty");
  }
  const all = { ...properties };
  if (duplicateId) all[DUPLICATE_ID] = duplicateId;
  const names = Object.keys(all);
  for (const name of names) {
    if (!isScalar(all[name])) {
      throw new TypeError(`the property ${name} is an object or array, which only a body can be`);
    }
  }
  if (names.length === 0) return [];
  return section(APPLICATION_PROPERTIES, writer.value(all, message[ORIGIN]?.sections.get(APPLICATION_PROPERTIES)));
}

function body({ body, [ORIGIN]: origin }: Message, writer: Writer): Buffer[] {
  if (body === undefined) throw new TypeError("the body is undefined: pass null for a message without one");
  if (body === null) return [];
  if (isBytes(body)) return section(DATA, binary(body));
  const code = Array.isArray(body) && origin?.sections.has(SEQUENCE) ? SEQUENCE : VALUE;
  return section(code, writer.value(body, origin?.sections.get(code)));
}

/**
 * Returns the address of a message in an outbox, and its sections with that many ms taken off the TTL and the delay.
 * All that follows the properties stays as it is. It throws if the message is unreadable.
 */
export function aged(stored: Buffer, ms: number): { address: string; sections: Buffer } {
  const head = new Map<number, Buffer>();
  const reader = new Reader(stored);
  while (!head.has(PROPERTIES)) {
    if (stored[reader.at++] !== 0) throw new RangeError("it has no properties");
    head.set(Number(reader.value()), reader.encoded());
  }
  const address = itemAt(head.get(PROPERTIES), TO);
  if (typeof address !== "string" || !address) throw new RangeError("it has no address");
  const ttl = Number(itemAt(head.get(HEADER), TTL));
  if (!(ttl > 0 || head.get(ANNOTATIONS)?.includes(DELAY, 0, "latin1"))) return { address, sections: stored };
  if (ttl > 0) {
    const header = itemsOf(head.get(HEADER));
    header[TTL] = ttl > ms ? uint(ttl - ms) : NULL;
    head.set(HEADER, list(header));
  }
  if (ttl > 0 && ttl <= ms) { // a TTL cannot say that no time is left
    const fields = itemsOf(head.get(PROPERTIES));
    fields[EXPIRY] = timestamp(new Date(1));
    head.set(PROPERTIES, list(Array.from(fields, (field) => field ?? NULL)));
  }
  const annotations = entriesOf(head.get(ANNOTATIONS));
  const delay = Number(decodeValue(annotations.get(DELAY)?.[1]));
  if (delay > 0) {
    annotations.set(DELAY, [symbol(DELAY), new Writer().value(Math.max(delay - ms, 0))]);
    head.set(ANNOTATIONS, new Writer().list([...annotations.values()].flat(), MAP));
  }
  const changed = [...head].flatMap(([code, value]) => section(code, value));
  return { address, sections: Buffer.concat([...changed, stored.subarray(reader.at)]) };
}

/** Returns the message of a MESSAGE frame. source is its queue, or its topic, "::" and its subscription. */
export function decode(headers: Record<string, string>, data: Buffer, source: string): Message {
  const sections = split(data);
  const [, priority, ttl] = (decodeValue(sections.get(HEADER)) ?? []) as (number | null)[];
  const [id, userId, to, subject, replyTo, correlationId, contentType, , , created, groupId] =
    (decodeValue(sections.get(PROPERTIES)) ?? []) as unknown[];
  const annotations = recordOf(sections.get(ANNOTATIONS));
  const properties = recordOf(sections.get(APPLICATION_PROPERTIES));
  const duplicateId = typeof properties[DUPLICATE_ID] === "string" && properties[DUPLICATE_ID] || null;
  if (duplicateId) delete properties[DUPLICATE_ID];
  const fields: Record<string, unknown> = {
    properties, duplicateId, id, correlationId, replyTo, subject, contentType, groupId,
    priority: Math.min(priority ?? 4, 9), // as a queue treats it
    ttl: ttl ? Math.min(ttl, Number(headers.expiration ?? ttl)) : null,
    timestamp: types.isDate(created) ? created : null,
    address: typeof to === "string" ? nameOf(to) : null,
    deliveryCount: Number(headers.JMSXDeliveryCount) - 1,
    redelivered: headers.redelivered === "true",
    userId: userId?.toString() || null,
    deadLetter: deadLetterOf(annotations),
  };
  const message = new Message(decodeValue(bodyOf(sections))) as Message & Record<string, unknown>;
  for (const name in fields) {
    if (fields[name] !== null && fields[name] !== undefined) message[name] = fields[name];
  }
  message[ORIGIN] = new Origin(labelOf(message), source, BigInt(headers["oncemq-position"]), annotations, sections);
  return message.address || isWildcard(source) ? message : Object.assign(message, { address: nameOf(source) });
}

/** Returns the encoded value of each section. The sections of the body become one. */
function split(data: Buffer): Map<number, Buffer> {
  const sections = new Map<number, Buffer>();
  const parts: Buffer[] = [];
  const reader = new Reader(data);
  while (reader.at < data.length) {
    reader.at++; // the mark of a descriptor
    const descriptor = reader.value();
    const code = BY_NAME.get(descriptor) ?? Number(descriptor);
    const value = reader.encoded();
    sections.set(code, value);
    if (code === DATA || code === SEQUENCE) parts.push(value);
  }
  if (parts.length <= 1) return sections;
  if (sections.has(DATA)) return sections.set(DATA, binary(Buffer.concat(parts.map(decodeValue) as Buffer[])));
  return sections.set(SEQUENCE, list(parts.flatMap(itemsOf)));
}

function recordOf(encoded?: Buffer): Record<string, unknown> {
  const value = decodeValue(encoded) ?? {};
  return value instanceof Map ? Object.fromEntries(value) : value as Record<string, unknown>;
}

function deadLetterOf(annotations: Record<string, unknown>): DeadLetter | undefined {
  const { reason, description, queue, failures, time } = deathsOf(annotations).at(-1) ?? {};
  if (typeof reason !== "string" || reason === "moved" || typeof queue !== "string" || !types.isDate(time)) return;
  const why = typeof description === "string" ? description.replace(/^oncemq:rejected: /, "") : "";
  return { reason, description: why, queue, failures: typeof failures === "number" ? failures : 0, time };
}
