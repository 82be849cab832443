// A query that submits itself, such as a stream, a cursor or a COPY. It holds its connection until it has ended.
import type { EventEmitter } from "node:events";
import type { Readable, Writable } from "node:stream";

/** What pg calls a Submittable. */
interface Submittable extends Partial<Pick<Readable & Writable, StreamState>> {
  submit(connection: EventEmitter): unknown;
}

type StreamState = "readableFlowing" | "readableLength" | "writableEnded" | "writableLength";

/** Unless it has been asked for rows, the server waits after these messages. */
const PAUSES = ["rowDescription", "noData"];

/** Measures how long such a query takes, apart from the pauses in which a cursor has asked for no rows. */
export class StreamWatch {
  /** It is absent during a pause. */
  #askedAt?: number;
  #earlierMs = 0;
  /** Whether the server runs it to its end without being asked for rows, as it does a COPY. */
  #isWhole = false;

  /** note gets this when the query gets its turn on the connection, and nothing at its end. */
  constructor(readonly stream: Submittable, note: (open?: StreamWatch) => void) {
    const { submit } = stream;
    stream.submit = (connection) => {
      stream.submit = submit;
      note(this);
      return stream.submit(this.#watch(connection, note));
    };
  }

  #watch(connection: EventEmitter, onEnd: () => void): EventEmitter {
    let hasAsked = false;
    const suspend = () => {
      this.#earlierMs = this.waitedMs();
      this.#askedAt = undefined;
    };
    const pause = () => hasAsked || suspend();
    connection.on("portalSuspended", suspend);
    for (const name of PAUSES) connection.on(name, pause);
    connection.prependOnceListener("readyForQuery", () => { // before pg submits the next query
      connection.off("portalSuspended", suspend);
      for (const name of PAUSES) connection.off(name, pause);
      onEnd();
    });
    const asking = (key: string) => (...args: unknown[]): unknown => {
      hasAsked = true;
      this.#isWhole = key === "query";
      this.#askedAt ??= performance.now();
      return Reflect.apply(Reflect.get(connection, key), connection, args);
    };
    this.#askedAt = performance.now();
    return new Proxy(connection, {
      get: (target, key) => key === "execute" || key === "query" ? asking(key) : Reflect.get(target, key),
    });
  }

  waitedMs(): number {
    return this.#earlierMs + (this.#askedAt === undefined ? 0 : performance.now() - this.#askedAt);
  }

  /** Returns whether it can go on only when the program reads or writes. */
  awaitsProgram(): boolean {
    const { readableFlowing, readableLength, writableEnded, writableLength } = this.stream;
    if (!this.#isWhole) return this.#askedAt === undefined;
    return readableFlowing === null || Boolean(readableLength) || writableLength === 0 && !writableEnded;
  }
}
