// Starts the console: finds out who is logged in, and shows the login form or the page that the URL names.

import { signals } from "./lib/api.js";
import { h } from "./lib/dom.js";
import { refreshDue } from "./lib/health.js";
import { followInPlace, forgetRegions, poll, refreshEvery, reload } from "./lib/live.js";
import { current } from "./lib/route.js";
import { finishSignOn, identify, logOut, me } from "./lib/session.js";
import { applyTheme } from "./lib/theme.js";
import { loginPage } from "./pages/login.js";
import { pageFor } from "./pages/sections.js";
import { closeDialogs, keepBusyDialog } from "./ui/dialog.js";
import { failure } from "./ui/parts.js";
import { Shell } from "./ui/shell.js";
import { toast, toasts } from "./ui/toast.js";

/** @type {Shell | undefined} It is undefined while no user is logged in. */
let shell;
/**
 * The page that was open when the session ended. It may hold text that the user has typed.
 * @type {{shell: Shell, user: string, url: string, title: string} | undefined}
 */
let interrupted;

/** @param {Node} content */
function replaceAll(content) {
  closeDialogs();
  shell = undefined;
  document.body.replaceChildren(content, toasts);
}

/** @param {string} reason why the user has to log in again, if there is one */
function showLogin(reason) {
  replaceAll(loginPage(reason, showConsole));
  document.querySelector("input")?.focus();
}

function showConsole() {
  const resumed = interrupted?.user === me.user && interrupted.url === location.href ? interrupted : undefined;
  interrupted = undefined;
  const frame = resumed?.shell ?? new Shell({ logIn: () => showLogin(""), logOut: () => logOut().finally(start) });
  replaceAll(frame.element);
  shell = frame;
  if (resumed) {
    document.title = resumed.title;
    void reload();
  } else {
    showPage();
  }
  void frame.watch();
}

function showPage() {
  if (!shell) return;
  closeDialogs();
  forgetRegions();
  const { section, content } = pageFor(current().path);
  shell.show(section, content);
}

async function start() {
  try {
    const refusal = await finishSignOn();
    const ended = await identify();
    if (me.user) showConsole();
    else showLogin(ended ? "Your session has ended. Log in again to continue." : refusal);
  } catch (error) {
    replaceAll(h("main", { class: "login" }, failure(error)));
    setTimeout(start, refreshEvery);
  }
}

let waited = 0;

function refresh() {
  if (document.hidden || !shell) return; // a hidden page sends no requests
  waited = 0;
  void shell.watch();
  poll();
}

async function tick() {
  if (!document.hidden && shell && await refreshDue(++waited)) refresh();
}

/**
 * The second click of a double click would repeat a quick action, or confirm the dialog that the first has opened.
 * @param {MouseEvent} event
 */
function ignoreSecondClick(event) {
  if (event.detail < 2 || !(event.target instanceof Element) || !event.target.closest("button:not(.pager *)")) return;
  event.preventDefault();
  event.stopPropagation();
}

signals.addEventListener("unauthorized", () => {
  if (!shell) return;
  interrupted = { shell, user: me.user, url: location.href, title: document.title };
  shell = undefined;
  void start();
});
signals.addEventListener("changed", () => shell?.watch());
signals.addEventListener("failed", (event) => toast(/** @type {ErrorEvent} */ (event).message, "critical"));
addEventListener("click", ignoreSecondClick, { capture: true });
addEventListener("click", followInPlace);
addEventListener("keydown", keepBusyDialog);
addEventListener("hashchange", showPage);
// Another tab has logged in or out, or changed the theme.
addEventListener("storage", (event) => (event.key === "oncemq-theme" ? applyTheme() : start()));
document.addEventListener("visibilitychange", refresh);
setInterval(tick, refreshEvery);
applyTheme();
void start();
