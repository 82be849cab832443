// TCP, TLS and WebSocket, in the form that stompjs expects.
import * as net from "node:net";
import type { Duplex } from "node:stream";
import * as tls from "node:tls";
import { type IStompSocket, StompSocketState } from "@stomp/stompjs";
import { type ClientOptions, createWebSocketStream, WebSocket } from "ws";
import type { Node } from "./settings.js";

const MAX_HEAD = 64 << 10;
const MAX_BODY = 65 << 20;
const LINE_FEED = 10;
const END_OF_HEAD = Buffer.from("\n\n");
const UNESCAPED: Record<string, string> = { "\\\\": "\\", "\\r": "\r", "\\n": "\n", "\\c": ":" };
/** The codes with which Node.js refuses a server's certificate. Those of the server's own alerts begin with ERR_SSL. */
const DISTRUST = /^(?!ERR_SSL).*(CERT|UNABLE_TO|INVALID_(CA|PURPOSE))/;
/** A TLS record with the fatal alert bad_certificate. */
const BAD_CERTIFICATE = Buffer.from([21, 3, 3, 0, 2, 2, 42]);
const REPORT_MS = 500;

/**
 * It reads each MESSAGE itself, and gives stompjs the other frames without their bodies. stompjs reads a body into
 * an array of numbers, which for the largest message would take a gigabyte, and block the event loop for seconds.
 */
export class Socket implements IStompSocket {
  readonly url: string;
  readyState = StompSocketState.OPEN; // the stream keeps what is written until it has connected
  onopen: IStompSocket["onopen"] = null;
  onclose: IStompSocket["onclose"] = null;
  onerror: IStompSocket["onerror"] = null;
  onmessage: IStompSocket["onmessage"] = null;
  onDelivery?: (headers: Record<string, string>, body: Buffer) => void;
  /** Set whenever bytes arrive. */
  heard = false;
  readonly #stream: Duplex;
  #output: Buffer[] = [];
  #input: Buffer[] = [];
  /** How many more bytes the first frame of the input needs, as far as is known. */
  #missing = 0;

  /** onEnd may be called more than once. */
  constructor(node: Node, secure: tls.ConnectionOptions | undefined, onEnd: (error: Error) => void) {
    this.url = node.url;
    this.#stream = open(node, secure, () => {
      this.heard = true;
    });
    this.#stream.on("data", (chunk: Buffer) => this.#read(chunk));
    const onLost = () => onEnd(new Error("the connection was lost"));
    this.#stream.on("end", onLost).on("close", onLost);
    this.#stream.on("error", (error: NodeJS.ErrnoException) => {
      if (!DISTRUST.test(error.code ?? "")) return onEnd(error);
      this.#stream.off("end", onLost).off("close", onLost);
      reportDistrust(node, () => onEnd(error)); // afterwards, because the error may end the program
    });
  }

  /** Writes all the frames of one turn of the event loop together. */
  send(data: string | Buffer): void {
    if (this.#output.length === 0) process.nextTick(() => this.#flush());
    this.#output.push(typeof data === "string" ? Buffer.from(data) : data);
  }

  #flush(): void {
    if (!this.#stream.destroyed) this.#stream.write(Buffer.concat(this.#output));
    this.#output = [];
  }

  close(): void {
    if (this.readyState === StompSocketState.CLOSED) return;
    this.readyState = StompSocketState.CLOSED;
    this.#stream.destroy();
    this.onclose?.({});
  }

  #read(chunk: Buffer): void {
    this.heard = true;
    this.#input.push(chunk);
    this.#missing -= chunk.length;
    if (this.#missing > 0) return;
    let rest = this.#input.length === 1 ? chunk : Buffer.concat(this.#input);
    for (let size; rest.length > 0 && !this.#stream.destroyed; rest = rest.subarray(size)) {
      size = rest[0] === LINE_FEED ? 1 : this.#takeFrame(rest);
      if (size === 0) break;
    }
    this.#input = rest.length > 0 ? [rest] : [];
  }

  /** Passes the first frame on, and returns its size, or 0 if it is incomplete. A node states each body's length. */
  #takeFrame(input: Buffer): number {
    const headSize = input.indexOf(END_OF_HEAD);
    const head = input.toString("utf8", 0, Math.max(headSize, 0));
    const [line = "", length = 0] = /\ncontent-length:(\d+)/.exec(head) ?? [];
    if (headSize < 0 && input.length > MAX_HEAD || Number(length) > MAX_BODY) {
      this.#stream.destroy(new Error("it does not answer in STOMP"));
      return 0;
    }
    const end = headSize + 2 + Number(length);
    this.#missing = headSize < 0 ? 1 : end + 1 - input.length;
    if (this.#missing > 0) return 0;
    if (head.startsWith("MESSAGE\n")) this.onDelivery?.(headersOf(head), input.subarray(headSize + 2, end));
    else this.onmessage?.({ data: `${head.replace(line, "")}\n\n\0` });
    return end + 1;
  }
}

/** A node repeats no header, and escapes only values. */
function headersOf(head: string): Record<string, string> {
  const headers: Record<string, string> = {};
  const hasEscapes = head.includes("\\");
  for (let start = head.indexOf("\n") + 1; start > 0;) {
    const colon = head.indexOf(":", start);
    const end = head.indexOf("\n", colon);
    const value = head.slice(colon + 1, end < 0 ? head.length : end);
    headers[head.slice(start, colon)] = hasEscapes ? value.replace(/\\./g, (escape) => UNESCAPED[escape]) : value;
    start = colon < 0 ? 0 : end + 1;
  }
  return headers;
}

/** A WebSocket passes on only whole messages, so it calls onBytes for their parts. */
function open({ url, host, port }: Node, secure: tls.ConnectionOptions | undefined, onBytes: () => void): Duplex {
  if (url.startsWith("ws")) {
    const options = { ...secure, perMessageDeflate: false } as ClientOptions;
    const webSocket = new WebSocket(url, "v12.stomp", options);
    // An earlier listener could take bytes away from ws.
    webSocket.once("upgrade", ({ socket }) => webSocket.once("open", () => socket.on("data", onBytes)));
    return createWebSocketStream(webSocket);
  }
  const target = { host, port, autoSelectFamily: true };
  const servername = net.isIP(host) ? undefined : host;
  return (secure ? tls.connect({ servername, ...secure, ...target }) : net.connect(target)).setNoDelay();
}

/**
 * Lets a node count this client as refused. Node.js checks a certificate only after the handshake, and then closes
 * without an alert, as a health check does. So the alert goes over a connection of its own, which carries nothing else.
 */
function reportDistrust({ host, port }: Node, done: () => void): void {
  const socket = net.connect({ host, port, autoSelectFamily: true, signal: AbortSignal.timeout(REPORT_MS) });
  socket.on("error", () => {}); // the caller reports the certificate's error
  socket.on("close", done);
  socket.resume().end(BAD_CERTIFICATE);
}
