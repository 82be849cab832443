// Asks how the node and its cluster are. The frame and the pages share one request.

import { get } from "./api.js";
import { lacks, me } from "./session.js";

/** @type {Promise<API.Overview> | undefined} */
let pending;

/** A refresh reads every queue, so each further so many make the pause between two refreshes one period longer. */
const queuesPerPeriod = 2000;
const mostPeriods = 6;
let periods = 1;

/** Whether the node could not serve when it was last asked. What it shows is then old. */
export let isCutOff = false;

/** Refuses a change at once that would only wait for the missing majority. */
export async function checkMajority() {
  if (isCutOff && await probe() === "not ready") {
    throw new Error("nothing was changed, because this node reaches no majority of the cluster");
  }
}

/** @returns {Promise<API.Overview>} */
export function overview() {
  pending ??= load().finally(() => (pending = undefined));
  return pending;
}

async function load() {
  periods = 1;
  /** @type {API.Overview} */
  const o = await get(["overview"]);
  isCutOff = o.health === "critical";
  if (o.health === "ok") periods = Math.min(mostPeriods, Math.max(1, Math.ceil(o.totals.queues / queuesPerPeriod)));
  return o;
}

/**
 * Whether a refresh is due. A large cluster gets fewer, but only while it is healthy and the node is ready.
 * @param {number} waited periods since the last refresh
 */
export const refreshDue = async (waited) => waited >= periods || (await probe()) !== "ready";

/**
 * Whether the node is alive, and whether it follows a leader. This needs no permission.
 * @returns {Promise<"ready" | "not ready" | "silent">}
 */
export async function probe() {
  try {
    return (await fetch("../readyz?exclude=service,disk", { signal: AbortSignal.timeout(4000) })).ok
      ? "ready" : "not ready";
  } catch {
    return "silent";
  }
}

/**
 * The names of the suspended routes that the user may view.
 * @returns {Promise<string[]>}
 */
export async function suspendedRoutes() {
  if (!lacks("view")) return (await overview()).suspended_routes ?? [];
  if (lacks("view", me.any_permissions)) return [];
  /** @type {{routes: API.Route[]}} */
  const { routes } = await get(["routes"], { where: "state=suspended", fields: "name" });
  return routes.map((r) => r.name);
}

/** @param {{name: string, node: number}} member */
export const nodeName = (member) => member.name || `node ${member.node}`;
