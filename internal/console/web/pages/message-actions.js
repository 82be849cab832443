// Copies, moves and removes messages, which are named by their position.

import { change } from "../lib/api.js";
import { command } from "../lib/command.js";
import { count, number } from "../lib/format.js";
import { messagesLink, originOf } from "../lib/history.js";
import { go, href } from "../lib/route.js";
import { lacks, permissionsOn } from "../lib/session.js";
import { unreadWarning } from "../lib/unread.js";
import { ask } from "../ui/dialog.js";
import { button } from "../ui/parts.js";
import { toast } from "../ui/toast.js";
import { askReplayOf } from "./replay.js";

/** @typedef {{queue: string, incarnation: string, messages: API.MessageSummary[]}} Selection */

/**
 * @param {Selection} selection
 * @param {"Move" | "Copy" | "Remove"} verb
 */
function askMove({ queue, incarnation, messages }, verb) {
  const [word, done] = { Move: ["move", "moved"], Copy: ["copy", "copied"], Remove: ["rm", "removed"] }[verb];
  const what = messages.length === 1 ? "the message" : count(messages.length, "message");
  const position = messages.map((m) => m.position).join(",");
  const source = messages.every((m) => m.from === messages[0].from) ? messages[0].from : "";
  /** @type {import("../ui/dialog.js").Action} */
  const action = {
    title: `${verb} ${what}`, label: verb,
    loss: verb === "Remove" &&
      `This deletes ${what} from ${queue} for good${originOf(queue) ? "" : ", unless the queue keeps history"}.`,
    fields: verb === "Remove" ? [] : [{ name: "to", label: "To queue", required: true, value: source }],
    command: ({ to }) =>
      command(`msg ${word}`, verb === "Remove" ? [queue] : [queue, to || "TO"], { position, incarnation }),
    run: async ({ to }) => {
      // These numbers have 64 bits, which JavaScript's numbers cannot hold.
      const json = `{"incarnation":${incarnation},"positions":[${position}],"to":${JSON.stringify(to ?? "")},` +
        `"keep":${verb === "Copy"}}`;
      /** @type {API.Moved} */
      const result = await change("POST", ["queues", queue, "move"], { json });
      const taken = result.messages + (result.displaced ?? 0);
      const why = result.full ? `${to} is full` : "a consumer was faster";
      if (taken === 0) throw new Error(`nothing was changed: ${why}`);
      // The page of a single message has nothing to show any more.
      if (verb !== "Copy" && location.hash.startsWith(`${href(["queues", queue, "messages"])}/`)) {
        go(messagesLink(queue));
      }
      if (taken === messages.length) return taken === 1 ? `The message was ${done}.` : `${what} were ${done}.`;
      toast(`Only ${number(taken)} of ${what} could be ${done}: ${why}.`, "warning");
      return undefined;
    },
  };
  ask(verb === "Remove" ? action : { ...action, run: (values) => runOrWarn(action, values) });
}

/**
 * Asks again if nobody reads the target.
 * @param {import("../ui/dialog.js").Action} action
 * @param {import("../ui/form.js").Values} values
 */
async function runOrWarn(action, values) {
  const loss = await unreadWarning(values.to);
  if (!loss) return action.run(values);
  return ask({
    title: action.title, label: `${action.label} anyway`, loss,
    command: () => action.command(values), run: () => action.run(values),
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
