// The search for a message, and its story.

import { ApiError, streamLines } from "../lib/api.js";
import { command } from "../lib/command.js";
import { h, patch } from "../lib/dom.js";
import { number, zoned } from "../lib/format.js";
import { region, setParams } from "../lib/live.js";
import { href, param, withParams } from "../lib/route.js";
import { coverage, drawChain, drawMatches } from "../ui/chain.js";
import { form } from "../ui/form.js";
import { card, empty, heading, notice, padded } from "../ui/parts.js";
import { terminal } from "../ui/terminal.js";
import { periodFields } from "./replay.js";

const mostSteps = "2000";

/**
 * @param {import("../lib/api.js").Query} query
 * @param {HTMLElement} progress
 * @param {() => boolean} wanted ends the search, also on the node, once it returns false
 */
async function search(query, progress, wanted) {
  /** @type {AsyncIterable<API.ChainLine>} */
  const lines = streamLines(["trace", "chain"], query);
  for await (const { searched, total, chain, error } of lines) {
    if (error) throw new ApiError(error.status, error.detail);
    if (chain) return chain;
    if (!wanted()) break;
    patch(progress, h("progress", { max: total || 1, value: searched, "aria-label": "Progress of the search" }),
      h("small", {}, total ? `Searched ${number(searched)} of ${number(total)} messages` : "Searching…"));
  }
  throw new ApiError(0, "the search was cut off");
}

/**
 * @param {HTMLElement} progress
 * @param {() => boolean} wanted
 */
async function load(progress, wanted) {
  const id = param("id");
  if (!id) {
    return h("div", { class: "card" }, empty("What happened to a message?", "Enter its ID, or any text in " +
      "it, such as an order's number. Where history is on, the search also finds messages that have left.", "search"));
  }
  const flags = { in: param("in"), "max-steps": param("max-steps") };
  const textFlags = { text: id, since: zoned(param("since")), until: zoned(param("until")), ...flags };
  let byText = Boolean(param("text") || textFlags.since || textFlags.until);
  let chain = await search(byText ? textFlags : { "message-id": id, ...flags }, progress, wanted);
  if (!byText && chain.steps.length === 0 && !chain.prepared) {
    byText = true;
    chain = await search(textFlags, progress, wanted);
  }
  const words = byText ? command("trace", [], textFlags) : command("trace", [id], flags);
  const more = flags["max-steps"] === mostSteps ? "Search fewer queues."
    : h("a", { href: withParams({ "max-steps": mostSteps }) }, "Show more");
  return [
    chain.inconclusive && notice("warning", "Messages kept moving between queues, so some may be left out."),
    chain.truncated && notice("warning", "Some messages are left out. ", more),
    chain.prepared?.map(({ queue, xid }) => notice("info", "A prepared transaction ",
      xid && h("a", { href: href(["transactions", "prepared"], { id: xid }) }, xid),
      ` has sent a message with this ID to ${queue}, where it arrives if that commits.`)),
    h("div", { class: "traced" },
      card(byText ? "Messages that contain it, the newest first" : "What happened",
        [byText ? drawMatches(chain) : drawChain(chain, { links: true }), h("footer", {}, terminal(words))],
        !byText && h("a", { href: withParams({ text: "on" }) }, "Search for it as text")),
      card("Where the search looked", padded(coverage(chain)))),
  ];
}

export function tracePage() {
  const progress = h("div", { class: "searching" });
  const query = form({
    inline: true, label: "Trace", submit: (values) => setParams({ ...values, "max-steps": "", text: "" }),
    fields: [
      { name: "id", label: "An ID, or text in a property or body", value: param("id"), required: true },
      { name: "in", label: "Only in queues that match", value: param("in"), placeholder: "a regular expression" },
      ...periodFields(),
    ],
  });
  let latest = 0;
  const result = region(() => {
    const turn = ++latest;
    const wanted = () => turn === latest && progress.isConnected;
    return load(progress, wanted).finally(() => wanted() && patch(progress));
  }, { polls: false });
  return [heading("Trace", { about: "Find a message, and follow it through queues and transactions." }),
    h("section", { class: "card" }, padded(query, progress)), result];
}
