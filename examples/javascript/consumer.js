// A worker that handles each message in a transaction, and learns the outcome of every commit.
import { Connection, Refusal } from "./connection.js";

/** @import { IMessage, IPublishParams, StompHeaders } from "@stomp/stompjs" */

/**
 * @typedef {object} Options
 * @property {string[]} urls the WebSocket URLs of all nodes
 * @property {string} [login]
 * @property {string} [passcode]
 * @property {string} destination
 * @property {StompHeaders} [headers] more headers of SUBSCRIBE, such as a selector
 * @property {(tx: Transaction, message: IMessage) => unknown} handler may be async; must not call ack or nack
 * @property {(outcome: string, message: IMessage) => void} onOutcome is called once after each call of the handler,
 *   with "committed", "rolled back", "expired" or, only after stop, "unknown"
 * @property {(error: Error) => void} onError gets each error that the consumer recovers from
 * @property {number} [silenceMs] how long a node may send nothing before the consumer leaves it; 4,000 by default
 */

const MIN_PAUSE_MS = 100;
const MAX_PAUSE_MS = 5000;
/** How long a consumer that is stopping waits for the broker after its last handler. */
const GRACE_MS = 3000;
/** Refusals of a login or subscription that every node would repeat. */
const FINAL = ["unauthorized-access", "invalid-field", "not-allowed", "precondition-failed"];

/** A handler throws it if the error is not the message's fault. No failure is counted. */
export class RetryLater extends Error {}

/** A handler throws it to make its message a dead letter at once. */
export class Reject extends Error {}

/** Collects a handler's sends until the handler ends, so no time-out or reconnect can separate them. */
export class Transaction {
  /** @type {IPublishParams[]} */
  sends = [];
  ended = false;

  /**
   * Adds a text message. It throws if the handler has ended.
   * @param {string} destination
   * @param {string} body
   * @param {StompHeaders} [headers]
   */
  send(destination, body, headers) {
    if (this.ended) throw new Error("the transaction has ended: a handler must await all of its work");
    if (typeof body !== "string") throw new TypeError(`the body must be a string, not ${typeof body}`);
    this.sends.push({ destination, body, headers: { "amq-msg-type": "text", ...headers } });
  }
}

/** Handles the messages of one destination, one at a time. */
export class Consumer {
  #options;
  #stopping = new AbortController();
  /** @type {Connection | undefined} */
  #connection;
  /** @type {{id: string, message: IMessage} | undefined} A commit whose outcome is not known yet. */
  #inDoubt;
  /** @type {string[]} The tokens of its connections that the broker still keeps. */
  #tokens = [];
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  #grace;
  #graceOver = false;
  #handling = false;
  #hasSubscribed = false;
  /** Connections since the last subscription. */
  #reconnects = 0;
  /** Attempts in a row that were rolled back through no fault of their message. */
  #setbacks = 0;

  /** @param {Options} options */
  constructor(options) {
    if (options.urls.length === 0) throw new TypeError("give the URL of at least one node");
    if (typeof options.handler !== "function") throw new TypeError("the handler must be a function");
    this.#options = options;
  }

  /** Works until stop is called. It throws if the login, the subscription or the kind of handler is wrong. */
  async run() {
    const { urls, login = "", passcode = "", silenceMs = 4000 } = this.#options;
    try {
      for (let attempt = 0; this.#hasWork(); attempt++) {
        await this.#pause(Math.floor(this.#reconnects / urls.length));
        if (!this.#hasWork()) break;
        const headers = { login, passcode, ...this.#closeTokens() };
        this.#connection = new Connection(urls[attempt % urls.length], headers, silenceMs);
        await this.#use(this.#connection);
        this.#reconnects++;
      }
    } finally {
      this.#stopping.abort();
      clearTimeout(this.#grace);
      if (this.#inDoubt) this.#options.onOutcome("unknown", this.#inDoubt.message);
    }
  }

  /** Makes run return, after a running handler has finished and been committed. */
  stop() {
    if (this.#stopping.signal.aborted) return;
    this.#stopping.abort();
    if (!this.#handling) this.#startGrace();
  }

  #startGrace() {
    this.#grace ??= setTimeout(() => {
      this.#graceOver = true;
      this.#connection?.abandon(new Error("stopping without an answer from the broker"));
    }, GRACE_MS);
  }

  #hasWork() {
    return !this.#stopping.signal.aborted || (this.#inDoubt !== undefined && !this.#graceOver);
  }

  /**
   * Works until the connection ends or the consumer stops.
   * @param {Connection} connection
   */
  async #use(connection) {
    let subscribed = false;
    try {
      await connection.ready();
      this.#tokens = [...this.#tokens.filter((token) => this.#isInDoubt(token)), connection.token];
      await this.#resolve(connection);
      while (this.#hasWork()) {
        await connection.subscribe(this.#options.destination, this.#options.headers);
        subscribed = true;
        this.#hasSubscribed = true;
        this.#reconnects = 0;
        await this.#consume(connection);
      }
    } catch (error) {
      if (!connection.error || error !== connection.error) throw error;
      if (!subscribed && this.#isFinal(connection.error)) throw error;
      this.#options.onError(connection.error);
    } finally {
      await connection.close(this.#closeTokens());
    }
  }

  /** Returns the header that gives back the tokens whose outcomes are all known. Repeating it does no harm. */
  #closeTokens() {
    return { "oncemq-close-tokens": this.#tokens.filter((token) => !this.#isInDoubt(token)).join(",") };
  }

  /** @param {string} token */
  #isInDoubt(token) {
    return this.#inDoubt?.id.startsWith(token) ?? false;
  }

  /**
   * A queue that is missing at the start is probably a typo. One that is deleted later may come back.
   * @param {Error} error
   */
  #isFinal(error) {
    if (!(error instanceof Refusal)) return false;
    return FINAL.includes(error.condition) || (error.condition === "not-found" && !this.#hasSubscribed);
  }

  /**
   * Handles messages until the consumer stops, or has ended its subscription to release a message.
   * @param {Connection} connection
   */
  async #consume(connection) {
    for (;;) {
      const message = await connection.receive(this.#stopping.signal);
      // Holding the message during the pause lets other consumers reach those behind it.
      if (message?.headers.redelivered === "true") await this.#pause(this.#setbacks);
      if (!message || this.#stopping.signal.aborted) return;
      const tx = new Transaction();
      const failure = await this.#handle(tx, message);
      if (!failure && !connection.error) {
        await this.#commit(connection, tx, message);
        continue;
      }
      this.#options.onOutcome("rolled back", message);
      if (failure) this.#options.onError(failure);
      if (connection.error) throw connection.error; // the message has gone back to its queue
      if (failure instanceof RetryLater) {
        this.#setbacks++;
        await connection.release(message);
        return;
      }
      message.nack({ requeue: String(!(failure instanceof Reject)) });
    }
  }

  /**
   * Runs the handler, and returns its error if it fails.
   * @param {Transaction} tx
   * @param {IMessage} message
   */
  async #handle(tx, message) {
    let result;
    this.#handling = true;
    try {
      result = await this.#options.handler(tx, message);
    } catch (error) {
      return error instanceof Error ? error : new Error(String(error));
    } finally {
      tx.ended = true;
      this.#handling = false;
      if (this.#stopping.signal.aborted) this.#startGrace();
    }
    if (Object.prototype.toString.call(result).endsWith("Generator]")) {
      throw new TypeError("the handler is a generator, so its code has not run: use a plain or async function");
    }
    return undefined;
  }

  /**
   * @param {Connection} connection
   * @param {Transaction} tx
   * @param {IMessage} message
   */
  async #commit(connection, tx, message) {
    const { id, commit } = connection.begin();
    for (const send of tx.sends) {
      connection.client.publish({ ...send, headers: { ...send.headers, transaction: id } });
    }
    // The ACK comes last, because it asks for the next message, and a SEND may have to wait for space.
    message.ack({ transaction: id });
    this.#inDoubt = { id, message };
    commit();
    await this.#resolve(connection);
  }

  /** @param {Connection} connection */
  async #resolve(connection) {
    if (!this.#inDoubt) return;
    const { id, message } = this.#inDoubt;
    const outcome = await connection.outcome(id);
    this.#inDoubt = undefined;
    this.#setbacks = outcome === "committed" ? 0 : this.#setbacks + 1;
    this.#options.onOutcome(outcome, message);
  }

  /**
   * Waits for a time that doubles with each failure, or only briefly if the consumer is stopping.
   * @param {number} failures
   */
  async #pause(failures) {
    if (failures === 0) return;
    const totalMs = Math.min(MIN_PAUSE_MS * 2 ** (failures - 1), MAX_PAUSE_MS);
    for (let waitedMs = 0; waitedMs < totalMs; waitedMs += MIN_PAUSE_MS) {
      await new Promise((resolve) => setTimeout(resolve, MIN_PAUSE_MS));
      if (this.#stopping.signal.aborted) return;
    }
  }
}
