// Spans for OpenTelemetry, by its conventions for messaging. docs/operations/monitoring.md describes them.
import { nameOf } from "./decide.js";
import { describe } from "./errors.js";
import type { Message } from "./message.js";

// The parts of @opentelemetry/api that are used here. Its own types would make it a dependency.
interface SpanContext {
  traceId: string;
  spanId: string;
  traceFlags: number;
  traceState?: { serialize(): string };
  isRemote?: boolean;
}

interface Span {
  spanContext(): SpanContext;
  setAttribute(name: string, value: string): void;
  setStatus(status: { code: number; message: string }): void;
  end(): void;
}

interface Api {
  context: { active(): object; with<T>(context: object, work: () => T): T };
  trace: {
    getTracer(name: string): {
      startActiveSpan<T>(name: string, options: object, parent: object, work: (span: Span) => T): T;
    };
    getSpanContext(context: object): SpanContext | undefined;
    setSpanContext(context: object, span: SpanContext): object;
  };
  isSpanContextValid(span: SpanContext): boolean;
  createTraceState(text?: string): SpanContext["traceState"];
  SpanKind: { PRODUCER: number; CONSUMER: number };
  SpanStatusCode: { ERROR: number };
}

/** A later version than 00 may have more fields, and ff is forbidden. */
const TRACEPARENT = /^(?!ff|00.{54})[\da-f]{2}-([\da-f]{32})-([\da-f]{16})-([\da-f]{2})(?:-|$)/;

/** Makes the spans of a client or an outbox, if its option tracing is set. */
export class Tracing {
  readonly #api?: Api;

  constructor(option: unknown = false) {
    if (typeof option !== "boolean") throw new TypeError("tracing must be true or false");
    try { // bundlers accept a missing package only inside try
      // eslint-disable-next-line @typescript-eslint/no-require-imports
      if (option) this.#api = require("@opentelemetry/api");
    } catch (cause) {
      throw new TypeError("tracing needs the package @opentelemetry/api", { cause });
    }
  }

  /** Calls send in a span, with a copy of the message that has the span's context. */
  sending<T>(address: string, message: Message, send: (traced: Message) => T): T {
    const api = this.#api;
    if (!api) return send(message);
    return inSpan(api, "send", address, message, (span) => {
      if (!api.isSpanContextValid(span)) return send(message);
      const traceparent = `00-${span.traceId}-${span.spanId}-${span.traceFlags.toString(16).padStart(2, "0")}`;
      const tracestate = span.traceState?.serialize() || undefined;
      return send({ ...message, properties: { ...message.properties, traceparent, tracestate } });
    });
  }

  /** Calls handle in a span. That of several messages links to each. source may end with "::" and a subscription. */
  processing<T>(source: string, deliveries: { message: Message }[], handle: () => T): T {
    const api = this.#api;
    if (!api) return handle();
    if (deliveries.length === 1) return inSpan(api, "process", source, deliveries[0].message, handle);
    const links = deliveries.flatMap(({ message }) => carriedBy(api, message) ?? []).map((context) => ({ context }));
    const attributes = { ...attributesOf("process", source, {}), "messaging.batch.message_count": deliveries.length };
    const options = { kind: api.SpanKind.CONSUMER, attributes, links };
    return api.trace.getTracer("oncemq").startActiveSpan(`process ${nameOf(source)}`, options, api.context.active(),
      (span) => endAfter(api, span, handle));
  }

  /** Calls work in the trace of a received message, if that has one and work is not in it already. */
  causedBy<T>(message: Message | undefined, work: () => T): T {
    const api = this.#api;
    const carried = api && message && carriedBy(api, message);
    if (!carried || api.trace.getSpanContext(api.context.active())?.traceId === carried.traceId) return work();
    return api.context.with(api.trace.setSpanContext(api.context.active(), carried), work);
  }
}

function inSpan<T>(api: Api, operation: string, address: string, message: Message, work: (span: SpanContext) => T): T {
  const active = api.context.active();
  const carried = carriedBy(api, message);
  const current = ifValid(api, api.trace.getSpanContext(active));
  const isSend = operation === "send";
  const continues = carried && !(isSend && current);
  const parent = continues ? api.trace.setSpanContext(active, carried) : active;
  const links = (continues ? [carried, current] : [carried]).flatMap((context) => context ? [{ context }] : []);
  const attributes = attributesOf(operation, address, message);
  const name = attributes["messaging.destination.temporary"] ? operation : `${operation} ${nameOf(address)}`;
  const kind = isSend ? api.SpanKind.PRODUCER : api.SpanKind.CONSUMER;
  return api.trace.getTracer("oncemq").startActiveSpan(name, { kind, attributes, links }, parent, (span) =>
    endAfter(api, span, () => work(span.spanContext())));
}

/** Ends the span when work has returned, or when its promise has settled. */
function endAfter<T>(api: Api, span: Span, work: () => T): T {
  const fail = (error: unknown) => {
    span.setAttribute("error.type", error instanceof Error ? error.name : "_OTHER");
    span.setStatus({ code: api.SpanStatusCode.ERROR, message: describe(error) });
    span.end();
  };
  try {
    const result = work();
    if (result instanceof Promise) result.then(() => span.end(), fail);
    else span.end();
    return result;
  } catch (error) {
    fail(error);
    throw error;
  }
}

function carriedBy(api: Api, { properties }: Message): SpanContext | undefined {
  const { traceparent, tracestate } = properties ?? {};
  const [, traceId, spanId, flags] = TRACEPARENT.exec(String(traceparent)) ?? [];
  if (!traceId) return undefined;
  const traceState = typeof tracestate === "string" ? api.createTraceState(tracestate) : undefined;
  return ifValid(api, { traceId, spanId, traceFlags: parseInt(flags, 16), traceState, isRemote: true });
}

function ifValid(api: Api, span?: SpanContext): SpanContext | undefined {
  return span && api.isSpanContextValid(span) ? span : undefined;
}

function attributesOf(operation: string, address: string, message: Partial<Message>): Record<string, unknown> {
  return Object.fromEntries(Object.entries({
    "messaging.system": "oncemq",
    "messaging.operation.name": operation,
    "messaging.operation.type": operation,
    "messaging.destination.name": nameOf(address),
    "messaging.destination.subscription.name": address.split("::")[1],
    "messaging.destination.temporary": /^temp-(queue|topic):/.test(nameOf(address)),
    "messaging.message.id": operation === "process" && message.id, // a send chooses it later
    "messaging.message.conversation_id": message.correlationId,
  }).filter(([, value]) => value === true || value && typeof value === "string"));
}
