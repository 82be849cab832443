// Shows the command line that is equivalent to a view or an action.

import { h } from "../lib/dom.js";
import { icon } from "./icons.js";
import { toast } from "./toast.js";

/** A longer command is shown in part. The button copies all of it. */
const shownLength = 600;

/** @param {string} line */
export function terminal(line) {
  const copy = () => navigator.clipboard.writeText(line).then(
    () => toast("The command was copied."),
    () => toast("The browser refused to copy. Select the command instead.", "warning"));
  return h("div", { class: "terminal" },
    h("code", {}, line.slice(0, shownLength),
      line.length > shownLength && h("em", { class: "muted" }, "… (the button copies the whole command)")),
    h("button", { type: "button", class: "plain", "aria-label": "Copy the command", title: "Copy", onclick: copy },
      icon("copy")));
}
