// Requests whose queue for the reply does not exist. The node itself drops only the replies to a temporary queue.
import type { Send } from "./connection.js";
import { DELETED, NOT_FOUND, type RolledBack } from "./errors.js";
import { nameOf } from "./identity.js";
import { type Message, ORIGIN } from "./message.js";

const REMEMBERED = 1000;

/** Such a request gets no reply when it comes again. Otherwise it would hold up its worker for ever. */
export class GoneCallers {
  readonly #requests = new Set<string>();

  /** Remembers the requests whose replies have caused a rollback. */
  note(sends: Send[], error: RolledBack): void {
    if (error.condition !== NOT_FOUND && error.condition !== DELETED) return;
    const onlyOne = sends.length === 1 && error.condition === NOT_FOUND; // the text may spell its address differently
    for (const { address, request } of sends) {
      if (!request?.[ORIGIN]) continue;
      if (onlyOne || error.message.includes(JSON.stringify(nameOf(address)))) this.#requests.add(keyOf(request));
      const [oldest] = this.#requests;
      if (this.#requests.size > REMEMBERED) this.#requests.delete(oldest);
    }
  }

  has(request: Message): boolean {
    return this.#requests.has(keyOf(request));
  }
}

function keyOf({ replyTo, [ORIGIN]: origin }: Message): string {
  return `${origin?.here} ${origin?.position} ${replyTo}`;
}
