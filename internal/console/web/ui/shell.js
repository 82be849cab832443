// The frame around every page: navigation, the user, and a banner when the cluster is in trouble.

import { hasSession } from "../lib/api.js";
import { h, patch } from "../lib/dom.js";
import { clock, offset } from "../lib/format.js";
import { nodeName, overview, probe, suspendedRoutes } from "../lib/health.js";
import { href } from "../lib/route.js";
import { checkSession, lacks, me } from "../lib/session.js";
import { toggleTheme } from "../lib/theme.js";
import { isOffered, sections } from "../pages/sections.js";
import { icon } from "./icons.js";
import { button, muted, name, notice } from "./parts.js";

/** @import { Content } from "../lib/dom.js" */

const stale = " What you see is this node's last copy, and changes are not possible.";

export class Shell {
  #nav = h("nav", { "aria-label": "Pages" });
  #node = h("div", { class: "row" });
  #banner = h("div", { class: "banner", role: "status" });
  #main = h("main", { tabindex: -1 });
  #toggle = h("button", {
    class: "plain", "aria-label": "Menu", "aria-expanded": "false",
    onclick: () => (this.#toggle.ariaExpanded = String(this.#toggle.ariaExpanded !== "true")),
  }, icon("menu"));

  #section = "";
  #lastAnswer = Date.now();
  /** @type {API.Overview | undefined} */
  #overview;
  /** @type {string[]} */
  #suspended = [];
  /** @type {Awaited<ReturnType<typeof probe>>} */
  #state = "ready";

  /** @param {{logIn: () => unknown, logOut: () => unknown}} session */
  constructor({ logIn, logOut }) {
    const theme = "Switch between light and dark";
    const account = h("div", { class: "account" }, this.#node,
      h("div", { class: "row" }, name(me.user),
        h("button", { class: "plain", "aria-label": theme, title: theme, onclick: toggleTheme }, icon("theme")),
        hasSession() ? button("Log out", logOut, { small: true }) : button("Log in", logIn, { small: true })));
    const brand = h("a", { class: "brand", href: "#/" },
      h("img", { src: "logo.svg", alt: "", width: 28, height: 28 }), "OncemQ");
    this.element = h("div", { class: "app" },
      h("header", { class: "side" }, h("div", {},
        h("button", { class: "button skip", onclick: () => this.#main.focus() }, "Skip to the content"),
        h("div", { class: "top" }, brand, this.#toggle), h("div", { class: "menu" }, this.#nav, account))),
      h("div", {}, this.#banner, this.#main));
  }

  /**
   * Replaces the page.
   * @param {string} section the one to mark in the navigation
   * @param {Content} content
   */
  show(section, content) {
    const first = !this.#section;
    const tab = document.activeElement?.closest(".tabs") && document.activeElement.textContent;
    this.#section = section;
    this.#showSections();
    this.#toggle.ariaExpanded = "false";
    this.#main.replaceChildren(...h("div", {}, content).childNodes);
    this.#showHealth();
    // The focus stays on a tab that was chosen, and otherwise moves to the new page.
    const same = [...this.#main.querySelectorAll("a")].find((a) => a.ariaCurrent && a.textContent === tab);
    if (!first) (same ?? this.#main).focus({ preventScroll: true });
    if (!same) scrollTo(0, 0);
  }

  #showSections() {
    patch(this.#nav, sections.filter(isOffered).map((s) => [
      s.group && h("p", {}, s.group),
      h("a", { href: href([s.path]), "aria-current": s.path === this.#section && "page" }, icon(s.icon), s.title)]));
  }

  /** Asks the node how it is and what the user may do, and updates the banner and the navigation. */
  async watch() {
    const session = checkSession().catch(() => undefined);
    const asked = lacks("view") ? undefined : overview().catch(() => undefined);
    const suspended = suspendedRoutes().catch(() => []);
    this.#state = await probe();
    if (this.#state !== "silent") {
      this.#lastAnswer = Date.now();
      this.#overview = await asked;
      this.#suspended = await suspended;
      await session;
      this.#showSections();
    }
    this.#showHealth();
  }

  #showHealth() {
    const o = this.#overview;
    const self = o?.nodes.find((n) => n.node === o.status.node);
    const tone = this.#state === "ready" ? o?.health ?? "ok" : "critical";
    const link = this.#state === "silent" ? "No answer from" : "Connected to";
    patch(this.#node, h("span", { class: `dot ${tone}` }),
      muted(self ? `${link} ${nodeName(self)}` : location.host, me.dev && " (dev)"));
    patch(this.#banner, this.#trouble(), this.#suspension(), this.#insecurity());
  }

  #suspension() {
    const [first, ...others] = this.#suspended;
    const [subject, cause] = others.length === 0 ? [`Route ${first} is`, "Its owner lacks a permission"]
      : [`Route ${first} and ${others.length} more are`, "Their owners lack permissions"];
    return first && notice("warning", h("strong", {}, `${subject} suspended. `), `${cause}. `,
      h("a", { href: href(["routes"], { show: "Suspended" }) }, "Show suspended routes"));
  }

  #insecurity() {
    const [first, ...others] = this.#overview?.status.warnings ?? [];
    return first && notice("warning", h("strong", {}, "Insecure: "), `${first}.`,
      others.length > 0 && ` The Bridges page marks ${others.length} more with a password in clear.`);
  }

  #trouble() {
    const o = this.#overview;
    if (this.#state === "silent") {
      return notice("critical", h("strong", {}, "This node does not answer. "),
        `What you see is from ${clock(this.#lastAnswer)}${offset(this.#lastAnswer)}. ` +
        "The console keeps trying; other nodes serve it too.",
        this.#otherNodes());
    }
    if (!o) return this.#state === "not ready" && notice("critical", "This node is cut off from its cluster.", stale);
    if (o.health === "critical") return notice("critical", h("strong", {}, o.summary), stale);
    // The overview and the cluster page begin with the same sentence.
    const urgent = o.nodes.some((n) => !n.serving) || o.status.alarms.length > 0;
    return urgent && !["overview", "cluster"].includes(this.#section) && notice("warning", o.summary);
  }

  /** Members advertise only their loopback admin address, which is of use if the browser is on the same machine. */
  #otherNodes() {
    const nodes = this.#overview?.nodes ?? [];
    const local = location.protocol === "http:" && new Set(nodes.map((n) => n.admin)).size === nodes.length;
    return local && nodes.filter((n) => n.node !== this.#overview?.status.node && /^[\w.:[\]]+$/.test(n.admin))
      .flatMap((n) => [" ", h("a", { href: `http://${n.admin}/console/${location.hash}` }, `Open ${nodeName(n)}`)]);
  }
}
