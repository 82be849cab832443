// What needs attention. The test removes what it creates.

import assert from "node:assert/strict";
import { it } from "node:test";
import { logIn, longOnly, newPage, open, see, shell } from "./harness.js";

/** @param {import("playwright-core").Page} page */
export function attentionTests(page) {
  it("shows a nearly full queue and its cure on the first page, and marks it in the list", async () => {
    await shell("oncemq policy set tight max-messages=5; oncemq queue create tight; " +
      "for n in 1 2 3 4; do oncemq msg send tight m; done");
    await open(page, "overview");
    await see(page, 'Queue "tight" is nearly full, with 4 of 5 messages', ".concern");
    await see(page, "oncemq queue update tight max-messages=10", ".concern .terminal");
    await see(page, "use “Set its policy”", ".concern");
    await open(page, "queues?search=tight");
    await see(page, "nearly full", "tbody .badge");
    await shell("oncemq queue rm tight --yes; oncemq policy rm tight --yes");
  });

  it("names a button only to a user who may press it", longOnly, async (t) => {
    await shell("oncemq policy set held max-messages=1; oncemq queue create held; oncemq msg send held m; " +
      "oncemq queue pause held");
    const watcher = await newPage();
    t.after(() => watcher.close().then(() => shell("oncemq queue rm held --yes; oncemq policy rm held --yes")));
    await logIn(watcher, "watcher");
    for (const view of ["overview?problems=all", "queues/held"]) {
      for (const user of [page, watcher]) {
        await open(user, view);
        await see(user, "held", "main :is(.concern, .reasons)");
        assert.equal((await user.innerText("main")).includes("Here, use “"), user === page, view);
      }
    }
  });
}
