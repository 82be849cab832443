// The small building blocks of pages.

import { ApiError, signals } from "../lib/api.js";
import { h, visible } from "../lib/dom.js";
import { sentence } from "../lib/format.js";
import { icon } from "./icons.js";

/** @import { Content } from "../lib/dom.js" */
/** @typedef {"ok" | "warning" | "critical" | "info"} Tone */

/**
 * The top of a page. It also sets the window's title.
 * @param {string} title
 * @param {{about?: Content, actions?: Content, up?: [string, string][], badges?: Content}} [options] up has the text
 *     and link of each page above this one
 */
export function heading(title, { about, actions, up, badges } = {}) {
  document.title = `${visible(title)} · OncemQ`;
  return h("header", { class: "heading" },
    h("div", {},
      up && h("nav", { class: "crumbs", "aria-label": "Breadcrumbs" },
        up.map(([text, href]) => h("a", { href }, text))),
      h("div", { class: "row" }, h("h1", {}, markEnds(title)), badges),
      about && h("p", { class: "muted" }, about)),
    h("div", { class: "row" }, actions));
}

/**
 * @param {string} title
 * @param {Content} content
 * @param {Content} [aside] shown beside the title
 */
export function card(title, content, aside) {
  return h("section", { class: "card" }, h("header", {}, h("h2", {}, title), aside), content);
}

/** @param {...Content} content */
export const padded = (...content) => h("div", { class: "padded" }, ...content);

/** @param {...Content} content */
export const columns = (...content) => h("div", { class: "columns" }, ...content);

/**
 * @param {string} text
 * @param {Tone} [tone]
 */
export const badge = (text, tone) => h("span", { class: `badge ${tone ?? ""}` }, text);

/**
 * A name that someone else chose, as a link if there is one. A long one wraps or is cut, and has a tooltip.
 * @param {string} text
 * @param {string} [href]
 */
export function name(text, href) {
  const long = text.length > 15;
  return h(href ? "a" : "span", { class: long ? "name long" : "name", href, title: long && visible(text) },
    markEnds(text));
}

/**
 * Shows the spaces at either end of a name, which would otherwise look like the name without them.
 * @param {string} text
 */
const markEnds = (text) => text.replace(/^\s+|\s+$/g, (spaces) => "␣".repeat(spaces.length));

/** @param {string} text */
export const mono = (text) => h("code", {}, text);

/** @param {...Content} content */
export const muted = (...content) => h("span", { class: "muted" }, ...content);

/**
 * @param {string} label
 * @param {() => unknown} act if it fails, for example in reading what a dialog needs, the signal "failed" has the error
 * @param {{kind?: "primary" | "danger", lacks?: string, small?: boolean}} [options] lacks disables it, and says why
 */
export function button(label, act, { kind, lacks, small } = {}) {
  const onclick = async () => {
    try {
      await act();
    } catch (error) {
      signals.dispatchEvent(new ErrorEvent("failed", { error, message: messageOf(error) }));
    }
  };
  const style = `button ${kind ?? ""} ${small ? "small" : ""}`;
  return h("button", { type: "button", class: style, onclick, disabled: Boolean(lacks), title: lacks || undefined },
    label);
}

/** @param {{label: string, value: string, note?: Content, href?: string, tone?: Tone}[]} items */
export function stats(items) {
  return h("div", { class: "stats" }, items.map(({ label, value, note, href, tone }) =>
    h(href ? "a" : "div", { class: `stat ${tone ?? ""}`, href },
      h("span", { class: "label" }, label), h("strong", {}, value), h("span", { class: "note" }, note))));
}

/**
 * A list of labels and values. Empty values are left out.
 * @param {[string, Content][]} pairs
 */
export function facts(pairs) {
  const present = pairs.filter(([, value]) => value || value === 0);
  return h("dl", { class: "facts" }, present.map(([label, value]) => [h("dt", {}, label), h("dd", {}, value)]));
}

/**
 * Links to the variants of a view. Segments must be inside a region, because they update the view in place.
 * @param {string} label
 * @param {[text: string, href: string, selected: boolean][]} items
 * @param {"tabs" | "segments"} [style]
 */
export function tabs(label, items, style = "tabs") {
  return h("nav", { class: style, "aria-label": label },
    items.map(([text, href, selected]) =>
      h("a", { href, "aria-current": selected && "true", "data-in-place": style === "segments" }, text)));
}

/**
 * A link to another part of the same content. It reloads the view's regions, and so keeps the focus.
 * @param {string} text
 * @param {string} href
 */
export const turn = (text, href) => h("a", { class: "button small", href, "data-in-place": true }, text);

/**
 * @param {Tone} tone
 * @param {...Content} content
 */
export function notice(tone, ...content) {
  return h("div", { class: `notice ${tone}` }, icon(tone), h("div", {}, ...content));
}

/**
 * What a list shows when it has nothing.
 * @param {string} title
 * @param {Content} [hint]
 * @param {import("./icons.js").IconName} [picture]
 */
export function empty(title, hint, picture = "empty") {
  return h("div", { class: "empty" }, icon(picture), h("strong", {}, title), hint && h("p", {}, hint));
}

/** @param {unknown} error */
export const messageOf = (error) => sentence(error instanceof Error ? error.message : String(error));

/**
 * What a region shows in place of content that could not be loaded.
 * @param {unknown} error
 */
export function failure(error) {
  if (!(error instanceof ApiError)) console.error(error);
  const status = error instanceof ApiError ? error.status : 500;
  const title = { 0: "No answer", 400: "Not valid", 403: "Not allowed", 404: "Not found", 503: "Not available now" };
  return h("div", { class: "failure", role: "alert" },
    empty(Reflect.get(title, status) ?? "Failed", messageOf(error), status === 403 ? "lock" : "warning"));
}

/**
 * A block of preformatted text that the keyboard can scroll.
 * @param {string} label
 * @param {string} text
 * @param {string} [style]
 */
export function block(label, text, style = "") {
  return h("pre", { class: `block ${style}`, tabindex: 0, role: "group", "aria-label": label }, text);
}
