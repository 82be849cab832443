// The demo's live page, with the real demo behind it.

import assert from "node:assert/strict";
import { it } from "node:test";
import { breakLeader, checkAccessibility, long, longOnly, open, press, see, startDemo } from "./harness.js";

/** @import { Page } from "playwright-core" */

/** @param {Page} page */
async function isolateAndFreeze(page) {
  const isolated = await breakLeader(page, "Isolate");
  await see(page, `The leader, node ${isolated}, was isolated`);
  await page.locator(".machines:has(.machine.warning):has(.machine.info)").waitFor(); // another leads meanwhile
  await breakLeader(page, "Freeze");
  await see(page, "was frozen");
  await page.locator("text=Last failover").locator("..").filter({ hasText: /\d ms/ }).waitFor(); // before any kill
}

/** @param {Page} page */
export function demoTests(page) {
  it("survives the faults of its buttons with two zeros", async (t) => {
    const demo = await startDemo(page, "--rate", "20", "--duration", long ? "1m" : "10m");
    t.after(demo.stop);
    await press(page, "Add a minute");
    if (long) await isolateAndFreeze(page);
    const killed = await breakLeader(page, "Kill");
    await see(page, `kill ${killed}`, ".mark");
    assert.deepEqual(await page.locator(".zero-card.ok strong").allInnerTexts(), ["0", "0"]);
    await page.locator(".figures div:has(dt:text('Committed')) dd:not(:text-is('0'))").waitFor();
    await press(page, "Trace an order");
    await see(page, "sent 3 messages", ".chain");
    assert.deepEqual(await page.locator(".step .place .name").allInnerTexts(),
      ["orders", "ledger.credit", "ledger.debit", "receipts"]);
    if (long) {
      await checkAccessibility(page, "dark");
      await page.locator("text=took effect exactly once").waitFor({ timeout: 240_000 });
      await checkAccessibility(page, "light");
      assert.equal(await demo.exited, 0);
      return;
    }
    // The demo's nodes run with --dev, so their console needs no login.
    await page.goto(String(await page.getAttribute(".machine.info a", "href")));
    await see(page, "(dev)");
    await open(page, "queues");
    await see(page, "ledger.debit");
  });

  it("turns its counters red while it runs with safety off", longOnly, async (t) => {
    const demo = await startDemo(page, "--safety", "off", "--duration", "10m");
    t.after(demo.stop);
    await see(page, "safety off");
    await press(page, "Start random faults");
    for (const counter of ["Lost", "Duplicated"]) {
      await page.locator(`.critical[data-counter=${counter}]`).waitFor({ timeout: 240_000 });
    }
  });
}
