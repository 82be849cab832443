// What a support desk does: it looks into histories and backlogs, and replays.

import assert from "node:assert/strict";
import { it } from "node:test";
import { api, checkAccessibility, fill, long, longOnly, open, press, see, shell } from "./harness.js";
import { client } from "./twins.js";

/** @import { Page } from "playwright-core" */

/** @type {(path: string, body?: unknown) => Promise<any>} */
const post = (path, body) => api(path, { method: "POST", body: JSON.stringify(body) });

/** @param {Page} page */
function browseTests(page) {
  it("lists a history from its end, by times in the browser's zone", async () => {
    await open(page, "queues/web.sales/history");
    await see(page, "order-4712", "tbody tr:first-child");
    await fill(page, { until: "yesterday 09:00" });
    await press(page, "Filter");
    await see(page, "No message matches");
    await see(page, "--until 'yesterday 09:00 Europe/Berlin' --newest-first", ".terminal");
  });

  it("opens a subscription's backlog, and a message in it", longOnly, async () => {
    await open(page, "queues/prices/subscriptions");
    await page.click("tbody >> text=tills");
    await see(page, "has 42 messages");
    await checkAccessibility(page, "light");
    await page.click("tbody >> text=order-48001");
    await see(page, "Headers");
    assert.equal(await page.locator("button:text-is('Remove')").count(), 0);
  });

  it("shows temporary queues only on request, and counts their consumers apart", longOnly, async () => {
    await client("idle");
    await open(page, "queues");
    await page.click("text=Temporary queues and topics: ");
    await see(page, "temp-queue:", "tbody");
    await open(page, "queues?search=temp-queue");
    await see(page, "No queues match");
    await open(page, "connections?search=twin");
    await see(page, "and 1 temporary", "tbody");
    await press(page, "Close");
    await see(page, "detaches 0 consumers", "dialog");
    await client("leave");
  });
}

/** @param {Page} page */
function historyTests(page) {
  it("shows the history of a deleted queue", longOnly, async () => {
    await api("queues/web.closed", { method: "PUT" });
    await post("queues/web.closed/messages", { text: { body: "a quince" } });
    await api("queues/web.closed", { method: "DELETE" });
    await open(page, "queues/web.closed/history");
    await see(page, "only its history is left");
    await see(page, "a quince", "tbody");
  });

  it("rounds up the time since which a history is complete", longOnly, async () => {
    const json = await api("queues/web.sales");
    json.message_history.complete_since = "2100-01-01T08:00:00.001Z";
    await page.route(/queues\/web\.sales\?/, (route) => route.fulfill({ json }));
    await open(page, "queues/web.sales/history");
    await see(page, "complete only since 2100-01-01 09:00:01");
    await page.unrouteAll({ behavior: "wait" });
  });
}

/** @param {Page} page */
function replayTests(page) {
  it("replays only what its preview has counted, as the command that it shows", async () => {
    const queue = "queues/web.returns";
    const addRecord = async () => {
      await post(`${queue}/messages`, { text: { body: "a pear" } });
      await post(`${queue}/purge`);
    };
    await api(queue, { method: "PUT" });
    await addRecord();
    await open(page, `${queue}/history?since=1h+ago`);
    await press(page, "Replay a period");
    await fill(page, { reason: "purged", work: "new work", name: "fix-1" });
    await page.click("dialog button:text-is('Preview')");
    await see(page, "Replay 1 message to web.returns?", "dialog");
    await see(page, "Workers handle the copies again", "dialog");
    if (long) await checkAccessibility(page, "light");
    const line = await page.locator("dialog .terminal code").last().innerText();
    await addRecord();
    await page.locator("dialog .buttons button").last().click();
    await page.locator("dialog").first().waitFor({ state: "detached" });
    assert.match(await shell(line), /^0 messages were replayed to web.returns, after 1 in earlier runs/);
    assert.equal((await api(queue)).depth, 1);
    await api(queue, { method: "DELETE" });
  });

  it("finds an order by its text, and replays only the checked record", async () => {
    const queue = "queues/web.claims";
    await api(queue, { method: "PUT" });
    for (const body of ["Ms Quandt, 3 figs", "Mr Roth, 2 plums"]) {
      await post(`${queue}/messages`, { text: { body, priority: 9 } });
    }
    await post(`${queue}/purge`);
    await open(page, "trace?id=quandt");
    await see(page, "found by its body");
    await see(page, "oncemq trace --text quandt", ".terminal");
    await open(page, `${queue}/history`);
    await page.locator("tbody tr", { hasText: "Quandt" }).locator("input").check();
    await press(page, "Replay");
    await page.click("dialog button:text-is('Preview')");
    await see(page, "Replay 1 message to web.claims?", "dialog");
    assert.equal(await page.locator("dialog .notice", { hasText: /group|--/ }).count(), 0);
    await page.locator("dialog .buttons button").last().click();
    await page.locator("dialog").first().waitFor({ state: "detached" });
    const { messages } = await api(`${queue}/previews`);
    assert.deepEqual(messages.map((/** @type {API.MessageSummary} */ m) => m.body), ["Ms Quandt, 3 figs"]);
    await api(queue, { method: "DELETE" });
  });
}

/** @param {Page} page */
export function deskTests(page) {
  for (const tests of [browseTests, historyTests, replayTests]) tests(page);
}
