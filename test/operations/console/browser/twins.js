// Does every action twice from the same state: with its button, and with the command that its dialog shows. The
// button gets a careless user: stray spaces, a double click, and Escape while the request is under way.

import assert from "node:assert/strict";
import { it } from "node:test";
import { isDeepStrictEqual } from "node:util";
import { api, fill, fixture, long, longOnly, open, press, see, shell } from "./harness.js";

/** @import { Page } from "playwright-core" */
/**
 * @typedef {object} Twin
 * @property {string} name
 * @property {() => Promise<unknown>} arrange puts what observe looks at into the starting state
 * @property {() => Promise<unknown>} observe
 * @property {string} view
 * @property {[label: string, row?: string]} [button] opens the dialog; without it the view has the form
 * @property {(page: Page) => Promise<unknown>} [before] runs before the button is pressed
 * @property {Record<string, string | boolean> & {password?: string}} [values]
 * @property {RegExp} [result] what observe must see afterwards, as JSON
 * @property {boolean} [refused] both ways must fail, and change nothing
 * @property {() => Promise<unknown>} [meanwhile] is another user's change, which an open form must not overwrite
 * @property {boolean} [short] puts it into the fast form
 */

/** @type {(method: string, path: string, body?: unknown) => Promise<any>} */
export const call = (method, path, body) => api(path, { method, body: JSON.stringify(body) });

/** @type {(scene: string, name?: string) => Promise<void>} */
export async function client(scene, name = "") {
  const response = await fetch(`${fixture.control}/client/${scene}?name=${name}`, { method: "PUT" });
  assert.ok(response.ok, await response.text());
}

const queues = ["twin.q", "twin.to", "DLQ.twin.q"];

export async function clear() {
  await client("leave");
  await Promise.all(["routes/twin", "schedules/twin", "bridges/twin?force=true"].map((path) => call("DELETE", path)));
  await Promise.all([...[...queues, "twin.t"].map((q) => `queues/${q}`), "users/twin", "policies/twin.q"]
    .map((path) => call("DELETE", path)));
  await call("DELETE", "roles/twin");
}

/** @param {string} [scene] of the client, or none for empty queues */
export const withQueues = (scene) => async () => {
  await clear();
  await Promise.all(["twin.q", "twin.to"].map((q) => call("PUT", `queues/${q}`)));
  if (scene) await client(scene);
};

/** The bodies in each queue, and its other facts. */
async function contents() {
  const bodies = await Promise.all(queues.map(async (q) =>
    (await api(`queues/${q}/previews`)).messages?.map((/** @type {API.MessageSummary} */ m) => m.body).join("")));
  return [bodies, (await api("queues?where=name~twin[.]&fields=name,kind,depth,paused")).queues,
    (await api("policies/twin.q")).settings];
}

/** @type {(...positions: number[]) => (page: Page) => Promise<void>} */
const select = (...positions) => async (page) => {
  for (const position of positions) await page.getByLabel(`Select position ${position}`).check();
};

/** @returns {Twin[]} */
function messageTwins() {
  const base = { arrange: withQueues("fill"), observe: contents };
  const [one, list] = [{ ...base, view: "queues/twin.q/messages/3" }, { ...base, view: "queues/twin.q/messages" }];
  const [values, before] = [{ to: "twin.to" }, select(2, 4)];
  const dead = { arrange: withQueues("reject"), observe: contents, view: "dead-letters/DLQ.twin.q" };
  const send = {
    arrange: withQueues(), view: "send?to=twin.q",
    observe: async () => {
      const { message: m, headers: { created, expires, due, ...headers } = {}, body_type, body } =
        await api("queues/twin.q/previews/1");
      return [m?.id, m?.properties, m?.delayed, headers, [created, expires, due].map(Boolean), body_type, body];
    },
  };
  const ids = { id: "x", duplicate: "d" }; // the form's defaults are random
  const extras = { ...ids, properties: "region = EU\nn=2", ttl: "2h", delay: "1h" };
  return [
    { ...one, name: "remove a message without an ID", button: ["Remove"], result: /"abd",""/ },
    { ...one, name: "move a message without an ID", button: ["Move"], values, result: /"abd","c"/ },
    { ...one, name: "copy a message without an ID", button: ["Copy"], values, result: /"abcd","c"/ },
    { ...list, name: "remove several messages", before, button: ["Remove"], result: /"ac",""/ },
    { ...list, name: "move several messages", before, button: ["Move"], values, result: /"ac","bd"/ },
    { ...list, name: "copy several messages", before, button: ["Copy"], values, result: /"abcd","bd"/ },
    { ...dead, name: "retry a masked cause", button: ["Retry", "order * not"], result: /"ac","","bd"/ },
    { ...dead, name: "retry an exact cause", button: ["Retry", "timed out"], result: /"b","","acd"/ },
    { ...dead, name: "retry all", button: ["Retry all"], result: /"abcd","",""/ },
    { ...dead, name: "correct a dead letter", view: "queues/DLQ.twin.q/messages/2", button: ["Correct and retry"],
      values: { body: "B" }, result: /"B","","acd"/ },
    { ...dead, name: "purge dead letters", button: ["Purge"], result: /"","",""/ },
    { ...send, name: "send a long text", values: { ...extras, body: "it's long\n".repeat(100) } },
    { ...send, name: "send a request", values: { ...ids, correlation: "c-1", reply: "twin.to", priority: "4" },
      result: /"correlation-id":"c-1".*"priority":"4","reply-to":"twin.to"/ },
    { ...send, name: "send in a group", values: { ...ids, group: "acme" }, result: /"group-id":"acme"/ },
    { ...send, name: "send an empty text", values: ids, result: /"text"/ },
  ];
}

/** @returns {Twin[]} */
function addressTwins() {
  const queue = { arrange: withQueues("fill"), observe: contents, view: "queues/twin.q" };
  const paused = () => queue.arrange().then(() => call("PUT", "queues/twin.q/pause"));
  const ruled = () => queue.arrange().then(() => call("PUT", "policies/twin.q", { "max-failures": 3, "max-ttl": 9e6 }));
  const policies = { observe: contents, view: "policies?search=twin" };
  const values = { pattern: "twin.q", settings: "max-failures = 4\nmax-bytes=1MiB" };
  const create = { arrange: clear, observe: contents, view: "queues" };
  const waiting = {
    view: "queues/twin.q",
    arrange: async () => {
      await withQueues()();
      await call("PUT", "policies/twin.q", { groups: "serial", "redelivery-delay": 9e6 });
      await client("fail");
    },
    observe: async () => [(await api("queues/twin.q/retries")).total, await contents()],
  };
  const held = async () => {
    await withQueues()();
    await call("PUT", "policies/twin.q", { "on-dead-letter": "hold", "max-failures": 1 });
    await client("fail");
  };
  return [
    { ...waiting, name: "retry all waiting groups", button: ["Retry all now"], result: /^\[0,/ },
    { ...waiting, name: "retry a waiting group", button: ["Retry now", "customer-b"], result: /^\[2,.*"abc"/ },
    { ...waiting, name: "dead-letter a waiting message", button: ["Dead-letter", "customer-b"], result: /"ac","","b"/ },
    { ...waiting, name: "retry from a message's page", view: "queues/twin.q/messages/1", button: ["Retry now"],
      result: /^\[2,/ },
    { ...waiting, name: "correct a message on hold", button: ["Correct", "customer-b"], values: { body: "B" },
      arrange: held, result: /"acB"/ },
    { ...create, name: "create a queue", button: ["Create"], values: { name: "twin.q" } },
    { ...create, name: "create a queue with a prefix", button: ["Create"], values: { name: "topic://twin.t" },
      refused: true },
    { ...policies, name: "put two settings on a line", arrange: clear, button: ["Add a policy"], refused: true,
      values: { ...values, settings: "dead-letter-address=pay.failed history=7d" } },
    { ...create, name: "create a topic", button: ["Create"], values: { name: "twin.t", kind: "topic" } },
    { ...queue, name: "pause a queue", button: ["Pause"] },
    { ...queue, name: "resume a queue", arrange: paused, button: ["Resume"] },
    { ...queue, name: "purge a queue", button: ["Purge"] },
    { ...queue, name: "delete a queue", button: ["Delete"] },
    { ...policies, name: "add a policy", arrange: clear, button: ["Add a policy"], values },
    { ...policies, name: "add a taken policy", arrange: ruled, button: ["Add a policy"], values, refused: true },
    { ...policies, name: "edit a policy", arrange: ruled, button: ["Edit"], values: { settings: values.settings },
      meanwhile: () => call("PUT", "policies/twin.q", { "max-failures": 5 }) },
    { ...policies, name: "delete a policy", arrange: ruled, button: ["Delete"] },
    { ...create, name: "apply definitions", view: "definitions", button: ["Apply"], before: compareDefinitions },
  ];
}

/** @param {Page} page */
async function compareDefinitions(page) {
  await fill(page, { text: "queues: [twin.q]\npolicies: {twin.q: {max-failures: 2}}\n" });
  const [download] = await Promise.all([page.waitForEvent("download"), press(page, "Download")]);
  await download.saveAs(`${process.env.TMPDIR}/${download.suggestedFilename()}`);
  await press(page, "Compare");
}

/** @returns {Twin[]} */
function topicTwins() {
  const subscriptions = async () => (await api("subscriptions?where=topic=twin.t&sort=name")).subscriptions;
  const arrange = async () => {
    await clear();
    await call("PUT", "queues/twin.t?kind=topic");
    for (const name of ["first", "second"]) await call("POST", "queues/twin.t/subscriptions", { name, user: "shop" });
    await client("listen", "twin.t");
    await call("POST", "queues/twin.t/messages", { text: { body: "m" } });
  };
  const observe = async () => [await contents(), (await subscriptions()).map((/** @type {API.Subscription} */ s) =>
    [s.name, s.depth, s.paused])];
  const [topic, sub] = ["", "/subscriptions"].map((tab) => ({ arrange, observe, view: `queues/twin.t${tab}` }));
  const paused = async () => {
    await arrange();
    await call("PUT", `queues/twin.t/subscriptions/${(await subscriptions())[2].id}/pause`);
  };
  return [
    { ...topic, name: "pause a topic", button: ["Pause"] },
    { ...topic, name: "resume a topic", arrange: () => arrange().then(() => call("PUT", "queues/twin.t/pause")),
      button: ["Resume"] },
    { ...topic, name: "purge a topic", button: ["Purge"] },
    { ...topic, name: "delete a topic", button: ["Delete"] },
    { ...topic, name: "add a subscription", button: ["Add a subscription"], result: /third/,
      values: { name: "third", user: "shop", selector: "n > 1" } },
    { ...sub, name: "pause a subscription without a name", button: ["Pause", "unnamed"] },
    { ...sub, name: "resume a subscription", arrange: paused, button: ["Resume", "second"] },
    { ...sub, name: "purge a subscription", button: ["Purge", "second"] },
    { ...sub, name: "delete a subscription", button: ["Delete", "second"] },
  ];
}

/** @returns {Twin[]} */
function forwardingTwins() {
  const spec = { from: "twin.q", to: "twin.to", selector: "region = 'EU'" };
  const add = { arrange: withQueues(), values: { name: "twin", ...spec }, result: /EU/ };
  const route = {
    view: "routes", observe: async () => (await api("routes")).routes,
    arrange: () => add.arrange().then(() => call("PUT", "routes/twin", { ...spec, copy: true })),
  };
  const [remote, other] = fixture.nodes.map((n) => `amqps://${n.TLS}/in`);
  const options = { ...spec, to: remote, user: "link", secret: "eu", ca: fixture.ca, text_as_bytes: true };
  const bridge = {
    view: "bridges", arrange: () => add.arrange().then(() => call("PUT", "bridges/twin", options)),
    observe: async () => (await api(`bridges?fields=name,until_empty,${Object.keys(options)}`)).bridges,
  };
  return [
    { ...route, ...add, name: "add a route", button: ["Add a route"] },
    { ...route, name: "edit a route", button: ["Edit"], values: { kind: "move", selector: "" },
      meanwhile: () => call("PUT", "routes/twin", { ...spec, copy: true, selector: "n > 1" }) },
    { ...route, ...add, name: "add a route with text in double quotes", button: ["Add a route"], refused: true,
      values: { ...add.values, selector: 'region = "EU"' }, result: /./ },
    { ...route, name: "remove a route", button: ["Remove"] },
    { ...route, name: "take over a route", button: ["Take over"], result: /active/,
      arrange: () => add.arrange().then(() => call("PUT", "routes/twin", { ...spec, owner: "desk" })) },
    { ...bridge, ...add, name: "add a bridge", button: ["Add a bridge"],
      values: { ...add.values, to: remote, user: "link", secret: "eu", text_as_bytes: true } },
    { ...bridge, name: "edit a bridge", button: ["Edit"], result: /CERTIFICATE/,
      values: { to: other, until_empty: true, text_as_bytes: false },
      meanwhile: () => call("PUT", "bridges/twin", { ...options, to: `amqps://${fixture.nodes[2].TLS}/in` }) },
    { ...bridge, name: "remove a bridge's login and CA", button: ["Edit"], values: { user: "", ca: "" } },
  ];
}

/** @returns {Twin[]} */
function scheduleTwins() {
  const spec = { to: "twin.q", cron: "0 2 29 2 *", zone: "Europe/Berlin", body: '{"it\'s": 1}' };
  /** @type {(more?: object) => () => Promise<unknown>} */
  const withSchedule = (more) => () =>
    withQueues()().then(() => call("PUT", "schedules/twin", { ...spec, properties: { a: "1", b: "2" }, ...more }));
  const schedule = {
    view: "schedules", arrange: withSchedule(),
    observe: async () => (await api(`schedules?fields=state,messages,owner,properties,${Object.keys(spec)}`)).schedules,
  };
  return [
    { ...schedule, name: "add a schedule", button: ["Add a schedule"], arrange: withQueues(), result: /Berlin/,
      values: { name: "twin", ...spec, properties: "a=1\nb=x=y" } },
    { ...schedule, name: "edit a schedule", button: ["Edit"], values: { zone: "", properties: "b=3" }, result: /UTC/,
      meanwhile: () => call("PUT", "schedules/twin", { ...spec, cron: "0 3 29 2 *" }) },
    { ...schedule, name: "run a schedule", button: ["Run now"], result: /"messages":1/ },
    { ...schedule, name: "pause a schedule", button: ["Pause"], result: /paused/ },
    { ...schedule, name: "resume a schedule", button: ["Resume"], result: /active/,
      arrange: () => schedule.arrange().then(() => call("PUT", "schedules/twin/pause")) },
    { ...schedule, name: "take over a schedule", button: ["Take over"], result: /active/,
      arrange: withSchedule({ owner: "desk" }) },
    { ...schedule, name: "remove a schedule", button: ["Remove"] },
  ];
}

/** @returns {Twin[]} */
function accessTwins() {
  const arrange = async () => {
    await clear();
    await call("PUT", "roles/twin", { grants: { a: ["send"] } });
    await call("PUT", "users/twin", { password: null });
    await call("PUT", "users/twin/access", { roles: ["monitor"], grants: { b: ["view"], c: ["send"] } });
    await call("POST", "users/twin/tokens/old");
  };
  const observe = async () => {
    const { users: [u] } = await api("users?where=name=twin");
    const login = u?.password && await call("POST", "session", { user: "twin", password: fixture.password });
    const hours = (/** @type {API.Token} */ t) => [t.name, Math.round((Date.parse(t.expires) - Date.now()) / 3.6e6)];
    return [u && [u.roles, u.grants, u.tokens?.map(hours), login?.user], (await api("roles/twin")).grants];
  };
  const [user, roles] = ["user/twin", "roles?search=twin"].map((tab) => ({ arrange, observe, view: `users/${tab}` }));
  const [role, { password }] = [{ name: "twin", grants: "x.# = send, view\ny=consume\ny=browse" }, fixture];
  const add = { ...roles, arrange: clear };
  return [
    { ...add, name: "add a user", button: ["Add a user"], values: { name: "twin", password, roles: "monitor,client" } },
    { ...add, name: "add a user without a password", button: ["Add a user"], values: { name: "twin" } },
    { ...user, name: "set a password", button: ["Set password"], values: { password }, result: /"twin"/ },
    { ...user, name: "set roles", button: ["Set roles"], values: { roles: "twin, client" },
      meanwhile: () => call("PUT", "users/twin/access", { roles: [] }) },
    { ...user, name: "take all roles", button: ["Set roles"], values: { roles: "" } },
    { ...user, name: "add a grant", button: ["Add a grant"], values: { pattern: " d.# ", rights: "send, view" },
      short: true },
    { ...user, name: "add a grant with a prefix", button: ["Add a grant"], refused: true,
      values: { pattern: "jms.queue.d", rights: "send" } },
    { ...user, name: "remove a grant", button: ["Remove", "send"] },
    { ...user, name: "create a token", button: ["Create a token"], values: { name: "new" } },
    { ...user, name: "create a token for days", button: ["Create a token"], values: { name: "new", lifetime: "30d" },
      result: /720/ },
    { ...user, name: "create a lasting token", button: ["Create a token"], values: { name: "new", lifetime: "" } },
    { ...user, name: "revoke a token", button: ["Revoke"] },
    { ...user, name: "delete a user", button: ["Delete"] },
    { ...add, name: "add a role", button: ["Add a role"], values: role },
    { ...roles, name: "add a taken role", button: ["Add a role"], values: role, refused: true },
    { ...roles, name: "edit a role", button: ["Edit"], values: { grants: role.grants },
      result: /"y":\["consume","browse"/, meanwhile: () => call("PUT", "roles/twin", { grants: { b: ["view"] } }) },
    { ...add, name: "add a role with a comma", button: ["Add a role"], values: { ...role, name: "a,b" },
      refused: true },
    { ...roles, name: "delete a role", button: ["Delete"] },
  ];
}

/** @returns {Twin[]} */
function clusterTwins() {
  let serial = 0;
  /** @param {string} action */
  const decide = (action) => call("POST", `transactions/${action}?user=shop&xid=twin-${serial}`);
  const prepare = async () => {
    for (const action of ["rollback", "forget"]) await decide(action);
    await withQueues()();
    await client("prepare", `twin-${++serial}`);
  };
  const tx = {
    arrange: prepare, view: "transactions/prepared",
    observe: async () => [await contents(), (await api(`transactions?where=xid=twin-${serial}&fields=state`))],
  };
  const bridge = {
    view: "bridges", observe: async () => (await api("bridges/twin")).state.slice(0, 4),
    arrange: async () => {
      await withQueues()();
      await call("PUT", "bridges/twin", { from: "twin.q", to: "twin.to" });
    },
  };
  let connection = "";
  const connect = async () => {
    await withQueues("fill")();
    connection = (await api("connections?where=client=twin")).connections[0].id;
  };
  return [
    { ...tx, name: "commit", button: ["Commit", "twin-"], result: /"prepared".*committed/ },
    { ...tx, name: "roll back", button: ["Roll back", "twin-"], result: /rolled-back/ },
    { ...tx, name: "forget", arrange: () => prepare().then(() => decide("rollback")), view: "transactions/heuristic",
      button: ["Forget", "twin-"] },
    { ...bridge, name: "pause a bridge", button: ["Pause"], result: /paus/ },
    { ...bridge, name: "remove a bridge", button: ["Remove"], result: /false/,
      observe: async () => (await api("bridges?where=state!=removing")).total > 0 },
    { name: "close a connection", arrange: connect, view: "connections?search=twin", button: ["Close"],
      observe: async () => (await api(`connections?where=id=${connection}`)).total },
    { name: "move the leadership", arrange: () => call("POST", "cluster/transfer", { to: 2 }), view: "cluster",
      button: ["Make leader"], observe: async () => (await api("status")).leader },
  ];
}

/**
 * Arranges the state, and opens and fills in the form.
 * @param {Page} page
 * @param {Twin} twin
 */
async function begin(page, twin) {
  await twin.arrange();
  const state = await twin.observe();
  await open(page, twin.view);
  await twin.before?.(page);
  if (twin.button) await press(page, ...twin.button);
  const form = page.locator(twin.button ? "dialog form" : "main form");
  await form.waitFor();
  await fill(page, twin.values ?? {});
  return { state, form };
}

/** @param {import("playwright-core").Locator} form */
const padFields = (form) => form.evaluate((element) => {
  for (const input of element.querySelectorAll("input[type=text]")) {
    if (input instanceof HTMLInputElement && input.value) input.value = ` ${input.value} `;
  }
});

/**
 * Sends a form with a double click, and tries to cancel while the first change waits.
 * @param {Page} page
 * @param {import("playwright-core").Locator} form
 */
async function submitCarelessly(page, form) {
  const button = await form.locator(".buttons button").last().elementHandle();
  /** @type {string[][]} */
  const [changes, faults] = [[], []];
  await page.route(/\/api\/v1\//, async (route) => {
    const r = route.request();
    if (r.method() === "GET" || /\/(preview|diff)\?/.test(r.url())) return route.continue();
    changes.push(`${r.method()} ${r.url()} ${r.postData()}`);
    for (let i = 0; i < 3; i++) await page.keyboard.press("Escape");
    if (!await button?.isVisible()) faults.push("Escape has closed the dialog during its request");
    if (await page.locator("dialog button:text-is('Cancel'):enabled").count() > 0) faults.push("Cancel is enabled");
    return route.continue();
  });
  await button?.evaluate(async (element) => {
    const ended = new Promise((done) => {
      new MutationObserver(() => element.ariaDisabled || done(undefined)).observe(element, { attributes: true });
    });
    /** @param {number} detail */
    const click = (detail) =>
      element.dispatchEvent(new MouseEvent("click", { detail, bubbles: true, cancelable: true }));
    click(1);
    click(2);
    await ended;
    if (element.isConnected) click(2); // the second click can also come after a quick answer
    if (element.ariaDisabled) throw new Error("the second click has sent the form again");
  });
  await page.unrouteAll({ behavior: "wait" });
  assert.deepEqual([faults, changes], [[], [...new Set(changes)]]);
}

/**
 * @param {Page} page
 * @param {Twin} twin
 */
async function refusesWhenStale(page, twin) {
  const { form } = await begin(page, twin);
  await twin.meanwhile?.();
  const [state, typed] = [await twin.observe(), await form.locator(".terminal").innerText()];
  await form.locator(".buttons button").last().click();
  await see(page, ", is now ", "dialog .problem");
  assert.deepEqual([await twin.observe(), await form.locator(".terminal").innerText()], [state, typed]);
  await form.locator(".buttons button").last().click();
  await form.waitFor({ state: "detached" });
  assert.notDeepEqual(await twin.observe(), state);
}

/**
 * @param {Page} page
 * @param {Twin} twin
 */
async function bothWays(page, twin) {
  if (twin.meanwhile) await refusesWhenStale(page, twin);
  const { state, form } = await begin(page, twin);
  await padFields(form);
  await submitCarelessly(page, form);
  assert.equal(await page.locator(".problem .notice").count(), twin.refused ? 1 : 0, await page.innerText("body"));
  const byButton = await twin.observe();
  assert.equal(isDeepStrictEqual(byButton, state), Boolean(twin.refused), JSON.stringify(byButton));
  assert.match(JSON.stringify(byButton), twin.result ?? /./);

  assert.deepEqual((await begin(page, twin)).state, state);
  await form.getByLabel("Copy the command").click();
  const line = await page.evaluate(() => navigator.clipboard.readText());
  // There is no terminal to type the password at.
  const [flags, input] = twin.values?.password ? ["--password-file -", twin.values.password] : ["", twin.values?.body];
  const confirmed = line.replace(/^oncemq (msg rm|(queue|topic|sub) (rm|purge)|tx rollback) .*/, "$& --yes");
  const running = shell(confirmed.replace("FILE", "-"), flags, line.includes("FILE") || flags ? `${input}` : "");
  const causes = /already exists|match no address|names a property|cannot have a comma|contains the setting/;
  await (twin.refused ? assert.rejects(running, causes) : running);
  assert.deepEqual(await twin.observe(), byButton, line);
}

/** @param {Page} page */
export function twinTests(page) {
  it("does the same with a button and with its command", async (t) => {
    await page.context().grantPermissions(["clipboard-read", "clipboard-write"]);
    const twins = [messageTwins, addressTwins, topicTwins, forwardingTwins, scheduleTwins, accessTwins, clusterTwins]
      .flatMap((list) => list());
    for (const twin of twins.filter(({ short }) => short || long)) await t.test(twin.name, () => bothWays(page, twin));
    await clear();
  });
}

/**
 * Draining moves the shop's clients, so this runs after the tests that need them.
 * @param {Page} page
 */
export function drainTwinTests(page) {
  /** @type {(path: string) => () => Promise<unknown>} */
  const after = (path) => () => call("POST", `node/${path}`, path === "drain" ? { over: "1ms" } : undefined);
  const node = { view: "cluster", observe: async () => (await api("node")).drained };
  it("drains and undrains with a button as with its command", longOnly, async () => {
    await bothWays(page, { ...node, name: "drain", arrange: after("undrain"), button: ["Drain"] });
    await bothWays(page, { ...node, name: "undrain", arrange: after("drain"), button: ["Undrain"] });
    await call("POST", "cluster/transfer", { to: 1 });
  });
}
