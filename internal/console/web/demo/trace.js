// The demo's search for one of its orders.

import { h, patch } from "../lib/dom.js";
import { drawChain } from "../ui/chain.js";
import { form } from "../ui/form.js";
import { card, muted, padded } from "../ui/parts.js";

/** Returns a card that updates itself. The page's refreshes must leave it alone, because it has a text field. */
export function orderTracer() {
  const result = h("div", { "aria-live": "polite" });
  /** @param {import("../ui/form.js").Values} values */
  const submit = async ({ order }) => {
    patch(result, padded(muted("Searching…")));
    const response = await fetch(`trace?${new URLSearchParams({ order })}`)
      .catch(() => new Response("the demo has ended, and its nodes are gone", { status: 503 }));
    patch(result, response.ok && drawChain(await response.json(), { links: false }));
    if (!response.ok) throw new Error((await response.text()).trim());
    result.scrollIntoView({ block: "nearest" });
  };
  const fields = [{ name: "order", label: "Order", placeholder: "1/25, or empty for the latest" }];
  const query = form({ inline: true, label: "Trace an order", fields, submit });
  return card("What happened to an order?", [padded(query), result],
    muted("The queues keep a history of what was consumed, and by which transaction."));
}
