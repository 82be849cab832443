// One stompjs connection to one node, in the mode that docs/reference/stomp-extensions.md describes.
import { Client, type StompHeaders, Versions } from "@stomp/stompjs";
import { Deadline } from "./deadline.js";
import { brokerError, describe, lost, type OncemQError, Refused } from "./errors.js";
import { learnNodes, type Node, type Settings } from "./settings.js";
import { Socket } from "./socket.js";

const TICK_MS = 500;
const MAX_NAME = 255; // a node keeps no more
const OLD_RELEASE = /^OncemQ\/v0\.[1-8]\./; // a build from source has "devel" or v0.0.0, whatever its age
const ESCAPES: Record<string, string> = { "\\": "\\\\", "\r": "\\r", "\n": "\\n", ":": "\\c" };

/** The scheme, the port, a certificate or the node's version is wrong. Another node may do better. */
export class Misconfigured extends Refused {}

/** An encoded message. */
export interface Send {
  address: string;
  sections: Buffer;
  isReply?: boolean;
  /** Makes a topic refuse the message for as long as nothing would keep it. */
  isFromOutbox?: boolean;
}

/** It does not reconnect. The node closes it after any refusal. */
export class Connection {
  /** Passes when the connection ends, with an OncemQError as its reason. */
  readonly ended = new Deadline();
  /** Settles when the node has answered the login. */
  readonly ready: Promise<void>;
  readonly stomp: Client;
  /** The transaction token, from which it makes the IDs of its transactions. */
  token = "";
  /** The number of the node's cluster, or 0 if the node is too old to tell. */
  cluster = 0;
  /** How many outcomes of the token the program may still ask for. */
  doubts = 0;
  /** The ID of the transaction whose rollback has ended the connection. */
  refusedCommit?: string;
  readonly #socket: Socket;
  /** What takes the messages of each subscription, by its ID. */
  readonly #subscribers = new Map<string, (headers: StompHeaders, body: Buffer) => void>();
  /** Where the sends of its latest commit go. */
  #addresses: string[] = [];
  #transactions = 0;
  #receipts = 0;
  #takesReports = false;

  /** The node may take loginMs to answer the login. */
  constructor(readonly node: Node, settings: Settings, connectHeaders: StompHeaders, loginMs: number) {
    this.#socket = new Socket(node, settings.tls, (error) => this.#onSocketEnd(error));
    this.#socket.onDelivery = (headers, body) => this.#subscribers.get(headers.subscription)?.(headers, body);
    this.stomp = new Client({
      webSocketFactory: () => this.#socket,
      stompVersions: new Versions([Versions.V1_2]),
      connectHeaders: { ...connectHeaders, ...settings.name && { "oncemq-name": settings.name.slice(0, MAX_NAME) } },
      reconnectDelay: 0,
      heartbeatIncoming: 2 * TICK_MS, // a node sends twice as often as it is asked to
      heartbeatOutgoing: settings.heartbeat,
      heartbeatToleranceMultiplier: Infinity, // see #watch
      onStompError: ({ headers }) => {
        if (headers["oncemq-outcome"] === "rolled-back") this.refusedCommit = headers["receipt-id"];
        const code = headers["oncemq-condition"];
        const destination = this.#addresses[Number(headers["oncemq-send"]) - 1];
        const details = { destination, fullAddress: headers["oncemq-full"] };
        const text = String(headers.message).replaceAll("\\c", ":"); // stompjs reads no escapes before the login
        this.abandon(code ? brokerError(text, code, details) : new Misconfigured(`${node.url}: ${text}`));
      },
    });
    this.ready = this.ended.race(new Promise((resolve) => {
      this.stomp.onConnect = ({ headers }) => {
        this.token = headers["oncemq-token"] ?? "";
        this.cluster = Number(headers["oncemq-cluster"]) || 0;
        this.#takesReports = "oncemq-outbox-reports" in headers;
        learnNodes(settings, headers["oncemq-nodes"]);
        if (headers["oncemq-client"] && !OLD_RELEASE.test(headers.server)) resolve();
        else this.abandon(new Misconfigured(`${node.url} runs ${headers.server}: upgrade to OncemQ v0.9.0 or later`));
      };
    }));
    const tickMs = Math.min(TICK_MS, Math.ceil(settings.silence / 6)); // a node is left up to one tick late
    this.#watch(tickMs, () => this.stomp.connected ? settings.silence : loginMs);
    this.stomp.activate();
  }

  /** Leaves a silent node. It counts ticks, because a clock would blame the node for a blocked event loop. */
  #watch(tickMs: number, limit: () => number): void {
    let silentMs = 0;
    const timer = setInterval(() => {
      silentMs = this.#socket.heard ? 0 : silentMs + tickMs;
      this.#socket.heard = false;
      if (silentMs >= limit()) this.abandon(lost(`${this.node.url} is silent`));
    }, tickMs);
    this.ended.onPassed(() => clearInterval(timer));
  }

  #onSocketEnd(error: NodeJS.ErrnoException): void {
    const text = `${this.node.url}: ${describe(error)}`;
    const wrong = !this.stomp.connected && /CERT|SSL|TLS|UNABLE_TO|EPROTO|HPE_/.test(error.code ?? "");
    this.abandon(wrong ? new Misconfigured(text, { cause: error }) : lost(text));
  }

  /** Returns a transaction ID that has never been used. */
  nextId(): string {
    return `${this.token}/${++this.#transactions}`;
  }

  /**
   * Writes a whole transaction, and waits for its commit. A send waits for a full address for waitMs.
   *
   * The frames do not go through stompjs, which cannot ask for the receipt of a COMMIT, and would copy each body.
   */
  commit(id: string, sends: Send[], acks: StompHeaders[], waitMs: number): Promise<unknown> {
    this.#addresses = sends.map(({ address }) => address);
    return this.request((receipt) => {
      const member = `transaction:${id}\n`;
      let text = `BEGIN\n${member}\n\0`;
      for (const { address, sections, isReply, isFromOutbox } of sends) {
        text += `SEND\n${member}destination:${address.replace(/[\\\r\n:]/g, (special) => ESCAPES[special])}\n`;
        if (isReply || acks.length > 0) text += "oncemq-drop-if-gone:true\n"; // or the request would come for ever
        if (isFromOutbox) text += "oncemq-outbox:true\n";
        this.#socket.send(`${text}oncemq-wait:${Math.ceil(waitMs)}\ncontent-length:${sections.length}\n\n`);
        this.#socket.send(sections);
        text = "\0";
      }
      for (const { ack } of acks) text += `ACK\n${member}id:${ack}\n\n\0`;
      this.#socket.send(`${text}COMMIT\n${member}receipt:${receipt}\n\n\0`);
    }, id);
  }

  /** Asks for a subscription's next messages. With drain, it takes that request back, except for available ones. */
  ask(subscription: string, drain: boolean, count = 1, receipt = ""): void {
    const more = (count > 1 ? `oncemq-count:${count}\n` : "") + (receipt && `receipt:${receipt}\n`);
    const target = `destination:$oncemq.next\nsubscription:${subscription}\n`;
    this.#socket.send(`SEND\n${target}oncemq-drain:${drain}\n${more}\n\0`);
  }

  /** Sends a relay's report, if the node takes those. */
  reportBlocked(text: string): void {
    if (this.#takesReports) this.#socket.send(`SEND\ndestination:$oncemq.outbox\n\n${text}\0`);
  }

  /** Subscribes, and returns the headers of the RECEIPT. */
  subscribe(
    address: string, headers: StompHeaders & { id: string }, onMessage: (headers: StompHeaders, body: Buffer) => void,
  ): Promise<StompHeaders> {
    this.#subscribers.set(headers.id, onMessage);
    return this.request((receipt) => this.stomp.subscribe(address, () => {}, { ...headers, receipt }));
  }

  /** Ends a subscription, and waits until its messages are back. */
  unsubscribe(id: string): Promise<unknown> {
    this.#subscribers.delete(id);
    return this.request((receipt) => this.stomp.unsubscribe(id, { receipt }));
  }

  /** Has write send a frame, and returns the headers of its RECEIPT. It throws if the connection ends first. */
  request(write: (receipt: string) => void, receipt = String(++this.#receipts)): Promise<StompHeaders> {
    return this.ended.race(new Promise((resolve) => {
      if (this.ended.passed) return;
      this.stomp.watchForReceipt(receipt, ({ headers }) => resolve(headers));
      write(receipt);
    }));
  }

  /** Disconnects in order, so that no failure is counted for its messages. It waits for at most ms. */
  async close(ms: number, headers: StompHeaders = {}): Promise<void> {
    this.stomp.disconnectHeaders = headers;
    if (!this.ended.passed) void this.stomp.deactivate();
    await this.ended.sleep(ms);
    this.abandon(lost("the connection is closed"));
  }

  /** Ends the connection at once. */
  abandon(error: OncemQError): void {
    this.#socket.close();
    this.ended.pass(error);
  }
}
