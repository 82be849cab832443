// Copies, moves and removes messages, which are named by their position.

import { change, isInDoubt, unless } from "../lib/api.js";
import { sendOnce, unfinished } from "../lib/attempt.js";
import { command } from "../lib/command.js";
import { count, number } from "../lib/format.js";
import { messagesLink, originOf } from "../lib/history.js";
import { go, href } from "../lib/route.js";
import { lacks, permissionsOn } from "../lib/session.js";
import { targetWarning } from "../lib/target.js";
import { ask } from "../ui/dialog.js";
import { Question } from "../ui/form.js";
import { button } from "../ui/parts.js";
import { toast } from "../ui/toast.js";
import { askReplayOf } from "./replay.js";
import { questionAfterDoubt } from "./send.js";

/** @typedef {{queue: string, incarnation: string, messages: API.MessageSummary[]}} Selection */

/** @type {(queue: string, messages: number) => string} */
const gone = (queue, messages) => `${count(messages, "message")} had left ${queue} or gone to a consumer`;

/** Returns a function that copies with a key. Below feature level 11 it has none, and repeats no unknown result. */
function copier() {
  let inDoubt = false;
  /** @type {(copy: unknown, post: (key?: string) => Promise<API.Moved>) => Promise<API.Moved>} */
  const copyOnce = async (copy, post) => {
    if (inDoubt) throw new Error("the last attempt may have taken effect; close this dialog, and check first");
    return await unless(sendOnce(copy, ({ key }) => post(key)), 501) ?? post().catch((error) => {
      inDoubt = isInDoubt(error);
      throw error;
    });
  };
  return copyOnce;
}

/**
 * @param {Selection} selection
 * @param {"Move" | "Copy" | "Remove"} verb
 */
function askMove({ queue, incarnation, messages }, verb) {
  const [word, done] = { Move: ["move", "moved"], Copy: ["copy", "copied"], Remove: ["rm", "removed"] }[verb];
  const what = messages.length === 1 ? "the message" : count(messages.length, "message");
  const position = messages.map((m) => m.position).join(",");
  const source = messages.every((m) => m.from === messages[0].from) ? messages[0].from : "";
  const copyOnce = copier();
  /** @param {string} to */
  const identity = (to) => [verb, incarnation, position, to];
  ask({
    title: `${verb} ${what}`, label: verb,
    loss: verb === "Remove" &&
      `This deletes ${what} from ${queue} for good${originOf(queue) ? "" : ", unless the queue keeps history"}.`,
    fields: verb === "Remove" ? [] : [{ name: "to", label: "To queue", required: true, value: source }],
    command: ({ to }) => command(`msg ${word}`, verb === "Remove" ? [queue] : [queue, to || "TO"],
      { position, incarnation, key: unfinished(identity(to))?.key }),
    check: async ({ to }) => {
      if (to === queue) throw new Error("choose another queue, because this one is the source");
      const warning = to && await targetWarning(to, messages.length);
      const attempt = unfinished(identity(to));
      return [warning ? new Question(warning, `${verb} anyway`) : undefined,
        attempt && await questionAfterDoubt(to.split("::")[0], attempt.since)];
    },
    run: async ({ to }) => {
      // These numbers have 64 bits, which JavaScript's numbers cannot hold.
      const fields = `"incarnation":${incarnation},"positions":[${position}],"to":${JSON.stringify(to ?? "")}`;
      const post = (key = "") => change("POST", ["queues", queue, "move"],
        { json: `{${fields},"keep":${verb === "Copy"},"key":${JSON.stringify(key)}}` });
      /** @type {API.Moved} */
      const result = await (verb === "Copy" ? copyOnce(identity(to), post) : post());
      const taken = result.messages + (result.displaced ?? 0);
      const why = result.full ? `${to} is full` : gone(queue, messages.length - taken);
      if (taken === 0) throw new Error(`nothing was changed: ${why}`);
      // The page of a single message has nothing to show any more.
      if (verb !== "Copy" && location.hash.startsWith(`${href(["queues", queue, "messages"])}/`)) {
        go(messagesLink(queue));
      }
      const report = taken === messages.length ? `${taken === 1 ? "The message was" : `${what} were`} ${done}.`
        : `Only ${number(taken)} of ${what} could be ${done}: ${why}.`;
      if (result.displaced) return toast(`${report} ${to} dropped ${number(result.displaced)} at once.`, "warning");
      return taken === messages.length ? report : toast(report, "warning");
    },
  });
}

/**
 * @param {Selection} selection
 * @param {{lacks: string, small?: boolean}} options
 */
export function messageActions(selection, options) {
  const remove = button("Remove", () => askMove(selection, "Remove"), { ...options, kind: "danger" });
  const source = originOf(selection.queue);
  if (source) return [button("Replay", () => askReplayOf(source, selection.messages), options), remove];
  return [button("Copy", () => askMove(selection, "Copy"), options),
    button("Move", () => askMove(selection, "Move"), options), remove];
}

/**
 * Says why the user may not use those buttons in a queue or history, or returns "".
 * @param {string} queue
 */
export async function lacksForActions(queue) {
  return lacks(originOf(queue) ? "manage" : "consume", await permissionsOn(originOf(queue) || queue));
}
