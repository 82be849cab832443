// The search for a message, and its story.

import { ApiError, streamLines } from "../lib/api.js";
import { command } from "../lib/command.js";
import { h, patch } from "../lib/dom.js";
import { number } from "../lib/format.js";
import { region, setParams } from "../lib/live.js";
import { href, param, withParams } from "../lib/route.js";
import { coverage, drawChain } from "../ui/chain.js";
import { form } from "../ui/form.js";
import { card, empty, heading, notice, padded } from "../ui/parts.js";
import { terminal } from "../ui/terminal.js";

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
    return h("div", { class: "card" }, empty("What happened to a message?", "Enter its ID. Where the policy " +
      "history is set, the search also finds messages that have left, and follows their transactions.", "search"));
  }
  const flags = { in: param("in"), "max-steps": param("max-steps") };
  const chain = await search({ "message-id": id, ...flags }, progress, wanted);
  const more = flags["max-steps"] === mostSteps ? "Search fewer queues."
    : h("a", { href: withParams({ "max-steps": mostSteps }) }, "Show more");
  return [
    chain.inconclusive && notice("warning", "Messages kept moving between queues, so some may be left out."),
    chain.truncated && notice("warning", "Some messages are left out. ", more),
    chain.prepared?.map(({ queue, xid }) => notice("info", "A prepared transaction ",
      xid && h("a", { href: href(["transactions", "prepared"], { id: xid }) }, xid),
      ` has sent a message with this ID to ${queue}, where it arrives if that commits.`)),
    h("div", { class: "traced" },
      card("What happened",
        [drawChain(chain, { links: true }), h("footer", {}, terminal(command("trace", [id], flags)))]),
      card("Where the search looked", padded(coverage(chain)))),
  ];
}

export function tracePage() {
  const progress = h("div", { class: "searching" });
  const query = form({
    inline: true, label: "Trace", submit: (values) => setParams({ ...values, "max-steps": "" }),
    fields: [
      { name: "id", label: "Message ID, duplicate ID or correlation ID", value: param("id"), required: true },
      { name: "in", label: "Only in queues that match", value: param("in"), placeholder: "a regular expression" },
    ],
  });
  let latest = 0;
  const result = region(() => {
    const turn = ++latest;
    const wanted = () => turn === latest && progress.isConnected;
    return load(progress, wanted).finally(() => wanted() && patch(progress));
  }, { polls: false });
  return [heading("Trace", { about: "Follow a message through queues and transactions." }),
    h("section", { class: "card" }, padded(query, progress)), result];
}
