// The details that an operator looks for. These tests change nothing.

import assert from "node:assert/strict";
import { it } from "node:test";
import { api, eventually, fill, fixture, long, open, press, see, views } from "./harness.js";

/** @import { Page } from "playwright-core" */

const time = /\d{4}-\d\d-\d\d \d\d:\d\d:\d\d[-+]\d\d:\d\d/.source;

/** @param {Page} page */
function detailTests(page) {
  it("shows the address, start and traffic of another node's connection, and a consumer's selector", async () => {
    await open(page, "connections?search=label-printer");
    await eventually(async () => assert.match(await page.innerText("tbody"),
      new RegExp(`on mq3.*127\\.0\\.0\\.1:\\d+\\s+AMQP 1.0\\s+${time}\\s+[\\d.]+ (Ki)?B\\s+[\\d.]+ (Ki)?B`, "s")));
    await open(page, "queues/shipping.labels/consumers");
    await see(page, "region IN ('EU', 'US')", "tbody");
  });

  it("shows a connection's TLS and way of login, and finds those without TLS", async () => {
    await open(page, "connections?search=till-7");
    await eventually(async () => assert.match(await page.innerText("tbody"), /shop\s+certificate\s+TLS 1.3\s+CN=/));
    await open(page, "connections?show=Without+TLS");
    await eventually(async () => assert.match(await page.innerText("tbody"), /shop\s+SCRAM\s+no TLS/));
    assert.doesNotMatch(await page.innerText("tbody"), /till-7/);
  });

  it("finds a connection by the name that its program has given itself", async () => {
    await open(page, "connections?search=checkout");
    await eventually(async () => assert.match(await page.innerText("tbody"), /checkout\s+till-7/));
  });

  it("shows every node's memory and disk", async () => {
    await open(page, "cluster");
    await eventually(async () => {
      const cards = await page.locator(".nodes .card").allInnerTexts();
      assert.equal(cards.filter((text) => /Memory\s+[\d.]+ MiB of .*Disk\s+[\d.]+ .iB of /s.test(text)).length, 3);
    });
  });

  it("shows when messages arrived, and forgets a selection when the page turns", async () => {
    await open(page, "queues/orders.eu/messages");
    assert.match(await page.innerText("tbody tr"), new RegExp(time));
    await page.getByLabel("Select all").check();
    await page.getByLabel("Select position 2", { exact: true }).uncheck();
    await see(page, "24 selected");
    await page.click("main a:text('Next')");
    await see(page, "order-48025", "tbody");
    assert.equal(await page.locator("main :checked, .selection button:enabled").count(), 0);
  });

  it("counts dead letters that differ only in a number as one cause", async () => {
    await open(page, "dead-letters/DLQ.payments");
    assert.equal(await page.locator("tbody tr").count(), 3);
    assert.match(await page.innerText("tbody tr"), /card ending in \*\s+Such as: .* 4242\s+5\s/);
  });

  it("says why a transaction has no record, and how long records are kept", async () => {
    await open(page, `transactions?id=${"0".repeat(31)}1/1`);
    for (const text of ["No record", "does not know its session", "24 hours after its session has ended"]) {
      await see(page, text, ".lookup");
    }
  });
}

/** @param {Page} page */
function safetyTests(page) {
  it("says what a user owns before it is deleted", async () => {
    for (const [user, ...texts] of [
      ["shop", "prices::tills (depth 42)", "sale-20417 (prepared)", "--inherit"], ["admin", "last administrator"],
    ]) {
      await open(page, `users/user/${user}`);
      await press(page, "Delete");
      for (const text of texts) await see(page, text, "dialog .notice");
    }
  });

  it("shows direction overrides in definitions as escapes, which mean the same", async () => {
    await open(page, "definitions");
    const text = await page.inputValue("textarea");
    assert.ok(text.includes("\\u202egnp.exe") && !text.includes("\u202e"));
    const plan = await api("definitions/diff", { method: "POST", body: JSON.stringify({ text, prune: true }) });
    assert.deepEqual(plan.changes, []);
    await fill(page, { text: `queues:\n  - ${fixture.hostile}` });
    await see(page, "\\u202egnp.exe", ".field .notice");
  });

  it("has every button within the width of a phone", async () => {
    await page.setViewportSize({ width: 360, height: 740 });
    for (const [name, view] of views.filter(([name]) => long || name === "prepared")) {
      await open(page, view);
      assert.deepEqual(await page.evaluate(() => [
        ...document.querySelectorAll("main :is(.button, [type=checkbox], .scroll:has(.button))")]
        .filter((e) => e.getBoundingClientRect().right > innerWidth || e.scrollWidth > e.clientWidth + 1)
        .map((e) => e.textContent)), [], name);
    }
    await page.setViewportSize({ width: 1360, height: 860 });
  });
}

/** @param {Page} page */
export function lookupTests(page) {
  for (const tests of [detailTests, safetyTests]) tests(page);
}
