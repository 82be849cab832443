// What the console offers to each role, and the words in which it does so.

import assert from "node:assert/strict";
import { it } from "node:test";
import { eventually, fixture, logIn, longOnly, newPage, open, refresh, see, views } from "./harness.js";
import { call } from "./twins.js";

/** @import { Page } from "playwright-core" */

/**
 * Follows the links that a user is shown, to one view of each shape. It returns the labels of the enabled buttons.
 * @param {Page} page
 */
async function crawl(page) {
  const [pending, labels] = [new Map([["", ""]]), new Set()];
  for (const view of pending.values()) {
    await open(page, view);
    const links = await page.locator("a[href^='#/']").evaluateAll((all) => all.map((a) => a.getAttribute("href")));
    for (const link of links) {
      const [path] = String(link).slice(2).split("?");
      const shape = path.replace(/^(queues|dead-letters|users\/user)\/[^/]+/, "$1/NAME").replace(/\/[\da-f]+$/, "/ID");
      if (!pending.has(shape)) pending.set(shape, String(link).slice(2));
    }
    for (const label of await page.locator("main button.button:enabled").allInnerTexts()) labels.add(label);
  }
  return labels;
}

/** These buttons only read. */
const reading = ["Check", "Download", "Filter", "Look up", "Next", "Open a file", "Previous", "Refresh"];

/** @type {[role: string, grants: Record<string, string[]> | undefined, further: string[]][]} */
const roles = [
  ["monitor", undefined, []],
  ["reader", { "#": ["browse", "view"], "$history.#": ["browse"] }, ["Trace", "Show causes"]],
  ["sender", { "orders.#": ["send", "view"] }, ["Send", "Send a message"]],
];

function roleTests() {
  for (const [role, grants, further] of roles) {
    it(`offers the role ${role} nothing that it may not do`, longOnly, async (t) => {
      if (grants) await call("PUT", `roles/${role}`, { grants });
      await call("PUT", "users/guest", { password: fixture.password });
      await call("PUT", "users/guest/access", { roles: [role] });
      const page = await newPage();
      t.after(() => page.close().then(() => call("DELETE", "users/guest")).then(() => call("DELETE", `roles/${role}`)));
      await logIn(page, "guest");
      /** @type {string[]} */
      const denied = [];
      page.on("response", (r) => r.status() === 403 && denied.push(`${r.url()} on ${page.url()}`));
      const labels = await crawl(page);
      assert.deepEqual([denied, [...labels].filter((label) => ![...reading, ...further].includes(label))], [[], []]);

      await call("PUT", "users/guest/access", { roles: [role, "client"] });
      await refresh(page);
      await eventually(async () => assert.equal(await page.locator(".menu a[href='#/send']").count(), 1));
    });
  }
}

/** @param {Page} page */
export function offerTests(page) {
  roleTests();

  it("shows names and units in every view", longOnly, async () => {
    for (const [name, view] of views.filter(([title]) => title !== "events")) {
      await open(page, view);
      const text = await page.innerText("main") + (name === "definitions" ? await page.inputValue("textarea") : "");
      assert.doesNotMatch(text, /\bnode \d\b|map\[|\dT[\d:.]+Z\b|\b\d{2,}00000\b/, view);
    }
    for (const view of ["connections?search=mq1", "events?search=mq2", "queues?search=orders.%23"]) {
      await open(page, view);
      assert.ok(await page.locator("tbody tr").count() > 0, view);
    }
  });

  it("logs in over TLS", longOnly, async () => {
    const own = await newPage();
    await own.goto(`https://${fixture.nodes[0].AdminTLS}/`);
    await own.getByLabel("User").fill("admin");
    await own.getByLabel("Password").fill(fixture.password);
    await own.keyboard.press("Enter");
    await see(own, "Largest backlogs");
    assert.deepEqual((await own.context().cookies()).map((cookie) => cookie.secure), [true]);
    await own.close();
  });
}
