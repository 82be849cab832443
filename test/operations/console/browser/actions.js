// Every action, with its warning, its command, and its effect on the broker.

import assert from "node:assert/strict";
import { it } from "node:test";
import { api, confirm, eventually, fill, fixture, longOnly, open, press, see, shell } from "./harness.js";
import { client } from "./twins.js";

/** @import { Page } from "playwright-core" */

/** @param {string} queue */
const depth = async (queue) => (await api(`queues/${queue}`)).depth;

/** @param {Page} page */
function queueTests(page) {
  it("erases a message from history", async () => {
    await open(page, "queues/web.billing/history");
    await page.click("tbody >> text=invoice-881");
    await see(page, "History of web.billing");
    await press(page, "Remove");
    await confirm(page, { command: "oncemq msg rm '$history.web.billing'", reports: "The message was removed" });
    await see(page, "The history is empty");
    await open(page, "trace?id=receipt-881");
    await see(page, "what that consumed was not found", ".gap");
  });

  it("creates, fills, pauses, purges and deletes a queue, and audits that", async () => {
    await open(page, "queues");
    await press(page, "Create");
    await confirm(page, { values: { name: "n".repeat(300) }, command: "queue create nnn" });
    await see(page, "it has 300 bytes", "dialog");
    await confirm(page, { values: { name: "new" }, command: "queue create new", reports: "was created" });
    await press(page, "Send a message");
    await fill(page, { body: "two pears", properties: "amount=2", duplicate: "d", ttl: "1h" });
    await press(page, "Send");
    await see(page, "Sent as ID:");
    await press(page, "Send");
    await see(page, "was not stored again");
    assert.equal((await api("queues/new/previews?selector=amount>1")).messages[0].body, "two pears");
    await open(page, "queues/new");
    await press(page, "Pause");
    await confirm(page, { command: "queue pause new" });
    await see(page, "It is paused");
    await press(page, "Resume");
    await confirm(page, { command: "queue resume new", reports: "resumed" });
    await press(page, "Purge");
    await confirm(page, { warns: "1 message ", command: "queue purge new", reports: "Purged 1 message." });
    await press(page, "Delete");
    await confirm(page, { warns: "for good", command: "queue rm new", reports: "was deleted" });
    assert.equal((await api("queues/new")).status, 404);
    await open(page, "events?show=Audit&search=new/purge");
    await see(page, "user=admin", "tbody");
  });

  it("reaches a queue whose name a browser would resolve as a path", async () => {
    await open(page, "queues/..");
    await press(page, "Delete");
    await confirm(page, { command: "queue rm ..", reports: "was deleted" });
    assert.equal((await api("queues?where=name=..")).total, 0);
  });

  it("copies, moves and removes a message whose position needs 64 bits", longOnly, async () => {
    await api("queues/aside", { method: "PUT" });
    for (const [verb, word] of [["Copy", "copy"], ["Move", "move"], ["Remove", "rm"]]) {
      await open(page, "queues/images/messages");
      await page.click("tbody a");
      await press(page, verb);
      await confirm(page, {
        values: word === "rm" ? {} : { to: "aside" }, command: `msg ${word} images`,
        reports: `was ${verb.toLowerCase().slice(0, 3)}`,
      });
    }
    assert.deepEqual([await depth("images"), await depth("aside")], [299, 2]);
  });

  it("transfers, pauses, purges and deletes one subscription", longOnly, async () => {
    await open(page, "queues/prices/subscriptions");
    await press(page, "Transfer", "tills");
    await confirm(page, { values: { user: "admin" }, command: "sub transfer prices tills admin",
      reports: "belongs to admin" });
    for (const [verb, word] of [["Pause", "pause"], ["Resume", "resume"], ["Purge", "purge"], ["Delete", "rm"]]) {
      await press(page, verb, "tills");
      await confirm(page, { command: `sub ${word} prices tills`, reports: `${verb}d`.toLowerCase() });
    }
    const { subscriptions } = await api("subscriptions?where=topic=prices&fields=name,depth");
    assert.deepEqual(subscriptions, [{ name: "search-index", depth: 42 }]);
  });

  it("retries the dead letters of one cause, then the rest", async () => {
    await open(page, "dead-letters/DLQ.payments");
    await press(page, "Retry", "timed out");
    const line = await page.innerText("dialog .terminal code");
    assert.match(await shell(line.replace("--from payments", "--from other"), "--dry-run"), /\b0 messages/);
    await confirm(page, { command: "dlq retry DLQ.payments --reason rejected", reports: "Moved 3 messages back." });
    assert.deepEqual([await depth("payments"), await depth("DLQ.payments")], [3, 6]);
    await see(page, "6 messages", ".heading");
    await press(page, "Retry all");
    await confirm(page, { command: "dlq retry DLQ.payments", reports: "Moved 6 messages back." });
    await see(page, "No dead letters");
  });
}

/** @param {Page} page */
function detailTests(page) {
  it("shows the space at the end of a name, and sets that queue's policy from its page", longOnly, async () => {
    await client("listen", "padded%20");
    await client("leave");
    await open(page, "queues?search=padded");
    await page.click("tbody a:text-is('padded␣')");
    await see(page, "padded␣", "h1");
    for (const [settings, before] of [["max-failures=3", ""], ["max-failures=4", "max-failures=3"]]) {
      await press(page, "Set its policy");
      assert.equal(await page.inputValue("dialog textarea"), before);
      await confirm(page, { values: { settings }, command: `policy set 'padded ' ${settings}` });
      await page.locator("dialog").waitFor({ state: "detached" });
    }
    assert.deepEqual((await api("policies/padded%20")).settings, { "max-failures": 4 });
    for (const kind of ["policies", "queues"]) await api(`${kind}/padded%20`, { method: "DELETE" });
  });
}

/** @param {Page} page */
function clientTests(page) {
  it("decides prepared transactions, and says what happened to them", async () => {
    const { transactions: [{ id }] } = await api("transactions?where=xid=sale-20417");
    await open(page, "transactions/prepared");
    await press(page, "Commit", "sale-20417");
    await confirm(page, { warns: "1 sent message", command: "tx commit sale-20417 --user shop", reports: "committed" });
    await press(page, "Roll back", "sale-20418");
    await confirm(page, { warns: "discards", command: "tx rollback sale-20418", reports: "rolled back" });
    assert.equal(await depth("ledger"), 1);
    await open(page, "transactions/heuristic");
    await fill(page, { id });
    await press(page, "Look up");
    await see(page, "Committed. All of its");
    await press(page, "Forget", "sale-20418");
    await confirm(page, { command: "tx forget sale-20418", reports: "forgotten" });
    assert.equal((await api("transactions?where=xid=sale-20418")).total, 0);
  });

  it("marks a list as busy until it shows the result of an action", async () => {
    await open(page, "transactions/heuristic");
    await press(page, "Forget", "sale-20417");
    /** @type {() => void} */
    let answer = () => {};
    const held = new Promise((release) => (answer = () => release(undefined)));
    await page.route(/transactions\?/, (route) => held.then(() => route.continue()));
    await confirm(page, { command: "tx forget sale-20417", reports: "forgotten" });
    const busy = await page.locator("[aria-busy] tbody").count();
    answer();
    await page.unrouteAll({ behavior: "wait" });
    assert.equal(busy, 1);
    await see(page, "No heuristic decisions");
  });

  it("closes a connection", async () => {
    const { connections: [{ id }] } = await api("connections?where=client=billing-1");
    await open(page, "connections?show=AMQP+1.0");
    await press(page, "Close", "billing-1");
    await confirm(page, { warns: "rolls back", command: `conn close ${id}`, reports: "was closed" });
    await eventually(async () => assert.equal((await api(`connections?where=id=${id}`)).total, 0));
  });
}

/** @param {Page} page */
function administrationTests(page) {
  it("manages a role, a user, its grants and its tokens", longOnly, async () => {
    await open(page, "users/roles");
    await press(page, "Add a role");
    await confirm(page, { values: { name: "qa", grants: "t.#=send" }, command: "role set qa",
      reports: "role was saved" });
    await press(page, "Edit", "qa");
    await confirm(page, { values: { grants: "t.#=send,view" }, command: "role set qa 't.#=send,view'" });
    await see(page, "t.#=send,view", "tbody");
    await press(page, "Add a user");
    await confirm(page, { values: { name: "eve", roles: "qa" }, command: "user add eve --role qa", reports: "added" });
    await open(page, "users/user/eve");
    await press(page, "Add a grant");
    await confirm(page, { values: { pattern: "a", rights: "view, send" }, command: "a=view,send",
      reports: "grant was" });
    assert.deepEqual(await api("users/eve/access"), { roles: ["qa"], grants: { a: ["send", "view"] } });
    await press(page, "Remove");
    await confirm(page, { command: "grant rm eve a", reports: "removed" });
    await press(page, "Set roles");
    await confirm(page, { values: { roles: "monitor" }, command: "user roles eve monitor", reports: "roles were" });
    await press(page, "Set password");
    await confirm(page, { values: { password: fixture.password }, command: "user passwd eve",
      reports: "password was" });
    await press(page, "Create a token");
    await confirm(page, { values: { name: "ci" }, command: "token add eve ci --expires 720h" });
    assert.match(await page.inputValue("dialog [readonly]"), /^omq_/);
    await page.keyboard.press("Escape");
    await press(page, "Revoke");
    await confirm(page, { command: "token rm eve ci", reports: "revoked" });
    assert.deepEqual((await api("users?where=name=eve&fields=password,roles,grants,tokens")).users,
      [{ password: true, roles: ["monitor"], grants: {}, tokens: null }]);
    await press(page, "Delete");
    await confirm(page, { command: "user rm eve", reports: "eve was deleted" });
    await open(page, "users/roles");
    await press(page, "Delete", "qa");
    await confirm(page, { command: "role rm qa", reports: "role was deleted" });
    assert.deepEqual([(await api("roles/qa")).status, (await api("users/eve/access")).status], [404, 404]);
  });

  it("warns before a policy drops messages", async () => {
    await open(page, "policies");
    await press(page, "Add a policy");
    await confirm(page, { values: { pattern: "invoices", settings: "max-mesages=1" }, command: "policy set invoices" });
    await see(page, "max-messages", "dialog .problem");
    await confirm(page, { values: { settings: "max-bytes=1GiB" }, command: "max-bytes=1GiB", reports: "saved" });
    await press(page, "Edit", "invoices");
    await confirm(page, { values: { settings: "max-messages=40\nwhen-full=ring" }, command: "when-full=ring" });
    await see(page, "up to 300 messages from invoices", "dialog");
    assert.equal(await depth("invoices"), 340);
    await page.click("text=Save and drop");
    await see(page, "when-full=ring", "tbody");
    await press(page, "Delete", "invoices");
    await confirm(page, { command: "policy rm invoices", reports: "deleted" });
    assert.equal((await api("policies/invoices")).status, 404);
  });

  it("applies only the differences that it has shown", async () => {
    await api("queues/spare", { method: "PUT" });
    for (const body of ["a", "b"]) {
      await api("queues/spare/messages", { method: "POST", body: JSON.stringify({ text: { body } }) });
    }
    await page.evaluate(() => sessionStorage.clear()); // it has the edits of earlier tests
    await open(page, "definitions");
    const [download] = await Promise.all([page.waitForEvent("download"), press(page, "Download")]);
    assert.match(await shell(`oncemq def diff ${await download.path()} --prune`), /nothing to change/);
    await press(page, "Compare");
    await see(page, "Nothing to change");
    const text = (await page.inputValue("textarea")).replace("- spare", "- fresh")
      .replace("failures: 5", "failures: 7");
    await page.setInputFiles("[type=file]", { name: "d.yaml", mimeType: "text/yaml", buffer: Buffer.from(text) });
    await see(page, "Nothing compared yet");
    await page.check("[name=prune]");
    await press(page, "Compare");
    await see(page, "+ max-failures: 7");
    await api("queues/meanwhile", { method: "PUT" });
    await press(page, "Apply");
    await confirm(page, { warns: "queue spare, with 2 messages",
      command: "def apply definitions.yaml --prune --force" });
    await see(page, "has changed since the comparison", "dialog");
    await api("queues/meanwhile", { method: "DELETE" });
    await confirm(page, { command: "def apply", reports: "definitions were applied" });
    assert.deepEqual([await depth("fresh"), await depth("spare")], [0, undefined]);
  });
}

/** @param {Page} page */
export function actionTests(page) {
  for (const tests of [queueTests, detailTests, clientTests, administrationTests]) tests(page);
}
