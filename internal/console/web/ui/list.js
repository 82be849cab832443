// A list that the node searches, sorts and pages. Its state is in the URL.

import { get } from "../lib/api.js";
import { command } from "../lib/command.js";
import { h } from "../lib/dom.js";
import { number } from "../lib/format.js";
import { region, setParams } from "../lib/live.js";
import { param, withParams } from "../lib/route.js";
import { icon } from "./icons.js";
import { button, empty, notice, padded, tabs, turn } from "./parts.js";
import { table } from "./table.js";
import { terminal } from "./terminal.js";

/** @import { Content } from "../lib/dom.js" */
/**
 * @template T
 * @typedef {object} List
 * @property {string} label a plural noun
 * @property {string[]} path
 * @property {string} key under which the answer has the items
 * @property {import("./table.js").Column<T>[]} columns
 * @property {[title: string, hint: string]} none what to show if the list is empty
 * @property {string} [words] of the command that shows the same
 * @property {string[]} [where] conditions that always apply
 * @property {string[]} [implicit] conditions that the equivalent command applies by itself
 * @property {Record<string, string[]>} [filters] further conditions to choose from, by their label
 * @property {[label: string, where: string[]]} [usual] applies until a filter is chosen; by default all items show
 * @property {string} [sort]
 * @property {() => Promise<unknown>} [prepare] loads what the columns need
 */

const pageSize = 50;

/** @param {string} label */
function searchBox(label) {
  let timer = 0;
  const input = h("input", {
    type: "search", placeholder: `Search ${label}`, "aria-label": `Search ${label}`, value: param("search"),
    spellcheck: "false",
    oninput: () => {
      clearTimeout(timer);
      timer = setTimeout(() => input.isConnected && setParams({ search: input.value, page: "" }), 150);
    },
  });
  return h("div", { class: "search" }, icon("search"), input);
}

/**
 * @param {number} page counted from 1
 * @param {number} total
 */
function pager(page, total) {
  const last = Math.min(total, page * pageSize);
  /** @param {number} to */
  const goTo = (to) => () => setParams({ page: to > 1 ? to : "" });
  return h("div", { class: "row pager" },
    h("span", { class: "muted" }, `${number((page - 1) * pageSize + 1)}–${number(last)} of ${number(total)}`),
    total > pageSize && [
      button("Previous", goTo(page - 1), { small: true, lacks: page === 1 ? "This is the first page." : "" }),
      button("Next", goTo(page + 1), { small: true, lacks: last === total ? "This is the last page." : "" }),
    ]);
}

/**
 * The links of a list whose pages begin after a cursor. The parameter "earlier" has the cursors of the way back.
 * @param {string} [next] the cursor of the following page, if there is one
 */
export function pageLinks(next) {
  const [after, earlier] = [param("after"), param("earlier").split(",").filter(Boolean)];
  return [
    earlier.length > 0 && turn("First", withParams({ after: "", earlier: "" })),
    after && turn("Previous", withParams({ after: earlier.at(-1), earlier: earlier.slice(0, -1).join(",") })),
    next && turn("Next", withParams({ after: next, earlier: [...earlier, after].join(",") })),
  ];
}

/** @param {API.Unreachable[]} [nodes] */
function missingNodes(nodes) {
  const names = nodes?.map((n) => n.name || `node ${n.node}`).join(" and ");
  return h("div", {}, names && padded(notice("warning", `This list is incomplete: ${names} did not answer.`)));
}

/**
 * @template T
 * @param {List<T>} spec
 * @returns {Promise<Content>}
 */
async function load(spec) {
  const page = Math.max(1, Math.trunc(Number(param("page"))) || 1);
  const sort = param("sort") || (spec.sort ?? "");
  const filter = new Map(Object.entries(spec.filters ?? {})).get(param("show"));
  const where = [...spec.where ?? [], ...filter ?? spec.usual?.[1] ?? []];
  const query = {
    where: [...where, ...spec.implicit ?? []], sort, search: param("search"),
    limit: pageSize, offset: (page - 1) * pageSize,
  };
  const [answer] = await Promise.all([get(spec.path, query), spec.prepare?.()]);
  /** @type {T[]} */
  const rows = answer[spec.key] ?? [];
  if (rows.length === 0 && page > 1) setParams({ page: Math.ceil(answer.total / pageSize) }); // the list has shrunk
  if (rows.length === 0) {
    const narrowed = query.search || filter;
    return [missingNodes(answer.unreachable),
      narrowed ? empty(`No ${spec.label} match`, "Change the search or the filter.", "search") : empty(...spec.none)];
  }
  return [
    missingNodes(answer.unreachable),
    table(spec.label, spec.columns, rows, { by: sort, set: (by) => setParams({ sort: by, page: "" }) }),
    h("footer", {}, spec.words && terminal(command(spec.words, [], { where, sort })), pager(page, answer.total)),
  ];
}

/**
 * @template T
 * @param {List<T>} spec
 */
export function list(spec) {
  const choices = spec.filters && ["", ...Object.keys(spec.filters)];
  const filters = choices && region(async () => tabs("Filter", choices.map((show) =>
    [show || (spec.usual?.[0] ?? "All"), withParams({ show, page: "" }), show === param("show")]), "segments"),
  { polls: false });
  return h("section", { class: "card list" }, h("header", {}, searchBox(spec.label), filters),
    region(() => load(spec)));
}
