// Kills the leader in the middle of an action. The user confirms again if the dialog is still open.

import assert from "node:assert/strict";
import { it } from "node:test";
import { api, control, eventually, fill, longOnly, open, press, see, shell } from "./harness.js";
import { call, clear, client, withQueues } from "./twins.js";

/** @import { Page } from "playwright-core" */

/** @param {number} n */
const numbers = (n) => Array.from({ length: n }, (_, i) => String(i));

/**
 * The bodies in a queue, in numerical order.
 * @param {string} queue
 */
async function ledger(queue) {
  const bodies = [];
  for (let after = "0"; after;) {
    const page = await api(`queues/${queue}/previews?page-size=250&after=${after}`);
    bodies.push(...page.messages.map((/** @type {API.MessageSummary} */ m) => m.body));
    after = page.next;
  }
  return bodies.sort((a, b) => a - b);
}

/**
 * Confirms the top dialog, and kills the leader once the action has had its first effect. The page loses its answer.
 * @param {Page} page
 * @param {RegExp} url of the action's request
 * @param {() => Promise<boolean>} hasBegun
 */
async function interrupt(page, url, hasBegun) {
  await call("POST", "cluster/transfer", { to: 2 });
  await page.route(url, async (route) => {
    const answer = route.fetch();
    await eventually(async () => assert.ok(await hasBegun()));
    await control("kill", 2);
    await answer;
    await route.abort();
  }, { times: 1 });
  const button = page.locator("dialog .buttons button").last();
  await button.click();
  await see(page, "does not answer", "dialog .problem");
  await control("start", 2);
  await shell("oncemq check cluster --wait 2m");
  await button.evaluate((element) => new Promise((done) => {
    new MutationObserver(() => element.ariaDisabled || done(undefined)).observe(element, { attributes: true });
    if (element instanceof HTMLElement) element.click();
  }));
}

/** @param {string} queue */
const hasMessages = (queue) => async () => (await api(`queues/${queue}`)).depth > 0;

async function makeDeadLetters() {
  await withQueues("keep-rejecting")();
  await eventually(async () => assert.equal((await api("queues/DLQ.twin.q")).depth, 2000));
  await client("leave");
}

/** @param {Page} page */
function messageTests(page) {
  it("moves each message once although the leader dies", longOnly, async () => {
    await makeDeadLetters();
    await open(page, "queues/DLQ.twin.q/messages");
    await page.getByLabel("Select all").check();
    await press(page, "Move");
    await fill(page, { to: "twin.to" });
    await interrupt(page, /move\?/, hasMessages("twin.to"));
    assert.deepEqual([await ledger("twin.to"), await ledger("DLQ.twin.q")], [numbers(25), numbers(2000).slice(25)]);
  });

  it("retries each dead letter once although the leader dies", longOnly, async () => {
    await makeDeadLetters();
    await open(page, "dead-letters/DLQ.twin.q");
    await press(page, "Retry all");
    await interrupt(page, /retry\?/, hasMessages("twin.q"));
    assert.deepEqual([await ledger("twin.q"), await ledger("DLQ.twin.q")], [numbers(2000), []]);
  });

  it("replays each record once although the leader dies", longOnly, async () => {
    await call("PUT", "policies/twin.q", { history: 9e6 });
    await call("POST", "queues/twin.q/purge");
    await open(page, "queues/twin.q/history");
    await press(page, "Replay a period");
    await fill(page, { reason: "purged", work: "same work" });
    await page.click("dialog button:text-is('Preview')");
    await see(page, "Replay 2,000 messages", "dialog");
    await interrupt(page, /replays\?/, hasMessages("twin.q"));
    assert.deepEqual(await ledger("twin.q"), numbers(2000));
  });
}

/** @param {Page} page */
export function interruptionTests(page) {
  messageTests(page);
  it("applies all definitions although the leader dies", longOnly, async () => {
    const queues = numbers(200).map((n) => `applied.${n}`);
    const created = async () => (await api("queues?where=name~^applied[.]&limit=1")).total;
    await open(page, "definitions");
    await fill(page, { text: JSON.stringify({ queues }) });
    await press(page, "Compare");
    await press(page, "Apply");
    await interrupt(page, /apply\?/, async () => await created() > 0);
    assert.equal(await created(), queues.length);
    await see(page, "The text was applied");
    await Promise.all(queues.map((q) => call("DELETE", `queues/${q}`)));
    await clear();
    await call("POST", "cluster/transfer", { to: 1 });
  });
}
