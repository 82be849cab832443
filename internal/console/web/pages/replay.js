// Sends messages from a history again. The node counts them and gives its warnings first, as it does for the command.

import { ApiError, streamLines } from "../lib/api.js";
import { command } from "../lib/command.js";
import { h, patch } from "../lib/dom.js";
import { count, localZone, moment, number, sentence, zoned } from "../lib/format.js";
import { param } from "../lib/route.js";
import { lacks } from "../lib/session.js";
import { ask, dialog } from "../ui/dialog.js";
import { form } from "../ui/form.js";
import { button, notice } from "../ui/parts.js";
import { toast } from "../ui/toast.js";

/** @import { Field, Values } from "../ui/form.js" */
/** @typedef {Partial<API.ReplayRequest>} Request */

/** How long a replay waits at a full queue, in milliseconds. It is the command's default. */
const waitWhenFull = 30_000;

/** @returns {Field[]} the times between which messages left, as the view has them */
export const periodFields = () => [
  { name: "since", label: "Since", half: true, value: param("since"), placeholder: "1h ago, or yesterday 17:30" },
  { name: "until", label: "Until", half: true, value: param("until"), placeholder: "now, or 09:40" },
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
  {
    name: "work", label: "Replay as", choices: ["", "same work", "new work"],
    hint: "Same work keeps the IDs, for after a database restore. New work changes them, for after a bad release.",
  },
  { name: "reason", label: "Reason why they left", half: true, placeholder: "consumed" },
  { name: "to", label: "To", half: true, placeholder: "where they were" },
  { name: "name", label: "Name", placeholder: "needed to send messages a second time" },
];

/**
 * @param {Values} v
 * @returns {Request}
 */
const requestOf = (v) => ({
  subscription: v.subscription, subscription_id: v.id, since: zoned(v.since), until: zoned(v.until),
  selector: v.selector, reasons: v.reason.split(/[\s,]+/).filter(Boolean), to: v.to, name: v.name,
  same_work: v.work === "same work", new_work: v.work === "new work",
  wait_ms: waitWhenFull, utc_offset_s: -60 * new Date().getTimezoneOffset(),
});

/**
 * @param {string} source
 * @param {Request} r
 */
const commandOf = (source, r) => command("msg replay", [r.subscription ? `${source}::${r.subscription}` : source], {
  id: r.subscription_id, since: r.since, until: r.until, selector: r.selector, reason: r.reasons?.join(","), to: r.to,
  name: r.name, "same-work": r.same_work, "new-work": r.new_work, partial: r.partial, "dry-run": r.dry_run,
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
 * Shows a preview above the form, to which Cancel returns.
 * @param {string} source
 * @param {Request} typed
 * @param {API.ReplayReport} plan
 * @param {() => void} closeForm
 */
function preview(source, typed, plan, closeForm) {
  const request = { ...typed, as_of: plan.as_of, partial: Boolean(plan.history_since) };
  const left = plan.total - plan.sent - plan.skipped - plan.missing;
  const about = `Replay ${plan.name}: ${count(plan.total, "message")} ${plan.reasons.join(" or ")} from ` +
    `${moment(plan.since) || "the start of the history"} until ${moment(plan.until)}.`;
  const advice = [
    ...(plan.notes ?? []).map((text) => notice("info", sentence(text))),
    ...(plan.warnings ?? []).map((text) => notice("warning", sentence(text))),
  ];
  if (plan.state === "complete" || plan.total === 0) {
    dialog("Nothing to replay", (close) =>
      [h("p", { class: "muted" }, about), advice, h("div", { class: "buttons" }, button("Back", close))]);
    return;
  }
  const progress = h("div", { class: "searching", role: "status" });
  ask({
    title: `Replay ${count(left, "message")} to ${targetOf(request, plan)}?`,
    label: request.partial ? "Replay what is there" : "Replay", about, after: [...advice, progress],
    loss: "Closing this dialog stops the replay, but takes no copy back.",
    command: () => commandOf(source, request),
    run: async () => {
      const report = await send(source, request, plan, progress);
      if (report) closeForm();
      return report;
    },
  });
}

/** @param {API.Queue} q */
function askReplay(q) {
  const progress = h("div", { class: "searching", role: "status" });
  dialog(`Replay from the history of ${q.name}`, (close) => [
    h("p", { class: "muted" }, "These fields choose the messages, whatever is selected in the list. " +
      `A time without a zone is in ${localZone()}.`),
    form({
      fields: fieldsFor(q), label: "Preview", after: progress, buttons: button("Cancel", close),
      command: (v) => commandOf(q.name, { ...requestOf(v), dry_run: true }),
      submit: async (v) => {
        const plan = await follow(q.name, { ...requestOf(v), dry_run: true, partial: true }, progress);
        if (!plan || !progress.isConnected) return;
        if (plan.total > 0 && plan.reasons.includes("consumed") && !v.work) {
          throw new Error("Choose whether to replay consumed messages as the same work or as new work.");
        }
        preview(q.name, requestOf(v), plan, close);
      },
    }),
  ]);
}

/**
 * @param {API.Queue} q
 * @param {string[]} granted the permissions that the user has on it
 */
export function replayButton(q, granted) {
  return button("Replay", () => askReplay(q), { lacks: lacks("manage", granted) || lacks("browse", granted) });
}
