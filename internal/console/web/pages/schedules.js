// The schedules, which send a message at recurring times.

import { change, get, request } from "../lib/api.js";
import { sendOnce, unfinished } from "../lib/attempt.js";
import { command } from "../lib/command.js";
import { h } from "../lib/dom.js";
import { beginEdit } from "../lib/edit.js";
import { count, lines, moment, sentence } from "../lib/format.js";
import { href } from "../lib/route.js";
import { lacks, me } from "../lib/session.js";
import { ask } from "../ui/dialog.js";
import { list } from "../ui/list.js";
import { badge, button, heading, mono, muted, name } from "../ui/parts.js";
import { parseProperties, questionAfterDoubt, questionIfJoined } from "./send.js";

/** @import { Field, Values } from "../ui/form.js" */

const mayNotChange = () => lacks("manage", me.any_permissions);

/** @param {API.ScheduleSpec} [s] */
const propertiesOf = (s) => Object.entries(s?.properties ?? {}).map((entry) => entry.join("=")).join("\n");

/**
 * @param {API.ScheduleSpec} [s]
 * @returns {Field[]}
 */
function fieldsOf(s) {
  return [
    { name: "to", label: "Queue or topic", required: true, value: s?.to, placeholder: "reports" },
    {
      name: "cron", label: "Times", required: true, half: true, value: s?.cron, placeholder: "30 2 * * MON-FRI",
      hint: "Minute, hour, day, month and weekday.",
    },
    {
      name: "zone", label: "Time zone", half: true, value: s?.zone, placeholder: "UTC", hint: "Such as Europe/Berlin.",
    },
    { name: "body", label: "Body", rows: 3, value: s?.body, placeholder: "{}" },
    { name: "properties", label: "Properties", rows: 2, value: propertiesOf(s), hint: "One name=value on each line." },
  ];
}

/**
 * Stores a schedule, and returns the sentence with its next times.
 * @param {string} title
 * @param {Values} v
 * @param {(body: unknown) => Promise<API.StoredSchedule>} save
 * @param {API.ScheduleSpec} [old]
 */
async function put(title, v, save, old) {
  // The lines cannot show every value that a file may have set.
  const properties = v.properties === propertiesOf(old) ? old?.properties : parseProperties(v.properties);
  const body = { to: v.to, cron: v.cron, zone: v.zone, body: v.body, properties, owner: old?.owner };
  const { next } = await save(body);
  const done = `The schedule ${title} was ${old ? "changed" : "added"}.`;
  // It is saved, so a failure of this look must not read as one of the save.
  const paused = await get(["schedules"], { where: [`name=${title}`, "state=paused"] }).catch(() => undefined);
  if (!paused) return done;
  return `${done} ${paused.total ? "It is paused." : `Its next times are ${next.map(moment).join(", ")}.`}`;
}

function askAdd() {
  ask({
    title: "Add a schedule", label: "Add", about: "Its queue or topic must exist.",
    fields: [{ name: "name", label: "Name", required: true, placeholder: "nightly" }, ...fieldsOf()],
    command: (v) => command("schedule add", [v.name || "NAME"],
      { to: v.to, cron: v.cron, zone: v.zone, body: v.body, property: lines(v.properties) }),
    check: async (v) => questionIfJoined(v.properties),
    run: (v) =>
      put(v.name, v, (body) => change("PUT", ["schedules", v.name], { body, headers: { "If-None-Match": "*" } })),
  });
}

/** @param {API.Schedule} s */
async function askEdit(s) {
  const edit = await beginEdit(["schedules", s.name]);
  const old = edit.data;
  /** @param {string[]} kept */
  const removals = (kept) => Object.keys(old.properties ?? {}).map((key) => `${key}=`)
    .filter((start) => !kept.some((line) => line.startsWith(start)));
  ask({
    title: `Edit ${s.name}`, label: "Save", fields: fieldsOf(old),
    about: lacks("manage") && old.owner !== me.user && "You become its owner.",
    command: (v) => command("schedule set", [s.name], {
      to: v.to, cron: v.cron, zone: [v.zone], body: [v.body],
      property: [...removals(lines(v.properties)), ...lines(v.properties)],
    }),
    check: async (v) => (v.properties === propertiesOf(old) ? undefined : questionIfJoined(v.properties)),
    run: (v) => put(s.name, v, edit.save, edit.data),
  });
}

/** @param {API.Schedule} s */
async function askTakeOver(s) {
  const { data: old, tag } = await request("GET", ["schedules", s.name]);
  const owner = lacks("manage") ? me.user : "the cluster";
  ask({
    title: `Take over ${s.name}`, label: "Take over",
    about: `The schedule will belong to ${owner}, and no longer depend on the permissions of ${old.owner}.`,
    loss: `It will send ${old.body.slice(0, 200)} to ${old.to}, at once if it has unsent times.`,
    command: () => command("schedule set", [s.name], { owner: [""] }),
    run: () => change("PUT", ["schedules", s.name], { body: { ...old, owner: "" }, headers: { "If-Match": tag } })
      .then(() => `The schedule ${s.name} belongs to ${owner}.`),
  });
}

/** @param {API.Schedule} s */
async function askRun(s) {
  const { data: { to, body, properties }, tag } = await request("GET", ["schedules", s.name]);
  const message = [s.name, to, body, properties];
  ask({
    title: `Run ${s.name} now`, label: "Run",
    about: `This sends “${body.slice(0, 200)}” to ${to} once more, with an ID of its own.`,
    command: () => command("schedule run", [s.name], { key: unfinished(message)?.key }),
    check: async () => {
      const attempt = unfinished(message);
      if ((await request("GET", ["schedules", s.name])).tag !== tag) {
        throw new Error("someone has changed the schedule; close this dialog, and look at it again");
      }
      return attempt && questionAfterDoubt(to, attempt.since);
    },
    run: async () => {
      /** @type {API.ScheduleRun} */
      const { id } = await sendOnce(message,
        ({ key }) => change("POST", ["schedules", s.name, "run"], { query: { key }, headers: { "If-Match": tag } }));
      return `The message ${id} was sent.`;
    },
  });
}

/** @param {API.Schedule} s */
function askRewind(s) {
  ask({
    title: `Rewind ${s.name}`, label: "Rewind",
    loss: `The times before ${moment(s.next_run)} become due again. One that had a message of its own has the same ` +
      `ID, so an inbox skips it, and so does ${s.to} while it remembers that ID. The job runs again for the others.`,
    command: () => command("schedule rewind", [s.name]),
    run: () => change("POST", ["schedules", s.name, "rewind"]).then(() => `The schedule ${s.name} was rewound.`),
  });
}

/** @param {API.Schedule} s */
function askPause(s) {
  const [label, method] = s.state === "paused" ? ["Resume", "DELETE"] : ["Pause", "PUT"];
  ask({
    title: `${label} ${s.name}`, label, about: "The times during a pause are not due, and get no message later.",
    command: () => command(`schedule ${label.toLowerCase()}`, [s.name]),
    run: () => change(method, ["schedules", s.name, "pause"])
      .then(() => `The schedule ${s.name} was ${label.toLowerCase()}d.`),
  });
}

/** @param {API.Schedule} s */
function askRemove(s) {
  ask({
    title: `Remove ${s.name}`, label: "Remove", loss: `It will send no more messages to ${s.to}.`,
    command: () => command("schedule rm", [s.name]),
    run: () => change("DELETE", ["schedules", s.name]).then(() => `The schedule ${s.name} was removed.`),
  });
}

/** @param {API.Schedule} s */
function targetOf(s) {
  return h("div", { class: "stack" }, name(s.to, href(["queues", s.to])),
    s.owner && h("small", {}, name(`as ${s.owner}`)));
}

/** @param {API.Schedule} s */
function runsOf(s) {
  return h("div", { class: "stack" }, h("span", {}, moment(s.next_run) || muted("none")),
    h("small", {}, s.last_run ? `last ${moment(s.last_run)}` : "no run so far"));
}

/** @param {API.Schedule} s */
function stateOf(s) {
  return h("div", { class: "stack" }, badge(s.state, (s.cause && "warning") || (s.state === "active" ? "ok" : "info")),
    s.cause && h("small", {}, sentence(s.cause)), s.unsent > 0 && h("small", {}, count(s.unsent, "unsent time")));
}

/** @param {API.Schedule} s */
function buttons(s) {
  const options = { small: true, lacks: mayNotChange() };
  return [
    s.ahead && button("Rewind", () => askRewind(s), options),
    s.state === "suspended" ? button("Take over", () => askTakeOver(s), options)
      : button("Run now", () => askRun(s), options),
    button(s.state === "paused" ? "Resume" : "Pause", () => askPause(s), options),
    button("Edit", () => askEdit(s), options), button("Remove", () => askRemove(s), options),
  ];
}

/** @type {import("../ui/table.js").Column<API.Schedule>[]} */
const columns = [
  { title: "Name", sort: "name", cell: (s) => name(s.name) },
  { title: "To", sort: "to", cell: targetOf },
  { title: "State", sort: "state", wraps: true, cell: stateOf },
  { title: "Times", cell: (s) => h("div", { class: "stack" }, mono(s.cron), h("small", {}, s.zone)) },
  { title: "Next run", sort: "next_run", cell: runsOf },
  { title: "", cell: buttons },
];

export function schedulesPage() {
  return [
    heading("Schedules", {
      about: "A schedule sends a message at recurring times. After downtime, one message stands for the missed times.",
      actions: button("Add a schedule", askAdd, { kind: "primary", lacks: mayNotChange() }),
    }),
    list({
      label: "schedules", path: ["schedules"], key: "schedules", columns, words: "schedule ls",
      filters: { "Cannot send": ["state~blocked|suspended"], Paused: ["state=paused"] },
      none: ["No schedules", "Add one for a job that must run every night, or every minute."],
    }),
  ];
}
