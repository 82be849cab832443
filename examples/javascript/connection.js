// One stompjs connection to one node, with promises in place of callbacks.
import { Client } from "@stomp/stompjs";
import { WebSocket } from "ws";

/** @import { IMessage, StompHeaders } from "@stomp/stompjs" */

const HEARTBEAT_MS = 1000;

/** An ERROR frame. The node closes the connection after it. */
export class Refusal extends Error {
  /** @param {StompHeaders} headers */
  constructor(headers) {
    super(headers.message);
    this.condition = headers["oncemq-condition"];
  }
}

/** A connection with at most one subscription. Await each call before the next. It does not reconnect. */
export class Connection {
  /** @type {Error | undefined} Why the connection has ended. Calls that wait throw it. */
  error;
  /** The token that names its transactions, once the node has accepted the login. */
  token = "";
  /** @type {IMessage[]} */
  #messages = [];
  #transactions = 0;
  #requests = 0;
  #silentMs = 0;
  #wake = () => {};
  #socket;
  #watchdog;

  /**
   * Starts to connect.
   * @param {string} url
   * @param {StompHeaders} login the credentials, and further headers of CONNECT
   * @param {number} silenceMs how long the node may send nothing
   */
  constructor(url, login, silenceMs) {
    this.#socket = new WebSocket(url);
    this.#socket.addEventListener("message", () => {
      this.#silentMs = 0;
    });
    this.client = new Client({
      webSocketFactory: () => this.#socket,
      connectHeaders: { ...login, "oncemq-token": "true" },
      reconnectDelay: 0,
      heartbeatIncoming: HEARTBEAT_MS,
      // stompjs checks heart-beats by the clock, so it blames the node when a handler has blocked the event loop.
      // The watchdog counts its own ticks instead.
      heartbeatToleranceMultiplier: Infinity,
      onConnect: ({ headers }) => {
        this.token = headers["oncemq-token"];
        this.#wake();
      },
      onStompError: ({ headers }) => this.abandon(new Refusal(headers)),
      onWebSocketError: ({ message }) => this.abandon(new Error(`${url}: ${message}`)),
      onWebSocketClose: () => this.abandon(new Error(`the connection to ${url} was lost`)),
    });
    this.#watchdog = setInterval(() => {
      this.#silentMs += HEARTBEAT_MS;
      if (this.#silentMs > silenceMs) this.abandon(new Error(`${url} is silent`));
    }, HEARTBEAT_MS);
    this.client.activate();
  }

  /** Waits until the node has accepted the login. */
  async ready() {
    await this.#until(() => this.token);
  }

  /**
   * Subscribes for one message at a time.
   * @param {string} destination
   * @param {StompHeaders} [headers]
   */
  async subscribe(destination, headers) {
    const all = { id: "worker", ...headers, ack: "client-individual", "prefetch-count": "1" };
    await this.#request((receipt) => this.client.subscribe(destination, (message) => {
      this.#messages.push(message);
      this.#wake();
    }, { ...all, receipt }));
  }

  /**
   * Returns the next message, or undefined once the signal is aborted.
   * @param {AbortSignal} signal
   */
  async receive(signal) {
    const wake = () => this.#wake();
    signal.addEventListener("abort", wake);
    try {
      await this.#until(() => signal.aborted || (!this.error && this.#messages.length > 0));
    } finally {
      signal.removeEventListener("abort", wake);
    }
    return signal.aborted ? undefined : this.#messages.shift();
  }

  /**
   * Ends the subscription of a message, which is STOMP's way to return it without a failure.
   * @param {IMessage} message
   */
  async release(message) {
    await this.#request((receipt) => this.client.unsubscribe(message.headers.subscription, { receipt }));
    this.#messages = [];
  }

  /** Begins a transaction. Its id is a name under which every node can find its outcome. */
  begin() {
    this.#transactions++;
    return this.client.begin(`${this.token}/${this.#transactions}`);
  }

  /**
   * Returns "committed", "rolled back" or "expired". The answer is final.
   * @param {string} id
   */
  async outcome(id) {
    const answer = await this.#request((receipt) =>
      this.client.publish({ destination: "$oncemq.outcome", headers: { "oncemq-tx": id, receipt } }));
    return answer["oncemq-outcome"].replace("-", " ");
  }

  /**
   * Disconnects in order, so that no failure is counted for a message that has arrived meanwhile.
   * @param {StompHeaders} headers of DISCONNECT
   */
  async close(headers) {
    this.client.disconnectHeaders = headers;
    this.client.deactivate();
    await this.#until(() => this.error);
  }

  /**
   * Ends the connection at once.
   * @param {Error} error
   */
  abandon(error) {
    if (this.error) return;
    this.error = error;
    clearInterval(this.#watchdog);
    this.#socket.terminate();
    this.#wake();
  }

  /**
   * Writes a frame, and returns the headers of its RECEIPT.
   * @param {(receipt: string) => void} write
   */
  async #request(write) {
    if (this.error) throw this.error;
    this.#requests++;
    const receipt = String(this.#requests);
    /** @type {StompHeaders[]} */
    const answers = [];
    this.client.watchForReceipt(receipt, ({ headers }) => {
      answers.push(headers);
      this.#wake();
    });
    write(receipt);
    await this.#until(() => answers.length > 0);
    return answers[0];
  }

  /** @param {() => unknown} done */
  async #until(done) {
    while (!done()) {
      if (this.error) throw this.error;
      await new Promise((resolve) => {
        this.#wake = () => resolve(undefined);
      });
    }
  }
}
