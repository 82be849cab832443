// The list of policies, and their editor.

import { change, get, request, unless } from "../lib/api.js";
import { command } from "../lib/command.js";
import { h } from "../lib/dom.js";
import { beginEdit } from "../lib/edit.js";
import { count, lines, moment, sentence } from "../lib/format.js";
import { lacks, me } from "../lib/session.js";
import { ask } from "../ui/dialog.js";
import { Question } from "../ui/form.js";
import { list } from "../ui/list.js";
import { pairs } from "../ui/pairs.js";
import { button, facts, heading, muted, name } from "../ui/parts.js";

/** @type {API.PolicySetting[]} The settings that the node knows, once they have been loaded. */
let known = [];

/** @type {Record<string, [suffix: string, size: number][]>} */
const units = {
  milliseconds: [["d", 86_400_000], ["h", 3_600_000], ["m", 60_000], ["s", 1000], ["ms", 1]],
  bytes: [["GiB", 2 ** 30], ["MiB", 2 ** 20], ["KiB", 1024]],
};

/**
 * A setting's value as a person would write it, such as 30s for 30000.
 * @param {string} setting
 * @param {unknown} value
 */
function settingText(setting, value) {
  const scale = units[known.find((s) => s.name === setting)?.unit ?? ""];
  const unit = typeof value === "number" && value > 0 && scale?.find(([, size]) => value % size === 0);
  return unit ? `${Number(value) / unit[1]}${unit[0]}` : String(value);
}

/** Loads the descriptions of the settings, and returns the function that formats their values. */
export async function settingTexts() {
  if (known.length === 0) known = (await get(["policy-settings"])).settings;
  return settingText;
}

/**
 * @param {API.Policy} p
 * @returns {[string, string][]}
 */
const entriesOf = (p) => Object.entries(p.settings).map(([setting, value]) => [setting, settingText(setting, value)]);

/**
 * Describes what a change of policies may drop, or returns "".
 * @param {API.Risk} risk
 */
export function riskText({ messages, addresses }) {
  const more = addresses.length > 3 ? ` and ${addresses.length - 3} more` : "";
  return messages === 0 ? "" : "The change also applies to stored messages, and may drop up to " +
    `${count(messages, "message")} from ${addresses.slice(0, 3).join(", ")}${more} for good.`;
}

/** @type {(said: API.Risk, now: API.Risk, verb: string) => Question | undefined} */
export const questionIfWorse = (said, now, verb) =>
  (now.messages > said.messages
    ? new Question(`The earlier count is out of date. ${riskText(now)}`, `${verb} and drop whatever is there`, "drop")
    : undefined);

/**
 * @param {string} pattern
 * @param {string[]} assignments
 * @returns {Promise<API.PolicyPreview>}
 */
const preview = (pattern, assignments) => change("POST", ["policies", pattern, "preview"], { body: { assignments } });

/** @param {string} [pattern] the dialog asks for it if it is missing */
async function askEdit(pattern) {
  const old = pattern && await unless(beginEdit(["policies", pattern], (p) => Object.fromEntries(entriesOf(p))), 404);
  const patternField = {
    name: "pattern", label: "Pattern", required: true, placeholder: "orders.#",
    hint: "* matches one word of a name, and # any number of words. paid::webhooks is one subscription of a topic.",
  };
  /** @type {API.Risk} */
  let said;
  ask({
    title: pattern ? `${old ? "Edit" : "Add"} policy ${pattern}` : "Add a policy", label: "Save",
    command: (v) => command("policy set", [pattern ?? (v.pattern || "PATTERN"), ...lines(v.settings)], { new: !old }),
    fields: [...pattern ? [] : [patternField], {
      name: "settings", label: "Settings", rows: 5, required: true, hint: "One setting=value on each line.",
      placeholder: "max-messages=100000\nredelivery-delay=5s",
      value: old && entriesOf(old.data).map((entry) => entry.join("=")).join("\n"),
    }],
    after: h("details", {}, h("summary", {}, "All settings"), facts(known.map((s) => [s.name, s.description]))),
    check: async (v, accepted) => {
      if (!old && await unless(request("GET", ["policies", pattern ?? v.pattern]), 403, 404)) throw taken();
      const { risk } = await preview(pattern ?? v.pattern, lines(v.settings));
      if (accepted.length > 0) return questionIfWorse(said, risk, "Save");
      said = risk;
      return risk.messages > 0 ? new Question(riskText(risk), "Save and drop") : undefined;
    },
    run: async (v) => {
      const { settings } = await preview(pattern ?? v.pattern, lines(v.settings));
      const saved = await (old ? old.save(settings) : add(pattern ?? v.pattern, settings));
      return ["The policy was saved.", ...(saved.warnings ?? []).map(sentence)].join(" ");
    },
  });
}

const taken = () => new Error("this pattern already has a policy: edit that one");

/** @type {(pattern: string, body: unknown) => Promise<API.Policy>} */
const add = (pattern, body) => change("PUT", ["policies", pattern], { body, headers: { "If-None-Match": "*" } })
  .catch((error) => {
    throw error.status === 412 ? taken() : error;
  });

/** @param {string} pattern */
async function askDelete(pattern) {
  const { risk } = await preview(pattern, []);
  ask({
    title: `Delete policy ${pattern}`, label: "Delete",
    loss: `Its addresses lose these settings, and fall back to other policies or the defaults. ${riskText(risk)}`,
    check: async () => questionIfWorse(risk, (await preview(pattern, [])).risk, "Delete"),
    command: () => command("policy rm", [pattern]),
    run: () => change("DELETE", ["policies", pattern]).then(() => "The policy was deleted."),
  });
}

/**
 * @param {string} label
 * @param {() => Promise<void>} open reads from the node before it opens a dialog
 * @param {Parameters<typeof button>[2]} options
 */
function action(label, open, options) {
  return button(label, () => settingTexts().then(open), { ...options, lacks: lacks("manage", me.any_permissions) });
}

/**
 * The button that edits the policy of exactly one address, or adds it.
 * @param {string} address
 */
export const policyButton = (address) => action("Set its policy", () => askEdit(address), { small: true });

/** @type {import("../ui/table.js").Column<API.Policy>[]} */
const columns = [
  { title: "Pattern", sort: "pattern", cell: (p) => h("strong", {}, name(p.pattern)) },
  { title: "Settings", wraps: true, cell: (p) => pairs(entriesOf(p)) },
  { title: "Changed", sort: "changed", minor: true, cell: (p) => muted(moment(p.changed)) },
  {
    title: "",
    cell: (p) => [action("Edit", () => askEdit(p.pattern), { small: true }),
      action("Delete", () => askDelete(p.pattern), { small: true, kind: "danger" })],
  },
];

export function policiesPage() {
  return [
    heading("Policies", {
      about: "Limits, redelivery and expiry for the addresses that match a pattern. The more specific pattern wins.",
      actions: action("Add a policy", () => askEdit(), { kind: "primary" }),
    }),
    list({
      label: "policies", path: ["policies"], key: "policies", columns, words: "policy ls", prepare: settingTexts,
      none: ["No policies", "Every queue has the default settings."],
    }),
  ];
}
