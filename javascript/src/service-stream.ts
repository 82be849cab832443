// A query that submits itself, such as a stream or a cursor. It holds its connection until it has ended.
import type { EventEmitter } from "node:events";

/** Whom an open stream waits for. */
export type Awaited = "database" | "program";

/** What pg calls a Submittable. */
interface Stream {
  submit(connection: EventEmitter): unknown;
}

/** Unless it has been asked for rows, the server waits after these messages. */
const PAUSES = ["rowDescription", "noData", "copyInResponse", "copyOutResponse"];

/** Tells note whom the stream waits for, from its turn on the connection. At its end, note gets nothing. */
export function watchStream(stream: Stream, note: (awaited?: Awaited) => void): void {
  const { submit } = stream;
  stream.submit = (connection) => {
    let hasAsked = false;
    const suspend = () => note("program");
    const pause = () => hasAsked || suspend();
    stream.submit = submit;
    connection.on("portalSuspended", suspend);
    for (const name of PAUSES) connection.on(name, pause);
    connection.prependOnceListener("readyForQuery", () => { // before pg submits the next query
      connection.off("portalSuspended", suspend);
      for (const name of PAUSES) connection.off(name, pause);
      note();
    });
    const execute = (...args: unknown[]): unknown => {
      hasAsked = true;
      note("database");
      return Reflect.apply(Reflect.get(connection, "execute"), connection, args);
    };
    const get = (target: object, key: string | symbol) => key === "execute" ? execute : Reflect.get(target, key);
    note("database");
    return stream.submit(new Proxy<EventEmitter>(connection, { get }));
  };
}
