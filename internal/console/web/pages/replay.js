// Sends messages from a history again. The node counts them first.

import { ApiError, streamLines } from "../lib/api.js";
import { command } from "../lib/command.js";
import { h, patch } from "../lib/dom.js";
import { count, localZone, moment, number, sentence, zoned } from "../lib/format.js";
import { param } from "../lib/route.js";
import { lacks } from "../lib/session.js";
import { targetWarning } from "../lib/target.js";
import { ask, dialog } from "../ui/dialog.js";
import { form } from "../ui/form.js";
import { button, notice } from "../ui/parts.js";
import { toast } from "../ui/toast.js";
import { questionIfTargetChanged } from "./queue-actions.js";

/** @import { Field, Values } from "../ui/form.js" */
/** @typedef {Partial<API.ReplayRequest>} Request */

/** How long a replay waits at a full queue, in milliseconds. It is the command's default. */
const waitWhenFull = 30_000;

/** @returns {Field[]} the times between which messages left, as the view has them */
export const periodFields = () => [
  { name: "since", label: "Since", half: true, value: param("since"), placeholder: "1h ago, or yesterday 17:30" },
  { name: "until", label: "Until", half: true, value: param("until"), placeholder: "now, or 09:40" },
];

/** @type {Field} */
const workField = {
  name: "work", label: "Replay as", choices: ["", "same work", "new work"],
  hint: "Same work keeps the IDs, for after a database restore. New work changes them, for after a bad release.",
};

/** @type {Field} */
const toField = { name: "to", label: "To", half: true, placeholder: "where they were" };

/** @type {Field[]} */
const nameFields = [
  { name: "name", label: "Name", placeholder: "needed to send messages a second time" },
  { name: "resume", label: "Continue the replay with this name, whatever it selects", type: "checkbox" },
];

/** @type {[RegExp, string][]} The node's advice names the flags of the command. */
const flagsAsFields = [
  [/--resume (\S+?)(?=,|$)/g, "the name $1 and “Continue the replay”"],
  [/--name\b/g, "name"],
  [/--id\b/g, "“Its ID”"],
];

/**
 * @param {API.Queue} q
 * @returns {Field[]}
 */
const fieldsFor = (q) => [
  ...q.kind === "topic" ? [
    { name: "subscription", label: "Subscription", half: true },
    { name: "id", label: "Its ID", half: true, placeholder: "if several have that name" },
  ] : [],
  ...periodFields(),
  { name: "selector", label: "Selector", value: param("selector"), placeholder: "all messages" },
  workField,
  { name: "reason", label: "Reason why they left", half: true, placeholder: "consumed" },
  toField,
  ...nameFields,
];

/**
 * @param {Values} v
 * @returns {Request}
 */
const requestOf = (v) => (v.resume ? { name: v.name, resume: true, wait_ms: waitWhenFull } : {
  subscription: v.subscription, subscription_id: v.id, since: zoned(v.since), until: zoned(v.until),
  selector: v.selector, reasons: v.reason.split(/[\s,]+/).filter(Boolean), to: v.to, name: v.name,
  same_work: v.work === "same work", new_work: v.work === "new work",
  wait_ms: waitWhenFull,
});

/**
 * @param {string} source
 * @param {Request} r
 */
const commandOf = (source, r) => command("msg replay", [r.subscription ? `${source}::${r.subscription}` : source], {
  id: r.subscription_id, since: r.since, until: r.until, selector: r.selector, reason: r.reasons?.join(","), to: r.to,
  [r.resume ? "resume" : "name"]: r.name, "same-work": r.same_work, "new-work": r.new_work, partial: r.partial,
  "dry-run": r.dry_run,
});

/**
 * @param {Request} request
 * @param {API.ReplayReport} r
 */
const targetOf = (request, r) =>
  request.to || (r.to_id ? `subscription ${request.subscription || r.to_id} of ${r.to}` : r.to);

/**
 * Makes a request, and returns its last report. It stops and returns nothing once progress has left the page.
 * @param {string} source
 * @param {Request} request
 * @param {HTMLElement} progress
 */
async function follow(source, request, progress) {
  /** @type {AsyncIterable<API.ReplayReport>} */
  const reports = streamLines(["queues", source, "replays"], {}, request);
  try {
    for await (const r of reports) {
      if (r.problem) throw new ApiError(r.problem.status, r.problem.detail);
      if (r.last) return r;
      if (!progress.isConnected) return undefined;
      patch(progress, r.state === "counting" ? `Counted ${count(r.total, "message")} so far`
        : `Sent ${number(r.sent)} of ${count(r.total, "message")}${r.full ? ", waiting for space" : ""}`);
    }
  } catch (error) {
    if (!(error instanceof ApiError)) throw error;
    throw new ApiError(error.status, flagsAsFields.reduce((text, change) => text.replace(...change), error.message));
  } finally {
    patch(progress);
  }
  throw new ApiError(0, "the answer was cut off");
}

/**
 * Sends what a preview has counted, and returns the sentence that reports it.
 * @param {string} source
 * @param {Request} request
 * @param {API.ReplayReport} plan
 * @param {HTMLElement} progress
 */
async function send(source, request, plan, progress) {
  const rest = "Some copies may have been sent. Repeat the replay to continue it: it sends each message once.";
  const done = await follow(source, request, progress).catch((error) => {
    if (!progress.isConnected) return undefined;
    throw [400, 409].includes(error.status) ? error : new Error(`${sentence(error.message)} ${rest}`);
  });
  if (!done) return toast(`The replay has stopped. ${rest}`, "warning");
  const skipped = done.skipped ? `, and skipped ${number(done.skipped)} because of a selector or a newer value` : "";
  const report = `Replayed ${count(done.sent - plan.sent, "message")} to ${targetOf(request, done)}${skipped}.`;
  const missing = plan.total - done.sent - done.skipped; // also those that went while the preview was open
  if (missing > 0) throw new Error(`${report} The history lost ${count(missing, "message")} before their turn.`);
  return report;
}

/**
 * Returns the notices that apply to a plan.
 * @param {string} source
 * @param {API.ReplayReport} plan
 * @param {boolean} picked is true if a person has picked the messages, so that others do not matter
 * @param {string} atTarget the target's warning
 */
function adviceOn(source, plan, picked, atTarget) {
  const began = `${plan.user} began this replay at ${moment(plan.began)}`;
  if (plan.state === "complete") {
    return [notice("warning", `${began}, and it is complete. To send its messages again, choose another name.`)];
  }
  const leftOut = Object.entries(plan.other_reasons ?? {}).map(([reason, n]) => `${number(n)} ${reason}`).join(", ");
  const notes = [
    plan.existed && `${began}. It continues after ${number(plan.sent)} sent.`,
    leftOut && !picked && `Left out because of why they left: ${leftOut}.`,
    plan.new_work && "Workers handle the copies again. What they send is skipped if it has the same ID as before.",
  ];
  const warnings = [
    plan.history_since && !picked && `The history is complete only since ${moment(plan.history_since)}.`,
    plan.restored && !picked &&
      `The cluster was restored at ${moment(plan.restored)}. The history lacks what left between the backup and then.`,
    plan.new_work && !picked && "All that left in this period is handled again, even if it was handled correctly.",
    plan.grouped && plan.to === source &&
      "The copies come after newer messages of their group. If that matters, replay them to another queue.",
    plan.repeats && "An earlier replay has sent some of these messages too.",
    atTarget,
  ];
  return [...notes.map((text) => text && notice("info", text)),
    ...warnings.map((text) => text && notice("warning", text))];
}

/**
 * Shows a preview above the form, to which Cancel returns.
 * @param {string} source
 * @param {Request} typed
 * @param {API.ReplayReport} plan
 * @param {{picked: boolean, closeForm: () => void}} from
 */
async function preview(source, typed, plan, { picked, closeForm }) {
  const request = { ...typed, as_of: plan.as_of, partial: Boolean(plan.history_since) };
  const left = plan.total - plan.sent - plan.skipped - plan.missing;
  const about = picked ? "Copies go behind the messages that wait."
    : `Replay ${plan.name}: ${count(plan.total, "message")} ${plan.reasons.join(" or ")} from ` +
    `${moment(plan.since) || "the start of the history"} until ${moment(plan.until)}.`;
  const warning = await targetWarning(plan.to, left);
  const advice = adviceOn(source, plan, picked, warning);
  if (plan.state === "complete" || plan.total === 0) {
    dialog("Nothing to replay", (close) =>
      [h("p", { class: "muted" }, about), advice, h("div", { class: "buttons" }, button("Back", close))]);
    return;
  }
  const progress = h("div", { class: "searching", role: "status" });
  ask({
    title: `Replay ${count(left, "message")} to ${targetOf(request, plan)}?`,
    label: request.partial && !picked ? "Replay what is there" : "Replay", about, after: [...advice, progress],
    loss: !picked && "Closing this dialog stops the replay, but takes no copy back.", stops: true,
    check: () => questionIfTargetChanged("Replay", { target: plan.to, messages: left, warning }),
    command: () => commandOf(source, request),
    run: async () => {
      const report = await send(source, request, plan, progress);
      if (report) closeForm();
      return report;
    },
  });
}

/**
 * @param {string} source
 * @param {{about: string, fields: Field[], picked?: Values}} how picked has the values that select the checked messages
 */
function askReplay(source, { about, fields, picked }) {
  const progress = h("div", { class: "searching", role: "status" });
  /** @param {Values} v */
  const requestFor = (v) => requestOf({ ...picked, ...v });
  dialog(`Replay from the history of ${source}`, (closeForm) => [
    h("p", { class: "muted" }, about),
    form({
      fields, label: "Preview", after: progress, buttons: button("Cancel", closeForm),
      command: (v) => commandOf(source, { ...requestFor(v), dry_run: true }),
      submit: async (v) => {
        const plan = await follow(source, { ...requestFor(v), dry_run: true, partial: true }, progress);
        if (!plan || !progress.isConnected) return;
        if (plan.total > 0 && plan.reasons.includes("consumed") && !v.work && !v.resume) {
          throw new Error("Choose whether to replay consumed messages as the same work or as new work.");
        }
        await preview(source, requestFor(v), plan, { picked: Boolean(picked), closeForm });
      },
    }),
  ]);
}

/**
 * Replays some records of a history.
 * @param {string} source
 * @param {API.MessageSummary[]} records
 */
export function askReplayOf(source, records) {
  const id = records[0].subscription_id ?? "";
  if (records.some((m) => (m.subscription_id ?? "") !== id)) {
    return toast("Select the messages of one subscription at a time.", "warning");
  }
  if (records.some((m) => ["moved", "dead-lettered"].includes(m.reason))) {
    return toast("A moved or dead-lettered message is in another queue now. Retry or move it there.", "warning");
  }
  const reason = [...new Set(records.map((m) => m.reason))].join(",");
  const selector = records.map((m) => m.selector).join(" OR ");
  const subscription = records[0].from.slice(`${source}::`.length);
  const picked = { subscription, id, reason, selector, since: "", until: "" };
  const about = `This sends copies of the ${count(records.length, "selected message")}.`;
  return askReplay(source, { about, fields: [workField, toField, ...nameFields], picked });
}

/**
 * @param {API.Queue} q
 * @param {string[]} granted the permissions that the user has on it
 */
export function replayButton(q, granted) {
  const about = `These fields choose the messages. A time without a zone is in ${localZone()}.`;
  return button("Replay a period", () => askReplay(q.name, { about, fields: fieldsFor(q) }),
    { lacks: lacks("manage", granted) || lacks("browse", granted) });
}
