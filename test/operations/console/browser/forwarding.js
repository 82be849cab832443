// Routes and bridges. Each test removes what it has added.

import assert from "node:assert/strict";
import { it } from "node:test";
import {
  api, checkAccessibility, confirm, fill, fixture, logIn, long, longOnly, newPage, open, press, refresh, see, shoot,
} from "./harness.js";

/** @import { Page } from "playwright-core" */
/** @import { TestContext } from "node:test" */

/** @type {(path: string, body: unknown) => Promise<void>} */
async function put(path, body) {
  assert.equal((await api(path, { method: "PUT", body: JSON.stringify(body) })).detail, undefined, path);
}

/**
 * Creates objects in order, and removes them when the test ends.
 * @param {TestContext} t
 * @param {Record<string, unknown>} objects their bodies by their paths
 */
async function add(t, objects) {
  t.after(async () => {
    for (const path of Object.keys(objects).reverse()) {
      await api(path.startsWith("bridges/") ? `${path}?force=true` : path, { method: "DELETE" });
    }
  });
  for (const [path, body] of Object.entries(objects)) await put(path, body);
}

const queues = { "queues/orders.new": undefined, "queues/vault": undefined };
const cards = { from: "orders.new", to: "vault", selector: "card IS NOT NULL\nAND total > 0" };

/** @param {Page} page */
function routeTests(page) {
  it("names a suspended route and what its owner lacks, and takes over only what it has shown", async (t) => {
    await add(t, { ...queues, "routes/cards": { ...cards, owner: "desk" } });
    await open(page, "queues/orders.new");
    await refresh(page);
    await see(page, "Route cards is suspended", ".banner");
    await see(page, "Route cards is suspended", ".reasons");
    assert.match(await page.innerText("[aria-label=Routes]"),
      /desk\s+lacks manage on orders.new\s+lacks send on vault/);
    await shoot(page, "queue-with-route");
    if (long) await checkAccessibility(page, "light");
    await press(page, "Take over");
    await shoot(page, "take-over");
    await put("routes/cards", { ...cards, owner: "desk", selector: "" });
    await confirm(page, { warns: "move new messages from orders.new to vault", command: "route set cards --owner ''" });
    await see(page, "has changed since", "dialog");
    await put("routes/cards", { ...cards, owner: "desk" });
    await confirm(page, { command: "route set", reports: "belongs to the cluster" });
    assert.deepEqual(await api("routes/cards"), { name: "cards", ...cards, state: "active", messages: 0 });
    await see(page, "the cluster", "[aria-label=Routes]");
    await see(page, "Nothing is waiting");
    await page.locator(".banner .notice", { hasText: "suspended" }).waitFor({ state: "detached" });
  });

  it("tells an owner without view on the cluster of its suspended route", longOnly, async (t) => {
    await add(t, { ...queues, "routes/cards": { ...cards, owner: "desk" } });
    const own = await newPage();
    await logIn(own, "desk");
    await own.click(".banner a");
    await see(own, "lacks send on vault", "tbody");
    await shoot(own, "suspended-routes");
    await own.close();
  });

  it("keeps a selector's line breaks and a new owner through an edit", longOnly, async (t) => {
    await add(t, { ...queues, "routes/cards": { ...cards, owner: "desk" } });
    await open(page, "routes");
    await press(page, "Edit");
    await see(page, "Cancel", "dialog");
    await put("routes/cards", cards);
    await confirm(page, { values: { kind: "copy" }, command: "--copy" });
    await see(page, "owner: was desk, is now none", "dialog .problem");
    await shoot(page, "stale-form");
    await confirm(page, { command: "--copy", reports: "was changed" });
    assert.deepEqual(await api("routes/cards"), { name: "cards", ...cards, copy: true, state: "active", messages: 0 });
  });

  it("warns of definitions that suspend a route", longOnly, async (t) => {
    await add(t, queues);
    await open(page, "definitions");
    await fill(page, { text: JSON.stringify({ routes: { cards: { ...cards, owner: "desk" } } }) });
    await press(page, "Compare");
    await see(page, "suspended", "main .notice.warning");
    await press(page, "Apply");
    await see(page, "suspended", "dialog .notice");
    await shoot(page, "suspending-definitions");
  });

  it("warns before messages go to a queue that nobody reads", async (t) => {
    await add(t, { ...queues, "routes/cards": cards, "routes/renamed": { from: "payments", to: "vault" } });
    await open(page, "dead-letters/DLQ.payments");
    await press(page, "Retry all");
    await see(page, "Nobody reads payments. The route renamed", "dialog .notice");
    await open(page, "queues/invoices/messages/1");
    await press(page, "Copy");
    await confirm(page, { values: { to: "orders.new" }, command: "msg copy invoices orders.new" });
    await see(page, "Nobody reads orders.new", "dialog .notice");
    await shoot(page, "unread-target");
    assert.equal((await api("queues/orders.new")).depth, 0);
    await confirm(page, { command: "msg copy invoices orders.new", reports: "was copied" });
    assert.equal((await api("queues/orders.new")).depth, 1);
  });
}

/** @param {Page} page */
function bridgeTests(page) {
  it("keeps every other option of a bridge that it edits, also one that has changed meanwhile", async (t) => {
    const both = {
      selector: "total > 0", user: "link", secret: "eu", ca: fixture.ca, allow_cleartext: true, require_body: true,
    };
    const remote = `amqps://${fixture.nodes[0].TLS}/orders`;
    const specs = {
      inbound: { ...both, from: remote, to: "prices::tills", skip_routes: true },
      outbound: { ...both, from: "vault", to: remote, text_as_bytes: true },
    };
    await add(t, { ...queues, "bridges/inbound": specs.inbound, "bridges/outbound": specs.outbound });
    await open(page, "bridges");
    for (const [name, spec] of Object.entries(specs).slice(0, long ? 2 : 1)) {
      await press(page, "Edit", name);
      await shoot(page, "edit-bridge");
      if (long) await checkAccessibility(page, "dark");
      await put(`bridges/${name}`, { ...spec, until_empty: true });
      await confirm(page, { values: { secret: "us" }, command: `bridge set ${name} --secret us`, reports: "changed" });
      const want = { ...spec, secret: "us", until_empty: true };
      assert.deepEqual((await api(`bridges?where=name=${name}&fields=${Object.keys(want)}`)).bridges, [want]);
    }
  });
}

/** @param {Page} page */
function widthTests(page) {
  it("keeps the numbers in view beside long names", async (t) => {
    const name = "com.example.payments.settlement.instructions.europe.inbound.high-priority.version-2";
    const [from, to] = [name, `${name}.archive`];
    await add(t, {
      [`queues/${from}`]: undefined, [`queues/${to}`]: undefined, [`queues/${from}/pause`]: undefined,
      [`routes/${name}`]: { from, to, selector: `kind = '${name}'`, owner: fixture.hostileUser },
      [`bridges/${name}`]: { from, to: `amqps://${fixture.nodes[0].TLS}/${to}` },
    });
    const hostile = encodeURIComponent(fixture.hostile);
    const views = ["routes", "connections", "queues", "bridges", "dead-letters", "connections/links", "transactions",
      "transactions/prepared", `queues/${hostile}/consumers`, `queues/${hostile}/messages`,
      `queues/topic${hostile}/subscriptions`, `dead-letters/DLQ.${hostile}`, "users", "policies"];
    const tooWide = [];
    for (const width of long ? [390, 1280, 1360] : [1360]) {
      await page.setViewportSize({ width, height: 860 });
      for (const [i, view] of (long ? views : views.slice(0, 2)).entries()) {
        await open(page, view);
        await shoot(page, `long-names-${i}-${width}`);
        const excess = await page.$eval(".scroll", (table) => table.scrollWidth - table.clientWidth);
        if (excess > 1) tooWide.push(`${view} at ${width}: ${excess} px`);
      }
    }
    assert.deepEqual(tooWide, []);
  });
}

/** @param {Page} page */
export function forwardingTests(page) {
  for (const tests of [routeTests, bridgeTests, widthTests]) tests(page);
}
