// Reports the result of an action.

import { h } from "../lib/dom.js";
import { button, notice } from "./parts.js";

/** The element that holds the reports. It is in the page from the start, so that screen readers announce them. */
export const toasts = h("div", { class: "toasts", role: "status" });

/**
 * A failure stays until it is dismissed or replaced.
 * @param {string} text
 * @param {import("./parts.js").Tone} [tone]
 */
export function toast(text, tone = "ok") {
  toasts.replaceChildren();
  toastAlso(text, tone);
}

/**
 * Adds a report to those that are shown.
 * @param {string} text
 * @param {import("./parts.js").Tone} [tone]
 */
export function toastAlso(text, tone = "info") {
  const stays = tone === "critical";
  const report = notice(tone, text, stays && [" ", button("Dismiss", () => toasts.replaceChildren(), { small: true })]);
  toasts.append(report);
  if (!stays) setTimeout(() => report.remove(), 8000);
}
