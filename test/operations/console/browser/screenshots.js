// Takes a screenshot of every page in both themes, into the directory ONCEMQ_SCREENSHOTS.

import { setTimeout as watchFor } from "node:timers/promises";
import {
  breakLeader, browser, control, fill, fixture, logIn, newPage, open, press, see, startDemo, views,
} from "./harness.js";

const page = await newPage();

/** @param {string} name */
async function shoot(name) {
  for (const colorScheme of /** @type {const} */ (["light", "dark"])) {
    await page.emulateMedia({ colorScheme });
    await page.screenshot({ path: `${process.env.ONCEMQ_SCREENSHOTS}/${name}-${colorScheme}.png`, fullPage: true });
  }
}

await page.goto(`http://${fixture.nodes[0].Admin}/`);
await see(page, "Log in to the console");
await shoot("login");
await logIn(page, "admin");
for (const [name, view] of views.slice(1)) {
  await open(page, view.replace(/^events.*/, "events"));
  await shoot(name);
}

await page.setViewportSize({ width: 390, height: 800 });
for (const [name, view] of views.slice(1)) await open(page, view).then(() => shoot(`phone-${name}`));
await page.setViewportSize({ width: 1360, height: 860 });

await open(page, "queues/invoices");
await press(page, "Purge");
await shoot("dialog");
await open(page, "definitions");
await press(page, "Compare");
await see(page, "Nothing to change");
const text = await page.inputValue("textarea");
await fill(page, { text: text.replace("- invoices", "- refunds").replace("messages: 100000", "messages: 250000") });
await page.check("[name=prune]");
await press(page, "Compare");
await see(page, "refunds", ".change");
await shoot("differences");

// The longer the shop has traded, the more the charts have to show.
await watchFor(Math.max(0, 100_000 - performance.now()));
await open(page, "transactions/prepared");
for (const xid of ["sale-20417", "sale-20418"]) {
  await press(page, "Commit", xid);
  await page.click("dialog .solid");
}
await page.locator(".toasts .notice").waitFor({ state: "detached" });
const charts = [["overview", "overview"], ["busy-queue", "queues/orders.us"]];
for (const [name, view] of charts) await open(page, view).then(() => shoot(name));
await page.setViewportSize({ width: 390, height: 800 });
for (const [name, view] of charts) await open(page, view).then(() => shoot(`phone-${name}`));
await page.setViewportSize({ width: 1360, height: 860 });

await control("kill", 3);
await open(page, "cluster");
await see(page, "mq3 is down");
await shoot("node-down");
await control("kill", 2);
await open(page, "overview");
await see(page, "no majority");
await shoot("no-majority");
await control("kill", 1);

await page.setViewportSize({ width: 1240, height: 760 });
const demo = await startDemo(page, "--duration", "5m", "--rate", "200");
for (const fault of /** @type {const} */ (["Kill", "Freeze", "Kill", "Isolate"])) {
  await watchFor(7000);
  await breakLeader(page, fault);
}
await see(page, "was isolated");
await watchFor(2500);
await page.mouse.move(0, 0);
await shoot("demo");
await press(page, "Trace an order");
await see(page, "sent 3 messages");
await shoot("demo-trace");
await demo.stop();
await browser.close();
