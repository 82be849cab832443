// Asks how the node and its cluster are. The frame and the pages share one request.

import { get } from "./api.js";

/** @type {Promise<API.Overview> | undefined} */
let pending;

/** @returns {Promise<API.Overview>} */
export function overview() {
  pending ??= get(["overview"]).finally(() => (pending = undefined));
  return pending;
}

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

/** @param {{name: string, node: number}} member */
export const nodeName = (member) => member.name || `node ${member.node}`;
