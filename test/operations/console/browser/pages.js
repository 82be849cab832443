// What the pages show. These tests change nothing.

import assert from "node:assert/strict";
import { it } from "node:test";
import { api, checkAccessibility, fill, fixture, long, longOnly, open, press, see, shell, views } from "./harness.js";

/** @param {import("playwright-core").Page} page */
export function pageTests(page) {
  it("shows every page, and in the long form checks its accessibility in both themes", async () => {
    for (const [name, view, text] of views) {
      await open(page, view);
      await see(page, text, "main");
      assert.equal(await page.locator(".failure:visible").count(), 0, name);
      if (long) await checkAccessibility(page, "dark");
      if (long) await checkAccessibility(page, "light");
    }
  });

  it("fits a phone", longOnly, async () => {
    await page.setViewportSize({ width: 360, height: 740 });
    for (const [name, view] of views) {
      await open(page, view);
      assert.equal(await page.evaluate(() => document.documentElement.scrollWidth), 360, name);
    }
    await page.getByLabel("Menu").click();
    await page.click(".menu >> text=Cluster");
    await see(page, "Cluster", "h1");
    await page.setViewportSize({ width: 1360, height: 860 });
  });

  it("has a history to draw as soon as a page opens", async () => {
    await open(page, "queues/invoices");
    await page.locator(".chart:has-text('Stored messages') .key:has-text('Total340')").waitFor();
    assert.match(String(await page.getAttribute(".chart .line", "d")), /^M[\d.]+,[\d.]+/);
  });

  it("searches, sorts and pages on the server, and keeps that in the URL", async () => {
    await Promise.all(Array.from({ length: 52 }, (_, i) => api(`queues/tenant.${100 + i}`, { method: "PUT" })));
    await open(page, "queues");
    await page.getByRole("searchbox").fill("TENANT");
    await see(page, "1–50 of 52");
    await press(page, "Name");
    await see(page, "tenant.151", "tbody tr:first-child");
    await press(page, "Next");
    await see(page, "51–52 of 52");
    assert.deepEqual(await page.locator("tbody a").allInnerTexts(), ["tenant.101", "tenant.100"]);
    assert.match(page.url(), /queues\?search=TENANT&sort=-name&page=2$/);
    await open(page, "connections?show=Core");
    await see(page, "No connections match");
  });

  it("browses without changing a message", async () => {
    const before = await api("queues/orders.eu/previews");
    await open(page, "queues/orders.eu/messages");
    await page.click("main a:text('Next')");
    await see(page, "order-48025", "tbody tr:first-child");
    await fill(page, { selector: "region = " });
    await press(page, "Filter");
    await see(page, "Not valid");
    await fill(page, { selector: "region = 'APAC'" });
    await press(page, "Filter");
    await see(page, "15 messages", ".pager");
    await page.click("text=order-48003");
    await see(page, '"ledger": 9007199254740993'); // not rounded
    await page.click("text=Hex");
    await see(page, "00000000  7b 22 6f");
    assert.equal(await page.innerText(":focus"), "Hex");
    await page.goBack();
    await see(page, '"order": 48003');
    assert.deepEqual(await api("queues/orders.eu/previews"), before);
  });

  it("shows a large body in parts, also behind messages of a higher priority", longOnly, async () => {
    await open(page, "queues/images/messages/1");
    await see(page, "00000000  89 50 4e 47");
    await open(page, "queues/images/messages/1?as=Text");
    await page.click("text=Last part");
    await see(page, "THE END");
    await open(page, "queues/images/messages");
    await page.click("tbody a");
    await see(page, "The body is empty");
  });

  it("traces a message back to its order, and opens that in history", async () => {
    await open(page, "trace");
    await fill(page, { id: "mail-881" });
    await press(page, "Trace");
    await see(page, "the mailbox is full", ".fork .fork .straight .step.match");
    await see(page, "1 of 3 not found", ".gap");
    await see(page, "History is off in");
    await see(page, "Consumed by shop · client worker-2", ".chain > li > .step");
    await page.click(".step >> text=order-4711");
    await see(page, '"sku": "PEAR-12"');
    await see(page, "History of web.sales", ".crumbs");
    await open(page, "trace?id=order-4711&in=(");
    await see(page, "Not valid");
  });

  it("says that a purge leaves copies in history", async () => {
    await open(page, "queues/web.picking");
    await press(page, "Purge");
    await see(page, "its history keeps copies", "dialog");
  });

  it("keeps histories out of the lists", async () => {
    for (const view of ["queues?search=web.", "overview"]) {
      await open(page, view);
      assert.doesNotMatch(await page.innerText("main"), /\$history/, view);
    }
  });

  it("says whether a user may do something", async () => {
    await open(page, "users/check");
    await fill(page, { user: "desk", permission: "delete", address: "orders.eu" });
    await press(page, "Check");
    await see(page, "No grant gives desk delete on orders.eu");
  });

  it("keeps hostile text as text in every field", async () => {
    const name = encodeURIComponent(fixture.hostile);
    const shown = fixture.hostile.replace("\u202e", "\\u202e");
    const user = encodeURIComponent(fixture.hostileUser);
    const fields = [
      ["queues", shown], [`queues/${name}`, `expired${shown}`], [`queues/${name}/messages`, shown],
      [`queues/${name}/consumers`, shown], [`queues/DLQ.${name}/messages/1`, shown],
      [`dead-letters/DLQ.${name}`, shown], [`trace?id=${name}`, shown],
      [`queues/topic${name}/subscriptions`, shown], ["transactions", shown],
      ["transactions/prepared", "<b>'$(id)'</b>"],
      ["connections", shown], ["policies", shown], [`users/user/${user}`, shown], ["users/roles", shown],
      ["events?search=onerror", fixture.hostileUser], [`queues/x${name}`, "onerror"], [name, "No page has"],
    ];
    for (const [view, text] of long ? fields : [fields[0], fields[4]]) {
      await open(page, view);
      await see(page, text, "main");
      assert.equal(await page.locator("main :is(img, script, b, a:not([href^='#/']))").count(), 0, view);
    }
  });

  it("shows commands that are safe to paste, whatever the text", async () => {
    await open(page, "send");
    const body = `-${fixture.hostile}\n\\n`;
    await fill(page, { to: fixture.hostile, body, id: "pasted" });
    await shell(await page.innerText(".terminal code"));
    const { messages: [m] } = await api("trace?message-id=pasted");
    const detail = await api(`queues/${encodeURIComponent(m.queue)}/previews/${m.position}`);
    assert.deepEqual([m.queue, Buffer.from(detail.body, "base64").toString()], [fixture.hostile, body]);
  });

  it("works by keyboard, and Enter does not destroy anything by accident", async () => {
    await open(page, "queues/invoices");
    for (let i = 0; i < 4; i++) await page.keyboard.press("Tab");
    await page.keyboard.press("Enter");
    await see(page, "This deletes 340 messages", "dialog");
    if (long) await checkAccessibility(page, "dark");
    await page.keyboard.press("Enter");
    await page.locator("dialog").waitFor({ state: "detached" });
    assert.equal(await page.innerText(":focus"), "Purge");
    assert.equal((await api("queues/invoices")).depth, 340);
  });
}
