// Open, prepared and heuristically decided transactions, and the outcome of any other.

import { change, get } from "../lib/api.js";
import { command } from "../lib/command.js";
import { h } from "../lib/dom.js";
import { count, duration, moment, number } from "../lib/format.js";
import { region, setParams } from "../lib/live.js";
import { href, param } from "../lib/route.js";
import { lacks } from "../lib/session.js";
import { ask } from "../ui/dialog.js";
import { form } from "../ui/form.js";
import { list } from "../ui/list.js";
import { badge, button, facts, heading, mono, muted, name, notice, padded, tabs } from "../ui/parts.js";
import { figure } from "../ui/table.js";

/** @import { Column } from "../ui/table.js" */

/** @param {Record<string, number>} [byAddress] */
const sum = (byAddress) => Object.values(byAddress ?? {}).reduce((a, b) => a + b, 0);

/** @param {Record<string, number>} [byAddress] */
function work(byAddress) {
  const all = Object.entries(byAddress ?? {});
  if (all.length === 0) return figure(0);
  return h("div", { class: "stack" }, all.slice(0, 3).map(([address, n]) =>
    h("span", {}, `${number(n)} × `, name(address, href(["queues", address])))),
  all.length > 3 && muted(`and ${all.length - 3} more`));
}

/**
 * @param {API.Transaction} t
 * @param {"commit" | "rollback" | "forget"} action
 */
function askDecide(t, action) {
  const [sends, holds] = [count(sum(t.sends), "sent message"), count(sum(t.holds), "received message")];
  const risk = "You decide in place of its owner. If its database decides the other way, the two will disagree.";
  const [label, loss, result] = {
    commit: ["Commit", `This stores ${sends} and consumes ${holds} for good. ${risk}`, "committed"],
    rollback: ["Roll back", `This discards ${sends} for good and releases ${holds}. ${risk}`, "rolled back"],
    forget: ["Forget", "This deletes the record of the decision, so its owner can no longer learn of it.", "forgotten"],
  }[action];
  ask({
    title: `${label} ${t.xid}`, label, loss,
    command: () => command(`tx ${action}`, [t.xid], { user: t.user }),
    run: async () => {
      /** @type {API.Outcome} */
      const { why } = await change("POST", ["transactions", action], { query: { user: t.user, xid: t.xid } });
      return `The transaction was ${result}${why ? `: ${why}` : ""}.`;
    },
  });
}

/** @type {(label: string, t: API.Transaction, action: Parameters<typeof askDecide>[1]) => HTMLElement} */
const decision = (label, t, action) =>
  button(label, () => askDecide(t, action), { small: true, lacks: lacks("manage") });

/** @param {{user: string, client: string}} t */
const owner = (t) => h("div", { class: "stack" }, name(t.user), h("small", {}, name(t.client)));

/** @type {Column<API.OpenTransaction>[]} */
const openColumns = [
  { title: "ID", cell: (t) => (t.id ? name(t.id, href(["transactions"], { id: t.id })) : muted("none")) },
  { title: "Owner", sort: "user", cell: owner },
  { title: "Sends", minor: true, cell: (t) => work(t.sends) },
  { title: "Holds", minor: true, cell: (t) => work(t.holds) },
  { title: "Age", sort: "age_s", numeric: true, cell: (t) => duration(t.age_s) },
  { title: "Idle", sort: "idle_s", numeric: true, cell: (t) => duration(t.idle_s) },
  { title: "State", cell: (t) => (t.reason ? badge(`failed: ${t.reason}`, "warning") : badge("open", "info")) },
];

/** @type {Column<API.Transaction>} */
const xidColumn = {
  title: "XID", sort: "xid",
  cell: (t) => [name(t.xid, href(["transactions", t.heuristic ? "heuristic" : "prepared"], { id: t.xid })),
    !t.heuristic && t.age_s >= 60 && badge("in doubt", "warning")],
};

/** @type {Column<API.Transaction>[]} */
const preparedColumns = [
  xidColumn,
  { title: "Owner", sort: "user", cell: owner },
  { title: "Sends", minor: true, cell: (t) => work(t.sends) },
  { title: "Holds", minor: true, cell: (t) => work(t.holds) },
  { title: "Age", sort: "age_s", numeric: true, cell: (t) => duration(t.age_s) },
  { title: "", cell: (t) => [decision("Commit", t, "commit"), decision("Roll back", t, "rollback")] },
];

/** @type {Column<API.Transaction>[]} */
const heuristicColumns = [
  xidColumn,
  { title: "Owner", sort: "user", cell: owner },
  { title: "Decision", sort: "state", cell: (t) => badge(t.state, t.state === "committed" ? "ok" : "warning") },
  { title: "Decided", sort: "decided-at", minor: true, cell: (t) => moment(t["decided-at"]) },
  { title: "", cell: (t) => decision("Forget", t, "forget") },
];

const lists = new Map([
  ["Open", () => list({
    label: "transactions", path: ["cluster", "transactions"], key: "transactions", columns: openColumns,
    words: "tx open", usual: ["With work", ["empty=false"]], filters: { Empty: ["empty=true"] },
    none: ["No open transactions with work",
      "Most transactions end within milliseconds, so only slow ones appear here."],
  })],
  ["Prepared", () => list({
    label: "transactions", path: ["transactions"], key: "transactions", where: ["heuristic=false"], words: "tx ls",
    columns: preparedColumns, sort: "-age_s",
    none: ["No prepared transactions", "A two-phase transaction waits here between its prepare and its decision."],
  })],
  ["Heuristic", () => list({
    label: "transactions", path: ["transactions"], key: "transactions", where: ["heuristic=true"], words: "tx ls",
    columns: heuristicColumns,
    none: ["No heuristic decisions", "A transaction that an operator decided stays here until its owner is told."],
  })],
]);

/** @type {Map<string, [import("../ui/parts.js").Tone, string, string]>} */
const meanings = new Map([
  ["committed", ["ok", "Committed.", "All of its sends and acknowledgements took effect, once."]],
  ["rolled-back", ["warning", "Rolled back.", "None of it took effect, and it can never commit."]],
  ["open", ["info", "Not decided.", "Nothing has taken effect so far, and its client can still commit it."]],
  ["prepared", ["info", "Prepared.", "It waits for its owner or an operator to commit or roll back."]],
  ["expired", ["warning", "No record.", "This does not mean that it was rolled back."]],
]);

/** @param {{state: string} & Partial<API.Outcome>} o */
function verdict(o) {
  const [tone, state, meaning] = meanings.get(o.state) ?? ["info", o.state, ""];
  return [notice(tone, h("strong", {}, state), ` ${meaning}`), facts([
    ["ID", o.id && mono(o.id)], ["XID", o.xid && mono(o.xid)], ["Owner", o.user], ["Reason", o.reason],
    ["Decided", moment(o["decided-at"])], ["Why", o.why], ["Retention", o.retention],
  ])];
}

async function outcome() {
  const id = param("id").trim();
  if (!id) return undefined;
  /** @type {{transactions: API.Transaction[]}} */
  const { transactions } = await get(["transactions"], { where: `xid=${id}` });
  if (transactions.length > 0) return padded(transactions.map(verdict));
  if (/^[0-9a-f]{32}\/\d/i.test(id)) return padded(verdict(await get(["outcomes", id])));
  return padded(notice("warning", "No prepared or heuristic transaction has this XID. An XID is forgotten once its " +
    "owner decides. A transaction ID is kept longer: it has 32 hex digits, a slash and a number."));
}

/** @param {string} [tab] */
export function transactionsPage(tab) {
  const chosen = [...lists.keys()].find((title) => title.toLowerCase() === tab) ?? "Open";
  return [
    heading("Transactions", { about: "Any node can tell what became of a transaction, also after a failover." }),
    h("section", { class: "card lookup" }, padded(form({
      inline: true, label: "Look up", submit: ({ id }) => setParams({ id }),
      command: ({ id }) => command("tx show", [id.trim() || "ID"]),
      fields: [{
        name: "id", label: "What happened to this transaction?", value: param("id"), required: true,
        placeholder: "A transaction ID or an XID",
      }],
    })), h("div", { role: "status" }, region(outcome, { polls: false }))),
    tabs("Kinds of transactions",
      [...lists.keys()].map((title) => [title, href(["transactions", title.toLowerCase()]), title === chosen])),
    lists.get(chosen)?.(),
  ];
}
