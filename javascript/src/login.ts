// Passwords and access tokens.
import { randomBytes } from "node:crypto";
import { Connection } from "./connection.js";
import { Deadline } from "./deadline.js";
import { describe, isOverLimit, lost } from "./errors.js";
import type { Node, Settings } from "./settings.js";

const TIMEOUT_MS = 10_000; // for the token source, and for showing a token

/** Returns 32 random hex digits. */
export function randomName(): string {
  return randomBytes(16).toString("hex");
}

/** A client's credentials. */
export class Login {
  readonly #settings: Settings;
  /** A login extends the earlier ones on its node that have the same lease. */
  readonly #lease = randomName();
  #latest = "";
  #accepted = false;

  constructor(settings: Settings) {
    this.#settings = settings;
  }

  /** Returns the headers for CONNECT. It throws Unavailable if there is no token, or the reason of until. */
  async headers(until: Deadline): Promise<{ login: string; passcode: string }> {
    const { user = "", password = "", token } = this.#settings;
    if (!token) return { login: user, passcode: password };
    try {
      const text = await new Deadline(TIMEOUT_MS, until).during((limit) => limit.race(Promise.resolve(token())));
      if (typeof text !== "string" || !/^\s*\S+\s*$/.test(text)) throw new TypeError("it must return the token");
      this.#latest = text.trim();
    } catch (error) {
      if (until.passed) throw until.reason;
      const failure = lost(`the token source failed: ${describe(error)}`);
      if (!this.#latest) throw failure;
      this.#settings.onError(failure);
    }
    // With renews, a node takes an expired token for a passing problem, so that the client tries again.
    return { login: `lease=${this.#lease}${this.#accepted ? ",renews=1" : ""}`, passcode: this.#latest };
  }

  /** Keeps a connection open beyond the token that it has shown, by showing each new one on a second connection. */
  async keepRenewed({ node, ended }: Connection, shown: string): Promise<void> {
    this.#accepted = true;
    while (this.#settings.token) {
      // A source may keep a token until near its end, so it is asked whenever half of the remaining time has passed.
      await ended.sleep(Math.min(Math.max((expiry(shown) - Date.now()) / 2, 1000), 3_600_000));
      if (ended.passed) return;
      try {
        const headers = await this.headers(ended);
        if (headers.passcode !== shown) await this.#show(node, headers, ended);
        shown = headers.passcode;
      } catch (error) {
        if (!ended.passed) this.#settings.onError(lost(`cannot show a new access token: ${describe(error)}`));
      }
    }
  }

  async #show(node: Node, login: Record<string, string>, until: Deadline): Promise<void> {
    const second = new Connection(node, this.#settings, { ...login, "oncemq-client": `${randomName()}/1` }, TIMEOUT_MS);
    try {
      await until.race(second.ready);
    } catch (error) {
      if (!isOverLimit(error)) throw error; // a node takes the token before it counts the connections
    } finally {
      await second.close(this.#settings.silence);
    }
  }
}

/** Returns when a token claims to expire, in ms since 1970, or Infinity. */
function expiry(token: string): number {
  try {
    return JSON.parse(Buffer.from(token.split(".")[1], "base64url").toString()).exp * 1000 || Infinity;
  } catch {
    return Infinity;
  }
}
