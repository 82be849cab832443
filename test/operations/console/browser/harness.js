// Starts the browser, and gives the scripts what the Go side has set up.

import assert from "node:assert/strict";
import { execFile, execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { createRequire } from "node:module";
import { createInterface } from "node:readline";
import { setTimeout as pause } from "node:timers/promises";
import { promisify } from "node:util";

/** @import { Page } from "playwright-core" */

const require = createRequire(`${process.env.ONCEMQ_TOOLS}/`);
/** @type {typeof import("playwright-core")} */
const { chromium } = require("playwright-core");

export const long = Boolean(process.env.ONCEMQ_LONG);
/** The options of a test that only the long form runs. */
export const longOnly = { skip: !long && "set ONCEMQ_LONG=1" };
/** How long to wait for what must happen, in milliseconds. It only turns a hang into a failure. */
const patience = 120_000;
const binary = String(process.env.ONCEMQ);

/**
 * @type {{
 *   nodes: {Admin: string, AdminTLS: string, TLS: string, Token: string, Config: string}[], control: string,
 *   password: string, ca: string, hostile: string, hostileUser: string
 * }}
 */
export const fixture = JSON.parse(String(process.env.ONCEMQ_FIXTURE));

/** The headless shell is Chromium without its own windows and services, which cost much CPU. */
const findBrowser = 'command -v "${CHROMIUM:-chromium-headless-shell}" || command -v "${CHROMIUM:-chromium}"';

export const browser = await chromium.launch({
  executablePath: execFileSync("sh", ["-c", findBrowser], { encoding: "utf8" }).trim(),
  chromiumSandbox: process.getuid?.() !== 0, // Chromium cannot use its sandbox as root
  args: ["--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking",
    "--disable-component-update", "--disable-sync", "--in-process-gpu"],
});

/** @type {string[]} What no page may cause: exceptions, alerts, violations of the security policy, foreign requests. */
export const incidents = [];

/** Spares the browser the drawing of pixels, which costs much CPU without a GPU. Layout and input are unchanged. */
export function drawNothing() {
  const sheet = new CSSStyleSheet();
  sheet.replaceSync("body, dialog, ::backdrop { opacity: 0 !important; }");
  document.adoptedStyleSheets = [sheet];
}

/** Opens a page with its own cookies and storage. */
export async function newPage() {
  const page = await browser.newPage({
    viewport: { width: 1360, height: 860 }, reducedMotion: "reduce", timezoneId: "Europe/Berlin",
    ignoreHTTPSErrors: true, // the browser does not know the test's CA
  });
  page.setDefaultTimeout(patience);
  page.on("pageerror", (error) => incidents.push(String(error.stack)));
  page.on("dialog", (dialog) => incidents.push(`alert ${dialog.message()}`));
  page.on("console", (m) => m.type() === "error" && !m.text().startsWith("Failed to load") && incidents.push(m.text()));
  page.on("request", (r) => /^(blob:)?https?:\/\/127\.0\.0\.1:/.test(r.url()) || incidents.push(`request ${r.url()}`));
  return page;
}

/**
 * @param {Page} page
 * @param {string} user
 * @param {number} [node]
 */
export async function logIn(page, user, node = 1) {
  if (!page.url().includes(fixture.nodes[node - 1].Admin)) await page.goto(`http://${fixture.nodes[node - 1].Admin}/`);
  await page.getByLabel("User").fill(user);
  await page.getByLabel("Password").fill(fixture.password);
  await page.keyboard.press("Enter");
  await see(page, "Log out");
}

/**
 * Goes to a view, and waits until all of it has loaded.
 * @param {Page} page
 * @param {string} view what follows #/ in the URL
 */
export function open(page, view) {
  return page.evaluate(async (hash) => {
    const start = performance.now();
    history.pushState(null, "", hash);
    dispatchEvent(new HashChangeEvent("hashchange"));
    await new Promise((loaded) => {
      const check = () => document.querySelector("[aria-busy]") || loaded(observer.disconnect());
      const observer = new MutationObserver(check);
      observer.observe(document.body, { subtree: true, attributes: true });
      check();
    });
    void document.body.offsetHeight; // includes the layout in the time
    return performance.now() - start;
  }, `#/${view}`);
}

/**
 * Makes the page refresh now, as it does when its tab comes to the front.
 * @param {Page} page
 */
export const refresh = (page) => page.evaluate(() => document.dispatchEvent(new Event("visibilitychange")));

/**
 * Saves a picture of the window in the directory ONCEMQ_SCREENSHOTS, if that is set.
 * @param {Page} page
 * @param {string} name
 */
export async function shoot(page, name) {
  if (process.env.ONCEMQ_SCREENSHOTS) await page.screenshot({ path: `${process.env.ONCEMQ_SCREENSHOTS}/${name}.png` });
}

/**
 * Repeats a check until it throws no error. It throws the last one when its patience ends.
 * @param {() => Promise<unknown>} check
 */
export async function eventually(check) {
  for (const deadline = performance.now() + patience; ; await pause(50)) {
    try {
      return await check();
    } catch (error) {
      if (performance.now() > deadline) throw error;
    }
  }
}

/**
 * Waits until a text is on the page.
 * @param {Page} page
 * @param {string} text
 * @param {string} [within] a selector
 */
export async function see(page, text, within = "body") {
  /** @param {string[]} args */
  const shown = ([selector, wanted]) => [...document.querySelectorAll(selector)]
    .some((e) => e instanceof HTMLElement && e.innerText.includes(wanted));
  await eventually(async () => assert.ok(await page.evaluate(shown, [within, text]))).catch(async () => {
    assert.fail(`"${text}" is not in ${within} of ${page.url()}:\n${await page.innerText("body")}`);
  });
}

/** @param {{label: string, row?: string}} wanted */
function clickInPage({ label, row }) {
  const button = [...document.querySelectorAll("button")].find((b) => b.textContent === label &&
    b.closest(row ? "tr" : "main")?.textContent.includes(row ?? ""));
  if (document.querySelector("dialog[open], [aria-busy]")) throw new Error("the last action has not ended");
  if (!button?.checkVisibility() || button.disabled || button.ariaDisabled) throw new Error(`cannot press "${label}"`);
  button.click();
}

/**
 * Clicks a button, in the table row that has a text if one is given.
 *
 * It first waits until the page shows the result of the last action. Rows move up when one of them goes, and a click at
 * that moment hits nothing, or the button of another row.
 *
 * The long form uses the mouse, and so also finds a button that is covered. That costs several frames, so the fast form
 * clicks in the page.
 * @param {Page} page
 * @param {string} label
 * @param {string} [row]
 */
export async function press(page, label, row) {
  if (!long) return eventually(() => page.evaluate(clickInPage, { label, row }));
  await page.locator("dialog[open], [aria-busy]").first().waitFor({ state: "detached" });
  const scope = row ? page.locator("tr", { hasText: row }) : page.locator("main");
  return scope.locator(`button:text-is(${JSON.stringify(label)})`).first().click();
}

/** @param {Record<string, string | boolean>} values */
function fillInPage(values) {
  for (const [name, value] of Object.entries(values)) {
    const field = [...document.getElementsByName(name)].at(-1);
    if (!field) throw new Error(`there is no field "${name}"`);
    Reflect.set(field, typeof value === "boolean" ? "checked" : "value", value);
    field.dispatchEvent(new Event("input", { bubbles: true }));
  }
}

/**
 * Fills in fields. As with press, only the long form uses real input events.
 * @param {Page} page
 * @param {Record<string, string | boolean>} values by the name of the field; a checkbox takes a boolean
 */
export async function fill(page, values) {
  if (!long) return eventually(() => page.evaluate(fillInPage, values));
  for (const [name, value] of Object.entries(values)) {
    const field = page.locator(`[name="${name}"]`).last();
    if (typeof value === "boolean") await field.setChecked(value);
    else await (["kind", "permission", "work"].includes(name) ? field.selectOption(value) : field.fill(value));
  }
}

/**
 * Runs a command line from the console in a shell, against node 1.
 * @param {string} line
 * @param {string} [flags] are added to it
 * @param {string} [input] is its standard input
 */
export async function shell(line, flags = "", input = "") {
  const script = `oncemq() { "$ONCEMQ" "$1" "$2" -c "$CONFIG" ${flags} "\${@:3}"; }; ${line}`;
  const env = { ...process.env, CONFIG: fixture.nodes[0].Config, LC_ALL: "C" }; // as in a minimal container
  const running = promisify(execFile)("bash", ["-c", script], { env, cwd: process.env.TMPDIR });
  running.child.stdin?.end(input || undefined);
  return (await running).stdout;
}

/**
 * Collects the texts of the toasts that appear from now on. The page itself would not do: it may still show the toast
 * of an earlier action, and it removes each after a few seconds.
 * @param {Page} page
 */
function recordToasts(page) {
  return page.evaluateHandle(() => {
    /** @type {(string | null)[]} */
    const texts = [];
    const observer = new MutationObserver((changes) => {
      for (const change of changes) texts.push(...[...change.addedNodes].map((toast) => toast.textContent));
    });
    for (const toasts of document.querySelectorAll(".toasts")) observer.observe(toasts, { childList: true });
    return texts;
  });
}

/**
 * Fills in the open dialog and confirms it.
 * @param {Page} page
 * @param {{values?: Record<string, string>, warns?: string, command: string, reports?: string}} expected
 */
export async function confirm(page, { values = {}, warns, command, reports }) {
  await see(page, "Cancel", "dialog[open]");
  await fill(page, values);
  if (warns) await see(page, warns, "dialog .notice");
  await see(page, command, "dialog .terminal");
  const toasts = await recordToasts(page);
  if (long) await page.locator("dialog .buttons button").last().click();
  else await page.evaluate('document.querySelector("dialog[open] .buttons button:last-child").click()');
  if (!reports) return;
  await eventually(async () => {
    const reported = (await toasts.jsonValue()).join("\n");
    assert.ok(reported.includes(reports), `want "${reports}" among the toasts: ${reported}`);
  });
}

/**
 * Calls the admin API with a node's own token, to check what the console did.
 * @param {string} path
 * @param {RequestInit & {node?: number}} [options]
 * @returns {Promise<any>}
 */
export async function api(path, { node = 1, ...options } = {}) {
  const { Admin, Token } = fixture.nodes[node - 1];
  const headers = { Authorization: `Bearer ${Token}`, "Content-Type": "application/json" };
  return (await fetch(`http://${Admin}/api/v1/${path}`, { ...options, headers })).json();
}

/**
 * @param {"kill" | "start"} action
 * @param {number} node
 */
export async function control(action, node) {
  const response = await fetch(`${fixture.control}/${action}/${node}`, { method: "POST" });
  assert.ok(response.ok, await response.text());
}

/**
 * Fails if axe-core has a serious or critical finding on the page.
 * @param {Page} page
 * @param {"light" | "dark"} colorScheme
 * @param {string[]} [only] the rules to check
 */
export async function checkAccessibility(page, colorScheme, only) {
  await page.emulateMedia({ colorScheme });
  if (!await page.evaluate("'axe' in window")) await page.evaluate(require("axe-core").source);
  const options = JSON.stringify({ resultTypes: ["violations"], preload: false, runOnly: only });
  /** @type {import("axe-core").Result[]} */
  const found = await page.evaluate(`axe.run(${options}).then((result) => result.violations)`);
  const serious = found.filter((v) => v.impact === "serious" || v.impact === "critical");
  assert.deepEqual(serious.map((v) => `${page.url()} ${colorScheme} ${v.id}: ${v.nodes[0].html}`), []);
}

/**
 * Starts "oncemq demo" without automatic faults, and opens its page.
 * @param {Page} page
 * @param {...string} flags
 */
export async function startDemo(page, ...flags) {
  const demo = spawn(binary, ["demo", "--no-kill", ...flags], { stdio: ["ignore", "pipe", "ignore"] });
  const exited = once(demo, "exit").then(([code]) => code);
  let output = "";
  const url = await new Promise((found, failed) => {
    createInterface(demo.stdout).on("line", (line) => {
      output += `${line}\n`;
      if (line.includes("http://")) found(line.slice(line.indexOf("http://")));
    });
    void exited.then(() => failed(new Error(`the demo printed no address:\n${output}`)));
  });
  await page.goto(url);
  await see(page, "left");
  return { exited, stop: () => (demo.kill("SIGINT"), exited) };
}

/**
 * Presses a fault's button on the demo's leader, and returns that node's number.
 * @param {Page} page
 * @param {"Kill" | "Freeze" | "Isolate"} fault
 */
export async function breakLeader(page, fault) {
  const id = (await page.innerText(".machine.info h2")).replace("Node ", "");
  await page.getByLabel(`${fault} node ${id}`).click();
  return id;
}

/** Every page of the console, with a text that it shows for the shop. */
export const views = [
  ["overview", "overview", "Largest backlogs"],
  ["cluster", "cluster", "mq3"],
  ["settings", "cluster/settings?search=listen", "peer-listen"],
  ["queues", "queues", "mail.outgoing"],
  ["queue", "queues/orders.eu", "No consumer is attached"],
  ["messages", "queues/orders.eu/messages", "order-48000"],
  ["message", "queues/DLQ.payments/messages/1", "card declined"],
  ["consumers", "queues/shipping.labels/consumers", "label-printer"],
  ["subscriptions", "queues/prices/subscriptions", "search-index"],
  ["send", "send?to=orders.eu", "oncemq msg send orders.eu"],
  ["trace", "trace?id=order-4711", "receipt-881"],
  ["trace-long-names", "trace?id=order-4712", "sent 2 messages"],
  ["trace-nothing", "trace?id=order-0", "No message found"],
  ["queue-history", "queues/web.sales", "of at most 7 days"],
  ["history", "queues/web.sales/history", "order-4712"],
  ["dead-letters", "dead-letters", "DLQ.payments"],
  ["causes", "dead-letters/DLQ.payments", "unknown currency"],
  ["routes", "routes", "No routes"],
  ["schedules", "schedules", "No schedules"],
  ["bridges", "bridges", "No bridges"],
  ["transactions", "transactions", "batch-import"],
  ["prepared", "transactions/prepared?id=sale-20417", "It waits for its owner"],
  ["heuristic", "transactions/heuristic", "No heuristic decisions"],
  ["connections", "connections", "ledger-sync"],
  ["links", "connections/links?search=label", "shipping.labels"],
  ["policies", "policies", "redelivery-delay=2s"],
  ["users", "users", "watcher"],
  ["user", "users/user/shop", "role order-desk"],
  ["roles", "users/roles", "built in"],
  ["check", "users/check?user=shop&permission=view&address=orders.eu", "Yes."],
  ["events", "events?search=session", "console login"],
  ["definitions", "definitions", "Nothing compared yet"],
  ["missing", "queues/misspelt", "No such queue or topic"],
];
