// What a dialog says must still be true when its action runs.

import assert from "node:assert/strict";
import { it } from "node:test";
import { answer, depth, loseAnswer, nextQuestion } from "./care.js";
import { api, confirm, fill, longOnly, open, press, shell, shoot } from "./harness.js";
import { call, client, withQueues } from "./twins.js";

/** @import { Page } from "playwright-core" */

/** @param {Page} page */
export function reportTests(page) {
  const yearly = { to: "twin.q", cron: "0 2 29 2 *" };

  const loseCopy = async () => {
    await press(page, "Copy");
    await confirm(page, { values: { to: "twin.to" }, command: "msg copy" });
    assert.match(await nextQuestion(page), /does not answer/);
  };

  it("finishes a copy that has lost its answer, also with its command, and copies once", longOnly, async () => {
    await withQueues("fill")();
    await open(page, "queues/twin.q/messages/1");
    await loseAnswer(page, /move\?/);
    await loseCopy();
    const line = await page.innerText("dialog .terminal code");
    assert.match(line, /--key/);
    await shell(line);
    await answer(page, "Copy");
    assert.match(await nextQuestion(page), /may have been sent/);
    await answer(page, "Finish sending");
    assert.deepEqual([await nextQuestion(page), await depth("twin.to")], ["", 1]);
  });

  it("does not repeat a copy that has lost its answer below feature level 11", longOnly, async (t) => {
    t.after(() => page.unrouteAll({ behavior: "wait" }));
    await withQueues("fill")();
    await open(page, "queues/twin.q/messages/1");
    await page.route(/move\?/, (route) => (route.request().postData()?.includes('"key":""')
      ? route.fetch().then(() => route.abort()) : route.fulfill({ status: 501, body: "needs feature level 11" })));
    await loseCopy();
    await answer(page, "Copy");
    assert.match(await nextQuestion(page), /close this dialog/);
    assert.equal(await depth("twin.to"), 1);
  });

  it("names a lost answer when its repeat finds nothing to move", longOnly, async () => {
    await withQueues("fill")();
    await open(page, "queues/twin.q/messages/1");
    await press(page, "Move");
    await loseAnswer(page, /move\?/);
    await confirm(page, { values: { to: "twin.to" }, command: "msg move" });
    assert.match(await nextQuestion(page), /does not answer/);
    await answer(page, "Move");
    assert.match(await nextQuestion(page), /Nothing was changed.*An earlier attempt got no answer/s);
    assert.equal(await depth("twin.to"), 1);
  });

  it("names a lost answer when its repeat succeeds", longOnly, async () => {
    await withQueues("fill")();
    await open(page, "queues/twin.q");
    await press(page, "Purge");
    await loseAnswer(page, /max-removed/);
    await answer(page, "Purge");
    assert.match(await nextQuestion(page), /does not answer/);
    await confirm(page, { command: "queue purge", reports: "An earlier attempt got no answer" });
  });

  it("spares the messages that came after a purge whose answer was lost", longOnly, async () => {
    await withQueues("fill")();
    await open(page, "queues/twin.q");
    await press(page, "Purge");
    await loseAnswer(page, /max-removed/);
    await answer(page, "Purge");
    assert.match(await nextQuestion(page), /does not answer/);
    await call("POST", "queues/twin.q/messages", { text: { body: "new" } });
    await answer(page, "Purge");
    assert.match(await nextQuestion(page), /new messages have arrived.*An earlier attempt got no answer/s);
    await shoot(page, "spares-new");
    assert.equal(await depth("twin.q"), 1);
  });

  it("takes no second press of Enter for the answer to a question", longOnly, async () => {
    await withQueues("fill")();
    await open(page, "queues/twin.q");
    await press(page, "Purge");
    await call("POST", "queues/twin.q/messages", { text: { body: "new" } });
    await page.press("dialog button:text-is('Purge')", "Enter");
    const question = await nextQuestion(page);
    await page.keyboard.press("Enter");
    assert.deepEqual([await nextQuestion(page), await depth("twin.q")], [question, 5]);
  });

  it("takes no second press of Enter for the confirmation of a dialog", longOnly, async () => {
    await withQueues()();
    await call("PUT", "schedules/twin", yearly);
    await open(page, "schedules");
    await page.press("tr:has-text('twin') button:text-is('Run now')", "Enter");
    await page.locator("dialog form").waitFor();
    await page.keyboard.press("Enter");
    await page.locator("dialog").waitFor({ state: "detached" });
    assert.equal(await depth("twin.q"), 0);
  });

  it("offers to take a message from a queue that an apply had found empty", longOnly, async () => {
    await withQueues()();
    await open(page, "definitions");
    await fill(page, { text: (await api("definitions")).text.replace(/^ *- twin\.to\n/m, ""), prune: true });
    await press(page, "Compare");
    await press(page, "Apply");
    await call("POST", "queues/twin.to/messages", { text: { body: "new" } });
    await answer(page, "Apply");
    assert.match(await nextQuestion(page), /twin.to, with 1 message/);
    await answer(page, "Apply and delete whatever is there");
    assert.deepEqual([await nextQuestion(page), await depth("twin.to")], ["", undefined]);
  });

  for (const [view, verb] of [["queues/twin.t", "Purge"], ["queues/twin.t", "Delete"],
    ["queues/twin.t/subscriptions", "Purge"], ["queues/twin.t/subscriptions", "Delete"], ["definitions", "Apply"]]) {
    it(`asks again before ${verb} on ${view} destroys another message of the same number`, longOnly, async () => {
      const address = verb === "Apply" ? "twin.to" : "twin.t";
      const send = () => call("POST", `queues/${address}/messages`, { text: { body: "m" } });
      await withQueues()();
      await call("PUT", "queues/twin.t?kind=topic");
      await call("POST", "queues/twin.t/subscriptions", { name: "first", user: "shop" });
      await send();
      await open(page, view);
      if (verb === "Apply") {
        const text = (await api("definitions")).text.replace(/^ *- twin\.to\n/m, "");
        await fill(page, { text, prune: true });
        await press(page, "Compare");
      }
      await press(page, verb, view.endsWith("subscriptions") ? "first" : "");
      // The message is replaced after the dialog has looked again.
      await page.route(/mark=|definitions\/apply/,
        (route) => call("POST", `queues/${address}/purge`).then(send).then(() => route.continue()), { times: 1 });
      await answer(page, verb);
      assert.match(await nextQuestion(page), /new messages have arrived/i);
      assert.equal(await depth(address), 1);
      await page.click("dialog button:has-text('whatever is there')");
      assert.deepEqual([await nextQuestion(page), await depth(address) ?? 0], ["", 0]);
    });
  }

  for (const edit of [{ to: "twin.to" }, { body: "other" }]) {
    it(`refuses the run of a schedule with a changed ${Object.keys(edit)}`, longOnly, async () => {
      await withQueues()();
      await call("PUT", "schedules/twin", yearly);
      await open(page, "schedules");
      await press(page, "Run now", "twin");
      // The change comes after the dialog has looked again.
      await page.route(/twin\/run/,
        (route) => call("PUT", "schedules/twin", { ...yearly, ...edit }).then(() => route.continue()), { times: 1 });
      await answer(page, "Run");
      assert.match(await nextQuestion(page), /someone has changed the schedule/i);
      assert.deepEqual([await depth("twin.q"), await depth("twin.to")], [0, 0]);
    });
  }

  it("announces no times for a schedule that was paused during its edit", longOnly, async () => {
    await withQueues()();
    await call("PUT", "schedules/twin", yearly);
    await open(page, "schedules");
    await press(page, "Edit", "twin");
    await page.locator("dialog form").waitFor();
    await call("PUT", "schedules/twin/pause");
    await confirm(page, { values: { cron: "0 3 * * *" }, command: "schedule set twin", reports: "It is paused" });
  });

  it("asks before it retries more waiting messages than it has said", longOnly, async () => {
    const onHold = async () => (await api("queues/twin.q/why")).on_hold;
    await withQueues()();
    await call("PUT", "policies/twin.q", { "on-dead-letter": "hold", "max-failures": 1 });
    await client("fail");
    const all = await onHold();
    await page.route(/why\?/, async (route) => {
      await route.fulfill({ json: { ...await (await route.fetch()).json(), on_hold: all - 1 } });
    });
    await open(page, "queues/twin.q");
    await press(page, "Retry all now");
    await page.unrouteAll({ behavior: "wait" });
    await answer(page, "Retry");
    assert.deepEqual([await nextQuestion(page), await onHold()], [`${all} messages wait now.`, all]);
    await answer(page, "Retry whatever waits");
    assert.equal(await nextQuestion(page), "");
  });
}
