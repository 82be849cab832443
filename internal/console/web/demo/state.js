// What the demo tells its page, and what the page can ask of it. internal/demo/page.go is the other side.

import { sentence } from "../lib/format.js";
import { toast } from "../ui/toast.js";

/** @typedef {"kill" | "freeze" | "isolate"} Fault */
/** @typedef {{fault: Fault, node: number, time: number, leader: boolean, over: boolean}} Incident */
/**
 * @typedef {object} DemoNode
 * @property {number} id
 * @property {number} pid
 * @property {Fault | ""} fault
 * @property {boolean} leader
 * @property {number} term
 * @property {number} applied
 * @property {number} workers
 * @property {string} admin
 */
/**
 * Times are milliseconds.
 * @typedef {object} State
 * @property {number} now
 * @property {number} remaining
 * @property {boolean} running
 * @property {boolean} automatic
 * @property {{fault: Fault | "", node: number}} waiting
 * @property {boolean} safety_off
 * @property {DemoNode[]} nodes
 * @property {number[] | null} times
 * @property {number[] | null} rates
 * @property {Incident[] | null} incidents
 * @property {number} sent
 * @property {number} committed
 * @property {number} lost
 * @property {number} duplicated
 * @property {number} faults
 * @property {number} failover
 * @property {{passed: boolean} | null} verdict
 */

/** @returns {Promise<State>} */
export async function readState() {
  return (await fetch("state")).json();
}

/** @param {string} path */
export async function control(path) {
  const response = await fetch(path, { method: "POST" })
    .catch(() => new Response("the demo has ended", { status: 503 }));
  if (!response.ok) toast(sentence((await response.text()).trim()), "warning");
}
