// Reports the result of an action.

import { h } from "../lib/dom.js";
import { notice } from "./parts.js";

/** The element that holds the reports. It is in the page from the start, so that screen readers announce them. */
export const toasts = h("div", { class: "toasts", role: "status" });

/**
 * @param {string} text
 * @param {import("./parts.js").Tone} [tone]
 */
export function toast(text, tone = "ok") {
  const report = notice(tone, text);
  toasts.replaceChildren(report);
  setTimeout(() => report.remove(), 8000);
}
