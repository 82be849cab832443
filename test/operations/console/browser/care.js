// Actions whose object changes while the user looks at it.

import assert from "node:assert/strict";
import { it } from "node:test";
import { api, confirm, eventually, fill, logIn, longOnly, newPage, open, press, see, shell, shoot } from "./harness.js";
import { call, clear, client, withQueues } from "./twins.js";

/** @import { Page } from "playwright-core" */

/** @type {(address: string, body?: string) => Promise<unknown>} */
const send = (address, body = "late") => call("POST", `queues/${address}/messages`, { text: { body } });

/** @param {string} queue */
export const depth = async (queue) => (await api(`queues/${queue}`)).depth;

/**
 * Lets the next such request take effect, and loses its answer.
 * @type {(page: Page, url: RegExp) => Promise<unknown>}
 */
export const loseAnswer = (page, url) =>
  page.route(url, (route) => route.fetch().then(() => route.abort()), { times: 1 });

/** @type {(page: Page, label: string) => Promise<void>} */
export const answer = (page, label) => page.click(`dialog button:text-is("${label}"):not([aria-disabled])`);

/** @type {(queue: string, size: number) => Promise<unknown>} */
const makeRing = (queue, size) => call("PUT", `policies/${queue}`, { "max-messages": size, "when-full": "ring" });

/**
 * Waits for the dialog's next question, or for its end, and returns the question.
 * @param {Page} page
 */
export async function nextQuestion(page) {
  await page.locator("dialog [aria-disabled]").waitFor({ state: "detached" });
  return (await page.locator("dialog[open] .problem").allInnerTexts()).join("");
}

/** @param {Page} page */
function acceptanceTests(page) {
  it("deletes no new message after a question about consumers", longOnly, async () => {
    await withQueues()();
    await open(page, "queues/twin.q");
    await press(page, "Delete");
    await client("listen", "twin.q");
    await answer(page, "Delete");
    assert.match(await nextQuestion(page), /1 consumer now/);
    await send("twin.q");
    await confirm(page, { command: "queue rm" });
    assert.match(await nextQuestion(page), /1 message now/);
    await answer(page, "Delete whatever is there");
    assert.deepEqual([await nextQuestion(page), await depth("twin.q")], ["", undefined]);
  });

  it("deletes no new message after an apply's question about a policy", longOnly, async () => {
    await withQueues("fill")();
    await send("twin.to");
    await open(page, "definitions");
    const text = (await api("definitions")).text.replace(/^ *- twin\.to\n/m, "")
      .replace("policies:\n", "$&  twin.q: {max-messages: 2, when-full: ring}\n");
    await fill(page, { text, prune: true });
    await press(page, "Compare");
    await press(page, "Apply");
    await send("twin.q");
    await answer(page, "Apply");
    assert.match(await nextQuestion(page), /earlier count is out of date.*up to 3 messages/);
    // The message arrives after the dialog has counted again.
    await page.route(/apply\?/, (route) => send("twin.to").then(() => route.continue()), { times: 1 });
    await answer(page, "Apply and drop whatever is there");
    assert.match(await nextQuestion(page), /New messages have arrived.*twin.to, with 2 messages/s);
    assert.deepEqual([await depth("twin.q"), await depth("twin.to")], [5, 2]);
    await answer(page, "Apply and delete whatever is there");
    assert.deepEqual([await nextQuestion(page), await depth("twin.to")], ["", undefined]);
  });

  it("asks again before a move destroys more than its question has said", longOnly, async (t) => {
    await withQueues("fill")();
    await makeRing("twin.to", 3);
    t.after(() => call("DELETE", "policies/twin.to"));
    await open(page, "queues/twin.q/messages");
    await page.getByLabel("Select all").check();
    await press(page, "Move");
    await confirm(page, { values: { to: "twin.q" }, command: "msg move" });
    assert.match(await nextQuestion(page), /Choose another queue/);
    await confirm(page, { values: { to: "twin.to" }, command: "msg move" });
    assert.match(await nextQuestion(page), /may destroy 1 message/);
    await send("twin.to");
    await answer(page, "Move anyway");
    assert.match(await nextQuestion(page), /may destroy 2 messages/);
    await answer(page, "Move anyway");
    assert.deepEqual([await nextQuestion(page), await depth("twin.q")], ["", 0]);
  });

  it("asks before a retry or a replay into a queue that has become a ring", longOnly, async (t) => {
    t.after(() => call("PUT", "policies/twin.q", { history: 0 })); // a policy with records cannot be deleted
    await withQueues("reject")();
    await open(page, "dead-letters/DLQ.twin.q");
    await press(page, "Retry all");
    await see(page, "Cancel", "dialog");
    await makeRing("twin.q", 3);
    await answer(page, "Retry");
    assert.match(await nextQuestion(page), /may destroy 1 message/);
    await answer(page, "Retry whatever the loss");
    assert.deepEqual([await nextQuestion(page), await depth("twin.q")], ["", 3]);

    await call("PUT", "policies/twin.q", { history: 9e6 });
    await call("POST", "queues/twin.q/purge");
    await open(page, "queues/twin.q/history");
    await press(page, "Replay a period");
    await fill(page, { reason: "purged" });
    await answer(page, "Preview");
    await see(page, "Replay 3 messages", "dialog");
    await call("PUT", "policies/twin.q", { history: 9e6, "last-value-key": "k" });
    await answer(page, "Replay what is there");
    assert.match(await nextQuestion(page), /may destroy 3 messages/);
    assert.equal(await depth("twin.q"), 0);
  });
}

/** @param {Page} page */
function doubtTests(page) {
  /** @type {[cause: string, policy: object, values?: Record<string, string>][]} */
  const forgetful = [
    ["keeps no IDs", { "duplicate-ids": 0 }], ["has dropped the ID for a later one", { "duplicate-ids": 1 }],
    ["keeps no IDs, not even a typed one", { "duplicate-ids": 0 }, { duplicate: "d" }],
    ["has kept the ID for too short a time", { "duplicate-retention": 1 }],
  ];
  for (const [cause, policy, values = {}] of forgetful) {
    it(`does not offer to finish a send if the address ${cause}`, longOnly, async () => {
      await withQueues()();
      assert.deepEqual((await call("PUT", "policies/twin.q", policy)).settings, policy);
      await open(page, "send?to=twin.q");
      await fill(page, { ...values, body: cause }); // the attempt stays unfinished
      await loseAnswer(page, /messages\?/);
      await press(page, "Send");
      await see(page, "does not answer");
      await call("POST", "queues/twin.q/messages", { text: { body: "later", duplicate_id: "later" } });
      await press(page, "Send");
      await page.locator("main form [aria-disabled]").waitFor({ state: "detached" });
      assert.deepEqual([await page.innerText("main .buttons button"), await depth("twin.q")],
        ["Send, and risk a second message", 2]);
    });
  }

  it("finishes a schedule's run that has lost its answer, and sends one message", longOnly, async () => {
    await withQueues()();
    await call("PUT", "schedules/twin", { to: "twin.q", cron: "0 2 29 2 *" });
    await open(page, "schedules");
    await press(page, "Run now", "twin");
    await loseAnswer(page, /run\?/);
    await answer(page, "Run");
    assert.match(await nextQuestion(page), /does not answer/);
    await answer(page, "Run");
    assert.match(await nextQuestion(page), /may have been sent/);
    await answer(page, "Finish sending");
    assert.deepEqual([await nextQuestion(page), await depth("twin.q")], ["", 1]);
  });
}

/** @param {Page} page */
function unfinishedTests(page) {
  const newLogin = async () => {
    await page.click("text=Log out");
    await page.getByLabel("Password").waitFor();
    await page.reload();
    await logIn(page, "admin");
  };
  const stored = () => page.evaluate(() => JSON.stringify({ ...localStorage }));

  it("finishes a schedule's run after a new login, also with its command", longOnly, async () => {
    await withQueues()();
    await call("PUT", "schedules/twin", { to: "twin.q", cron: "0 2 29 2 *" });
    await open(page, "schedules");
    await press(page, "Run now", "twin");
    await loseAnswer(page, /run\?/);
    await answer(page, "Run");
    assert.match(await nextQuestion(page), /confirm again here.*The command above/);
    const line = await page.innerText("dialog .terminal code");
    assert.match(line, /schedule run twin --key \S+/);
    await shell(line);
    await answer(page, "Cancel");
    await newLogin();
    await open(page, "schedules");
    await press(page, "Run now", "twin");
    await answer(page, "Run");
    assert.match(await nextQuestion(page), /may have been sent/);
    await answer(page, "Finish sending");
    assert.deepEqual([await nextQuestion(page), await depth("twin.q")], ["", 1]);
    await press(page, "Run now", "twin");
    await answer(page, "Run");
    assert.deepEqual([await nextQuestion(page), await depth("twin.q")], ["", 2]);
  });

  it("finishes a send after a reload during its request, a refused repeat and a new login", longOnly, async () => {
    await withQueues()();
    const before = await stored();
    const repeat = async () => {
      await open(page, "send?to=twin.q");
      await fill(page, { body: "a secret" });
      await press(page, "Send");
    };
    await page.route(/messages\?/, (route) => route.fetch(), { times: 1 }); // the page gets no answer
    await repeat();
    await eventually(async () => assert.equal(await depth("twin.q"), 1));
    assert.doesNotMatch(await stored(), /a secret/);
    await page.reload();
    await see(page, "Log out");
    await repeat();
    await see(page, "may have been sent", "main .problem");
    await page.route(/messages\?/, (route) => route.fulfill({ status: 403, body: "not now" }), { times: 1 });
    await press(page, "Finish sending");
    await see(page, "Not now");
    await newLogin();
    await repeat();
    await press(page, "Finish sending");
    await see(page, "The last attempt had stored it");
    const attempts = (/** @type {string} */ text) => text.split("oncemq-attempt").length;
    assert.deepEqual([await depth("twin.q"), attempts(await stored())], [1, attempts(before)]);
  });

  for (const body of ["it's 5 €\nand more", ""]) {
    it(`says how other nodes finish a send of ${body.length} characters`, longOnly, async (t) => {
      await withQueues()();
      const values = { body, properties: "n=2", ttl: "1h" };
      await open(page, "send?to=twin.q");
      await fill(page, values);
      await loseAnswer(page, /messages\?/);
      await press(page, "Send");
      await see(page, "confirm again here", "main .problem");
      await shoot(page, "send-in-doubt");
      const [, duplicate] = /with the duplicate ID (\S+)\./.exec(await page.innerText("main .problem")) ?? [];
      const line = await page.innerText("main .terminal code");
      assert.ok(line.includes(`--id ${duplicate} --duplicate-id ${duplicate}`), line);
      assert.match(await shell(line), /is a duplicate/);
      const other = await newPage();
      t.after(() => other.close());
      await logIn(other, "admin", 2);
      await open(other, "send?to=twin.q");
      await fill(other, { ...values, duplicate });
      await press(other, "Send");
      await see(other, "was not stored again");
      assert.deepEqual([await depth("twin.q"), await depth("DLQ.twin.q")], [1, undefined]);
    });
  }
}

/** @param {Page} page */
function meaningTests(page) {
  it("refuses a policy's time without a unit, and saves the times that its form shows", longOnly, async () => {
    await withQueues()();
    const settings = { "max-ttl": 30, "default-ttl": 0, "redelivery-delay": 1500 };
    await call("PUT", "policies/twin.q", settings);
    await open(page, "queues/twin.q");
    await press(page, "Set its policy");
    const shown = await page.inputValue("dialog textarea");
    await confirm(page, { values: { settings: "max-ttl=30" }, command: "policy set" });
    assert.match(await nextQuestion(page), /max-ttl "30": the unit is missing/);
    await confirm(page, { values: { settings: `${shown}\nmax-messages=30` }, command: "=30ms", reports: "was saved" });
    assert.deepEqual((await api("policies/twin.q")).settings, { ...settings, "max-messages": 30 });
  });

  it("asks whether several properties on a line are one", longOnly, async () => {
    await withQueues()();
    const properties = "region=EU total=5";
    await open(page, "send?to=twin.q");
    await fill(page, { properties });
    await press(page, "Send");
    await page.locator("main form [aria-disabled]").waitFor({ state: "detached" });
    assert.match(await page.innerText("main .problem"), /one property, region, with the value “EU total=5”/);
    await press(page, "Keep it as one property");
    await see(page, "Sent as");
    await open(page, "schedules");
    await press(page, "Add a schedule");
    const values = { name: "twin", to: "twin.q", cron: "0 2 29 2 *", properties };
    await confirm(page, { values, command: "schedule add" });
    assert.match(await nextQuestion(page), /one property/);
    await confirm(page, { command: "schedule add", reports: "was added" });
    await press(page, "Edit", "twin");
    await confirm(page, { values: { cron: "0 3 29 2 *" }, command: "schedule set" });
    assert.equal(await nextQuestion(page), "");
    await press(page, "Edit", "twin");
    await confirm(page, { values: { properties: "a=1 b=2" }, command: "schedule set" });
    assert.match(await nextQuestion(page), /one property/);
  });

  it("names the most that a retry moves if some dead letters are not counted", longOnly, async (t) => {
    await withQueues("reject")();
    t.after(() => page.unrouteAll({ behavior: "wait" }));
    await page.route(/queues\/DLQ.twin.q(\/dead-letters)?\?/, async (route) => {
      const real = await (await route.fetch()).json();
      const groups = real.groups && [{ ...real.groups[0], messages: 10_000 }];
      await route.fulfill({ json: { ...real, depth: 40_000, groups } });
    });
    await open(page, "dead-letters/DLQ.twin.q");
    await press(page, "Retry", "10,000");
    assert.equal(await page.innerText("dialog h2"), "Retry up to 40,000 dead letters");
  });

  it("asks before a new token ends one of the same name", longOnly, async () => {
    await clear();
    await call("PUT", "users/twin", { password: null });
    await open(page, "users/user/twin");
    await press(page, "Create a token");
    await call("POST", "users/twin/tokens/ci");
    await confirm(page, { values: { name: "ci" }, command: "token add" });
    assert.match(await nextQuestion(page), /has a token ci already/);
    await answer(page, "Replace the token");
    await see(page, "Copy it now", "dialog");
  });

  it("asks before an administrator's own role loses manage", longOnly, async (t) => {
    const access = await api("users/admin/access");
    t.after(() => call("PUT", "users/admin/access", access));
    await call("PUT", "roles/twin", { grants: { $cluster: ["manage", "view"] } });
    await call("PUT", "users/admin/access", { ...access, roles: ["twin"] });
    await open(page, "users/roles?search=twin");
    await press(page, "Edit", "twin");
    await confirm(page, { values: { grants: "$cluster=view" }, command: "role set twin" });
    assert.match(await nextQuestion(page), /You have this role/);
  });
}

/** @param {Page} page */
function lossTests(page) {
  const cases = [["twin.q", "", "Purge"], ["twin.q", "", "Delete"], ["twin.t", "", "Purge"], ["twin.t", "", "Delete"],
    ["twin.t", "/subscriptions", "Purge"], ["twin.t", "/subscriptions", "Delete"]];
  cases.forEach(([address, tab, verb], i) => {
    it(`asks again before ${verb} on ${address}${tab} destroys more`, i > 0 ? longOnly : {}, async () => {
      await withQueues()();
      await call("PUT", "queues/twin.t?kind=topic");
      await call("POST", "queues/twin.t/subscriptions", { name: "first", user: "shop" });
      await open(page, `queues/${address}${tab}`);
      await press(page, verb, tab && "first");
      // The message arrives after the dialog has counted again.
      await page.route(/max-removed=0/, (route) => send(address).then(() => route.continue()), { times: 1 });
      await confirm(page, { warns: "0 ", command: address });
      await see(page, "message now, and not 0", "dialog .problem");
      await shoot(page, "asks-again");
      assert.equal(await depth(address), 1);
      await send(address);
      await page.click(`dialog button:text-is("${verb} whatever is there")`);
      await page.locator("dialog").waitFor({ state: "detached" });
      assert.equal(await depth(address) ?? 0, 0);
    });
  });

  it("asks again before a policy drops more than it has said", longOnly, async () => {
    await withQueues("fill")();
    await open(page, "queues/twin.q");
    await press(page, "Set its policy");
    await confirm(page, { values: { settings: "max-messages=2\nwhen-full=ring" }, command: "policy set" });
    await see(page, "up to 2 messages", "dialog .problem");
    await send("twin.q");
    await page.click("dialog button:text-is('Save and drop')");
    await see(page, "up to 3 messages", "dialog .problem");
    assert.equal(await depth("twin.q"), 5);
    await page.click("dialog button:text-is('Save and drop whatever is there')");
    await eventually(async () => assert.equal(await depth("twin.q"), 2));
  });

  for (const policy of [{ "max-messages": 1, "when-full": "ring" }, { "last-value-key": "k" }]) {
    it(`asks before a move into a queue with ${Object.keys(policy)}`, longOnly, async (t) => {
      await withQueues("fill")();
      await call("PUT", "policies/twin.to", policy);
      t.after(() => call("DELETE", "policies/twin.to"));
      await send("twin.to");
      await open(page, "queues/twin.q/messages/1");
      await press(page, "Move");
      await confirm(page, { values: { to: "twin.to" }, command: "msg move" });
      await see(page, "may destroy 1 message there", "dialog .problem");
      assert.equal(await depth("twin.q"), 4);
    });
  }
}

/** @param {Page} page */
function repeatTests(page) {
  it("retries 200 of 2,000 dead letters once each, although they fail again at once", longOnly, async () => {
    await withQueues("keep-rejecting")();
    await eventually(async () => assert.equal(await depth("DLQ.twin.q"), 2000));
    await open(page, "dead-letters/DLQ.twin.q");
    await press(page, "Retry", "bank down");
    const sent = page.waitForRequest(/retry\?/);
    await confirm(page, { command: "dlq retry", reports: "Moved 200 messages back." });
    await eventually(async () => assert.equal(await depth("DLQ.twin.q"), 2000));
    const repeated = await call("POST", "queues/DLQ.twin.q/retry", (await sent).postDataJSON());
    assert.deepEqual([repeated.messages, (await api("queues/twin.q")).stored], [0, 2200]);
    await client("leave");
  });

  it("asks before it sends the same message again, and takes a body of 512 KiB", longOnly, async () => {
    await withQueues()();
    await open(page, "send?to=twin.q");
    await fill(page, { body: "x".repeat(512 << 10) });
    await press(page, "Send");
    await see(page, "Sent as");
    await press(page, "Send");
    await see(page, "has been sent already");
    assert.equal(await depth("twin.q"), 1);
    await press(page, "Send it again");
    await eventually(async () => assert.equal(await depth("twin.q"), 2));
  });

  it("finishes a send that has lost its answer, and stores it once", longOnly, async () => {
    await withQueues()();
    await open(page, "send?to=twin.q");
    await loseAnswer(page, /messages\?/);
    await press(page, "Send");
    await see(page, "does not answer");
    await press(page, "Send");
    await press(page, "Finish sending");
    await see(page, "The last attempt had stored it");
    assert.equal(await depth("twin.q"), 1);
  });

  it("says that no subscription has taken a message", longOnly, async () => {
    await clear();
    await call("PUT", "queues/twin.t?kind=topic");
    await call("POST", "queues/twin.t/subscriptions", { name: "first", user: "shop", selector: "n = 1" });
    await open(page, "send?to=twin.t");
    for (const [properties, report] of [["n=2", "no subscription matches"], ["n=1", "Sent as"]]) {
      await fill(page, { properties });
      await press(page, "Send");
      await see(page, report);
    }
  });
}

/** @param {Page} page */
function definitionTests(page) {
  it("drops the comparison of an older text, keeps an edit, and names what the text lacks", longOnly, async () => {
    await withQueues()();
    await open(page, "definitions");
    await fill(page, { text: "queues: [twin.old]" });
    /** @type {Promise<unknown> | undefined} */
    let edited; // once, although a comparison makes two requests
    await page.route(/diff\?/,
      (route) => (edited ??= fill(page, { text: "queues: [twin.q]" })).then(() => route.continue()));
    await Promise.all([page.waitForResponse(/diff\?/), press(page, "Compare")]);
    await page.locator("main form button:not([aria-disabled])", { hasText: "Compare" }).waitFor();
    await page.unrouteAll({ behavior: "wait" });
    await see(page, "Nothing compared yet");
    await page.reload();
    await see(page, "your earlier edit");
    assert.equal(await page.inputValue("textarea"), "queues: [twin.q]");
    await press(page, "Compare");
    await see(page, "The text lacks");
    await shoot(page, "definitions-draft");
    await press(page, "Discard");
    await eventually(async () => assert.match(await page.inputValue("textarea"), /orders\.eu/));
  });
}

/** @param {Page} page */
export function careTests(page) {
  const all = [lossTests, acceptanceTests, doubtTests, unfinishedTests, meaningTests, repeatTests, definitionTests];
  for (const tests of all) tests(page);
  it("asks before the only administrator gives up that role", async () => {
    await clear();
    await open(page, "users/user/admin");
    await press(page, "Set roles");
    await confirm(page, { values: { roles: "monitor" }, command: "user roles admin monitor" });
    await see(page, "admin is the only administrator", "dialog");
    assert.deepEqual((await api("users/admin/access")).roles, ["admin"]);
  });

  it("asks before the only administrator replaces a grant of manage", longOnly, async (t) => {
    const access = await api("users/admin/access");
    t.after(() => call("PUT", "users/admin/access", access));
    await call("PUT", "users/admin/access", { ...access, grants: { $cluster: ["manage"] } });
    await open(page, "users/user/admin");
    await press(page, "Add a grant");
    await confirm(page, { values: { pattern: "$cluster", rights: "view" }, command: "grant set" });
    assert.match(await nextQuestion(page), /admin is the only administrator/);
  });
}
