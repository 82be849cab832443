// Keeps the parts of the current view up to date.

import { failure } from "../ui/parts.js";
import { ApiError } from "./api.js";
import { h, patch } from "./dom.js";
import { withParams } from "./route.js";

/** @import { Content } from "./dom.js" */

/** How often a visible page refreshes, in milliseconds. */
export const refreshEvery = 5000;

/** @type {{element: Element, update: () => Promise<void>, polls: () => boolean}[]} */
let regions = [];

/** Stops updating the regions of the view that is being left. */
export function forgetRegions() {
  regions = [];
}

/** Loads all regions again, after a change. They count as busy until then, because their content is outdated. */
export async function reload() {
  for (const { element } of regions) if (element.hasChildNodes()) element.setAttribute("aria-busy", "true");
  await Promise.all(regions.map((r) => r.update()));
}

/** Loads the regions again that follow the broker by themselves. */
export function poll() {
  for (const r of regions) if (r.polls()) void r.update();
}

/**
 * Changes parameters of the view without rebuilding it, so that the focus stays where it is.
 * @param {import("./route.js").Params} params
 */
export function setParams(params) {
  history.replaceState(null, "", withParams(params));
  void reload();
}

/**
 * Follows a click on a link that has the attribute data-in-place.
 * @param {MouseEvent} event
 */
export function followInPlace(event) {
  const link = event.target instanceof Element && event.target.closest("a[data-in-place]");
  if (!link || event.ctrlKey || event.metaKey || event.shiftKey) return;
  event.preventDefault();
  history.pushState(null, "", link.getAttribute("href"));
  void reload();
}

/**
 * Returns an element that shows what load returns. If the node stops answering, the last content stays, marked as old.
 * @param {() => Promise<Content>} load
 * @param {{polls?: boolean}} [options] polls is false for reads that are costly or audited
 */
export function region(load, { polls = true } = {}) {
  const element = h("div", { class: "region", "aria-busy": "true" });
  let [latest, running, loaded, unreachable] = [0, 0, false, false];
  const update = async () => {
    const turn = ++latest;
    running++;
    try {
      const content = await load();
      if (turn !== latest) return;
      patch(element, content);
      [loaded, unreachable] = [true, false];
    } catch (error) {
      if (turn !== latest) return;
      unreachable = error instanceof ApiError && (error.status === 0 || error.status === 503);
      if (!unreachable || !loaded || !polls) {
        patch(element, failure(error));
        loaded = false;
      }
    } finally {
      running--;
    }
    element.classList.toggle("old", unreachable && loaded);
    element.removeAttribute("aria-busy");
  };
  regions.push({ element, update, polls: () => running === 0 && (polls || unreachable) });
  void update();
  return element;
}
