// Edits the cluster's definitions as one text, and shows the differences before anything is applied.

import { change, get } from "../lib/api.js";
import { command } from "../lib/command.js";
import { h, patch } from "../lib/dom.js";
import { count, number, sentence } from "../lib/format.js";
import { region } from "../lib/live.js";
import { lacks } from "../lib/session.js";
import { ask } from "../ui/dialog.js";
import { form } from "../ui/form.js";
import { badge, button, card, columns, empty, heading, muted, name, notice, padded } from "../ui/parts.js";
import { riskText } from "./policies.js";

const file = "definitions.yaml";
/** More changes than this would make the page slow. All of them are applied. */
const shownChanges = 200;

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
 * @param {{text: string, prune: boolean}} want
 * @param {API.Plan} plan
 * @param {HTMLElement} result
 */
function askApply(want, plan, result) {
  const removed = plan.changes.filter((c) => c.action === "remove" || c.in_use);
  const named = removed.slice(0, 10).map((c) => `\n${c.kind} ${c.name}${c.in_use && `, with ${c.in_use}`}`).join("");
  const removal = `This deletes for good:${named}${removed.length > 10 ? `\nand ${removed.length - 10} more` : ""}`;
  const force = removed.some((c) => c.in_use);
  ask({
    title: `Apply ${count(plan.changes.length, "change")}`, label: "Apply",
    about: "The changes are applied one by one. A new user has no password until you set one. The command needs the " +
      `text as ${file}, which Download saves.`,
    loss: [removed.length > 0 && removal, riskText(plan.risk), ...plan.warnings?.map(sentence) ?? []]
      .filter(Boolean).join("\n"),
    command: () => command("def apply", [file], { prune: want.prune, force }),
    run: async () => {
      let rest = plan;
      while (rest.changes.length > 0) {
        rest = await change("POST", ["definitions", "apply"], { body: { ...want, force, plan: rest.id } });
      }
      patch(result, empty("The cluster matches the text", undefined, "ok"));
      return `Applied ${count(plan.changes.length, "change")}.`;
    },
  });
}

/**
 * @param {{text: string, prune: boolean}} want
 * @param {HTMLElement} result
 */
async function compare(want, result) {
  /** @type {API.Plan} */
  const plan = await change("POST", ["definitions", "diff"], { body: want });
  const notes = [
    ...plan.warnings?.map((warning) => notice("warning", sentence(warning))) ?? [],
    ...[...plan.kept, riskText(plan.risk)].filter(Boolean).map((note) => notice("info", note)),
  ];
  const hidden = plan.changes.length - shownChanges;
  patch(result, plan.changes.slice(0, shownChanges).map(changeOf),
    plan.changes.length === 0 && empty("Nothing to change", "The cluster already matches the text.", "ok"),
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
  const editor = form({
    label: "Compare", lacks: lacks("manage"),
    fields: [
      { name: "text", label: "YAML or JSON", rows: 22, required: true },
      { name: "prune", label: "Remove what the text does not have", type: "checkbox" },
    ],
    command: (v) => command("def diff", [file], { prune: Boolean(v.prune) }),
    submit: (v) => compare({ text: v.text, prune: Boolean(v.prune) }, result),
  });
  editor.addEventListener("input", reset); // a comparison of an older text must not be applied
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
  const exported = region(async () => {
    text.value ||= (await get(["definitions"])).text;
    return undefined;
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
