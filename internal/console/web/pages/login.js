// The login form.

import { h } from "../lib/dom.js";
import { beginSignOn, logIn, me } from "../lib/session.js";
import { form } from "../ui/form.js";
import { button, messageOf, mono, notice, padded } from "../ui/parts.js";
import { toast } from "../ui/toast.js";

/** @type {import("../ui/form.js").Field[]} */
const passwordFields = [
  { name: "user", label: "User", required: true, autocomplete: "username" },
  { name: "password", label: "Password", type: "password", required: true, autocomplete: "current-password" },
];

/** @type {import("../ui/form.js").Field[]} */
const tokenFields = [{
  name: "token", label: "API token", type: "password", required: true,
  hint: "From “oncemq token add”, or the file admin.token in this node's data directory.",
}];

/**
 * @param {string} reason why the user has to log in again, or ""
 * @param {() => void} done
 */
export function loginPage(reason, done) {
  document.title = "Log in · OncemQ";
  const slot = h("div");
  let withToken = true;
  const swap = () => {
    withToken = !withToken;
    other.textContent = withToken ? "Use a password" : "Use a token";
    slot.replaceChildren(form({
      fields: withToken ? tokenFields : passwordFields, label: "Log in", submit: (login) => logIn(login).then(done),
    }));
    slot.querySelector("input")?.focus();
  };
  const other = button("", swap);
  const signOn = () => beginSignOn().catch((error) => toast(messageOf(error), "critical"));
  swap();
  return h("main", { class: "login" },
    h("div", { class: "brand" }, h("img", { src: "logo.svg", alt: "", width: 36, height: 36 }), "OncemQ"),
    h("div", { class: "card" }, padded(h("h1", {}, "Log in to the console"), reason && notice("info", reason), slot,
      me.sign_on && button("Single sign-on", signOn),
      other, me.dev && button("Continue without logging in", () => location.reload()))),
    h("p", { class: "muted" }, "The first password of the user admin is in the file that the setting ",
      mono("admin-password-file"), " names. ",
      "If the node has no user yet, log in with the token in its file ", mono("admin.token"), "."));
}
