// Edits the cluster's definitions as one text, and shows the differences before anything is applied.

import { change, get, unless } from "../lib/api.js";
import { command } from "../lib/command.js";
import { h, patch } from "../lib/dom.js";
import { count, number, sentence } from "../lib/format.js";
import { region, reload } from "../lib/live.js";
import { lacks, me } from "../lib/session.js";
import { anyMessages, ask } from "../ui/dialog.js";
import { form, Question } from "../ui/form.js";
import { badge, button, card, columns, empty, heading, muted, name, notice, padded } from "../ui/parts.js";
import { questionIfWorse, riskText } from "./policies.js";

const file = "definitions.yaml";
/** More changes than this would make the page slow. All of them are applied. */
const shownChanges = 200;
/** The node refuses a text of this many characters, and a much longer one would not fit into the tab's storage. */
const draftLength = 2 << 20;
const pruneLabel = "Remove what the text does not have";

/** The key of an edit that is not applied yet. The tab keeps it through leaving the page, and through a reload. */
const draftKey = () => `oncemq-definitions-${me.user}`;

/** @param {API.PlannedChange} c */
function changeOf(c) {
  const [was, to] = [c.was, c.to].map((text) => text.split("\n").filter((line) => line && line !== "{}"));
  /** @type {(sign: string, tone: string) => (line: string) => HTMLElement} */
  const marked = (sign, tone) => (line) => h("code", { class: tone }, `${sign} ${line}`);
  const rows = [
    was.filter((line) => !to.includes(line)).map(marked("-", "critical")),
    to.flatMap((line) => (was.includes(line) ? marked(" ", "") : marked("+", "ok"))(line)),
  ].flat();
  const tone = (c.action === "add" && "ok") || (c.action === "remove" && "critical") || "info";
  return h("div", { class: "change" },
    h("div", { class: "row" }, badge(c.action, tone), muted(c.kind), h("strong", {}, name(c.name))),
    c.in_use && notice("warning", `It is in use: ${c.in_use}.`),
    rows.length > 0 && h("div", { class: "diff" }, rows));
}

/**
 * Returns what an interrupted attempt has left of a plan. If there are other changes by now, it returns the plan
 * itself, which the node refuses.
 * @param {{text: string, prune: boolean}} want
 * @param {API.Plan} plan
 */
async function remainder(want, plan) {
  /** @type {API.Plan} */
  const now = await change("POST", ["definitions", "diff"], { body: want });
  /** @param {API.PlannedChange} c */
  const keyOf = (c) => JSON.stringify({ ...c, in_use: undefined, mark: undefined });
  const shown = new Set(plan.changes.map(keyOf));
  return now.changes.every((c) => shown.has(keyOf(c))) ? now : plan;
}

/** @param {API.PlannedChange[]} changes */
const removalsOf = (changes) => changes.filter((c) => c.action === "remove" || c.in_use)
  .map((c) => `${c.kind} ${c.name}${c.in_use && `, with ${c.in_use}`}`);

/** @param {string[]} items */
const listed = (items) => items.slice(0, 10).join("\n") + (items.length > 10 ? `\nand ${items.length - 10} more` : "");

/**
 * @param {{text: string, prune: boolean}} want
 * @param {API.Plan} plan
 * @param {HTMLElement} result
 */
function askApply(want, plan, result) {
  const said = removalsOf(plan.changes);
  const marks = new Set(plan.changes.flatMap((c) => c.mark ?? []));
  const removal = said.length > 0 && `This deletes for good:\n${listed(said)}`;
  const force = plan.changes.some((c) => c.in_use);
  let rest = plan;
  ask({
    title: `Apply ${count(plan.changes.length, "change")}`, label: "Apply",
    about: "The changes are applied one by one. A new user has no password until you set one. The command needs the " +
      `text as ${file}, which Download saves.`,
    loss: [removal, riskText(plan.risk), ...plan.warnings?.map(sentence) ?? []].filter(Boolean).join("\n"),
    check: async () => {
      rest = await remainder(want, plan);
      const now = removalsOf(rest.changes);
      const withNew = removalsOf(rest.changes.filter((c) => c.mark && !marks.has(c.mark)));
      const changed = [...withNew, ...now.filter((item) => !said.includes(item))];
      const cause = withNew.length > 0 ? "New messages have arrived" : "The list above is out of date";
      const text = `${cause}. This now deletes:\n${listed([...new Set([...changed, ...now])])}`;
      return [changed.length > 0 ? new Question(text, "Apply and delete whatever is there", anyMessages) : undefined,
        questionIfWorse(plan.risk, rest.risk, "Apply")];
    },
    command: () => command("def apply", [file], { prune: want.prune, force }),
    run: async (_, takesAll) => {
      while (rest.changes.length > 0) {
        const limit = takesAll ? { force: true } : { force, marks: [...marks] };
        rest = await change("POST", ["definitions", "apply"], { body: { ...want, ...limit, plan: rest.id } });
      }
      sessionStorage.removeItem(draftKey());
      patch(result, empty("The text was applied", undefined, "ok"));
      return "The definitions were applied.";
    },
  });
}

/**
 * @param {{text: string, prune: boolean}} want
 * @param {HTMLElement} result
 * @param {() => boolean} isCurrent says whether the editor still has this text
 */
async function compare(want, result, isCurrent) {
  /** @type {(prune: boolean) => Promise<API.Plan>} */
  const diff = (prune) => change("POST", ["definitions", "diff"], { body: { ...want, prune } });
  const [plan, pruning] = await Promise.all([diff(want.prune), want.prune ? undefined : unless(diff(true), 400, 409)]);
  if (!isCurrent()) return;
  const spare = pruning?.changes.filter((c) => c.action === "remove") ?? [];
  const notes = [
    spare.length > 0 && notice("info", `The text lacks ${count(spare.length, "item")} of the cluster, such as ` +
      `${spare[0].kind} ${spare[0].name}. Only “${pruneLabel}” removes any.`),
    ...plan.warnings?.map((warning) => notice("warning", sentence(warning))) ?? [],
    ...[...plan.kept, riskText(plan.risk)].filter(Boolean).map((note) => notice("info", note)),
  ].filter(Boolean);
  const hidden = plan.changes.length - shownChanges;
  patch(result, plan.changes.slice(0, shownChanges).map(changeOf),
    plan.changes.length === 0 && empty("Nothing to change", "The cluster has all that is in the text.", "ok"),
    notes.length > 0 && padded(notes),
    plan.changes.length > 0 && h("footer", {},
      muted(count(plan.changes.length, "change"), hidden > 0 && `, of which ${number(hidden)} are not shown`),
      button("Apply", () => askApply(want, plan, result), { kind: "primary" })));
}

/** @param {string} text */
function download(text) {
  const url = URL.createObjectURL(new Blob([text], { type: "application/yaml" }));
  h("a", { href: url, download: file }).click();
  URL.revokeObjectURL(url);
}

export function definitionsPage() {
  const result = h("div");
  const reset = () => patch(result, empty("Nothing compared yet",
    "Edit the text or open a file, then compare. Nothing changes until you apply.", "definitions"));
  let edits = 0;
  const editor = form({
    label: "Compare", lacks: lacks("manage"),
    fields: [
      { name: "text", label: "YAML or JSON", rows: 22, required: true },
      { name: "prune", label: pruneLabel, type: "checkbox" },
    ],
    command: (v) => command("def diff", [file], { prune: Boolean(v.prune) }),
    submit: (v) => {
      const compared = edits;
      return compare({ text: v.text, prune: Boolean(v.prune) }, result, () => edits === compared);
    },
  });
  editor.addEventListener("input", () => {
    edits++;
    reset(); // a comparison of an older text must not be applied
    sessionStorage.setItem(draftKey(), text.value.slice(0, draftLength));
  });
  const text = /** @type {HTMLTextAreaElement} */ (editor.querySelector("textarea"));
  text.wrap = "off"; // keeps YAML's indentation readable, and spares the browser the wrapping of a long file
  const picker = h("input", {
    type: "file", accept: ".yaml,.yml,.json", hidden: true,
    onchange: async () => {
      text.value = await picker.files?.[0]?.text() ?? text.value;
      picker.value = "";
      text.dispatchEvent(new Event("input", { bubbles: true }));
    },
  });
  reset();
  text.value = sessionStorage.getItem(draftKey()) ?? "";
  const isResumed = Boolean(text.value);
  const discard = () => {
    sessionStorage.removeItem(draftKey());
    text.value = "";
    edits++;
    reset();
    return reload();
  };
  const exported = region(async () => {
    if (!text.value) {
      const { text: stored } = await get(["definitions"]);
      text.value ||= stored;
    }
    return isResumed && sessionStorage.getItem(draftKey()) &&
      notice("info", "This is your earlier edit, which is not applied. ", button("Discard", discard, { small: true }));
  }, { polls: false });
  return [
    heading("Definitions", {
      about: "Queues, topics, subscriptions, policies, roles and users as one file. It has no messages and no secrets.",
      actions: [button("Open a file", () => picker.click()), button("Download", () => download(text.value)), picker],
    }),
    exported,
    columns(card("Definitions", padded(editor)), card("Differences", result)),
  ];
}
