// The console while nodes are drained or killed.

import assert from "node:assert/strict";
import { it } from "node:test";
import {
  api, checkAccessibility, confirm, control, fixture, logIn, long, longOnly, open, press, refresh, see,
} from "./harness.js";

/** @param {import("playwright-core").Page} page */
export function failureTests(page) {
  it("drains its node, and moves the leadership", async () => {
    await open(page, "cluster");
    await press(page, "Drain");
    const node = `--admin ${fixture.nodes[0].Admin}`;
    await confirm(page, { warns: "refuses clients", command: `cluster drain ${node}`, reports: "draining" });
    await see(page, "leader", ".nodes .card:not(:first-child) .badge");
    await press(page, "Undrain");
    await confirm(page, { command: `cluster undrain ${node}`, reports: "accepts clients" });
    await press(page, "Make leader");
    await confirm(page, { command: "cluster transfer 1", reports: "mq1 is the leader" });
    assert.equal((await api("node")).drained, false);
  });

  it("undrains another node", longOnly, async () => {
    await api("node/drain", { method: "POST", body: '{"over":"1ms"}', node: 3 });
    await open(page, "cluster");
    await press(page, "Undrain");
    await confirm(page, { command: `cluster undrain --admin ${fixture.nodes[2].Admin}`, reports: "mq3 accepts" });
    assert.equal((await api("node", { node: 3 })).drained, false);
    assert.equal((await api("node/undrain?node=9", { method: "POST" })).status, 503);
  });

  it("notices by itself that the leader was killed, and goes on working", async () => {
    await api("cluster/transfer", { method: "POST", body: '{"to":2}' });
    await open(page, "overview");
    await see(page, "3 of 3");
    await control("kill", 2);
    await see(page, "mq2 is down; the cluster still has a majority", ".health");
    await open(page, "transactions");
    await see(page, "mq2 did not answer");
    await open(page, "queues/mail.outgoing");
    await press(page, "Resume");
    await confirm(page, { command: "queue resume", reports: "resumed" });
  });

  it("shows what it can without a majority, also after a new login", longOnly, async () => {
    await control("kill", 3);
    await see(page, "only 1 of 3 voting nodes", ".banner");
    await page.click("text=Log out");
    await logIn(page, "admin");
    for (const [view, text] of [["queues/orders.eu", "No consumer"], ["cluster", "down"], ["users", "watcher"]]) {
      await open(page, view);
      await see(page, text, "main");
    }
    await checkAccessibility(page, "light", ["color-contrast"]);
  });

  it("keeps its content when its own node dies, and says how old that is", async () => {
    await open(page, "users");
    await control("kill", 1);
    if (!long) await refresh(page);
    await see(page, "This node does not answer", ".banner");
    await see(page, "watcher", ".region.old");
    await see(page, "No answer from mq1", ".account");
    await see(page, "Open mq2", ".banner");
  });
}
