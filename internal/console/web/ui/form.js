// Builds forms.

import { h, patch, visible } from "../lib/dom.js";
import { messageOf, notice } from "./parts.js";
import { terminal } from "./terminal.js";
import { toast } from "./toast.js";

/** @import { Content } from "../lib/dom.js" */
/** @typedef {Record<string, string>} Values */
/**
 * @typedef {object} Field
 * @property {string} name
 * @property {string} label
 * @property {string} [value]
 * @property {string} [hint]
 * @property {string} [placeholder]
 * @property {"password" | "checkbox"} [type] a checkbox has the value "on" or ""
 * @property {number} [rows] makes it a text area
 * @property {string[]} [choices] makes it a selection
 * @property {boolean} [required]
 * @property {boolean} [half] lets it share a row
 * @property {string} [autocomplete]
 */
/**
 * Sends a form. It may return a question, which the form shows. If the user then submits the same values again,
 * accepted has the subjects of that question and of those directly before it.
 * @typedef {(values: Values, accepted: string[]) => unknown} Submit
 */

/** A reason to ask once more before an action. */
export class Question {
  /**
   * @param {string} text what else would happen
   * @param {string} label of the button that accepts it
   * @param {string} [subject] is all that accepting it covers. By default, that is only this very text.
   */
  constructor(text, label, subject = text) {
    this.text = text;
    this.label = label;
    this.subject = subject;
  }
}

let fieldCount = 0;

/**
 * A control cannot spell out invisible characters, so this shows the lines that have one.
 * @param {string} text
 */
function invisibleIn(text) {
  if (visible(text) === text) return undefined;
  const found = text.split("\n").filter((line) => visible(line) !== line);
  return notice("warning", "This text has invisible characters:",
    found.slice(0, 5).map((line) => h("div", {}, h("code", {}, line.slice(0, 200)))),
    found.length > 5 && `and in ${found.length - 5} more lines`);
}

/** @param {Field} f */
export function field(f) {
  const id = `field-${++fieldCount}`;
  const props = {
    id, name: f.name, required: f.required, placeholder: f.placeholder, spellcheck: "false", autocapitalize: "off",
    autocomplete: f.autocomplete ?? "off", "aria-describedby": f.hint && `${id}-hint`,
  };
  /** @type {HTMLSelectElement | HTMLTextAreaElement | HTMLInputElement} */
  let control;
  if (f.choices) control = h("select", props, f.choices.map((choice) => h("option", { value: choice }, choice)));
  // An input would drop the line breaks of a value, and so join its words.
  else if (f.rows || f.value?.includes("\n")) control = h("textarea", { ...props, rows: f.rows });
  else control = h("input", { ...props, type: f.type ?? "text", checked: f.type === "checkbox" && Boolean(f.value) });
  if (f.value && f.type !== "checkbox") control.value = f.value;
  const warning = h("div");
  if (f.type !== "password") control.oninput = () => patch(warning, invisibleIn(control.value));
  patch(warning, invisibleIn(f.value ?? ""));
  return h("div", { class: `field ${f.type === "checkbox" ? "check" : ""} ${f.half ? "half" : ""}` },
    h("label", { for: id }, f.label), control, f.hint && h("small", { id: `${id}-hint` }, f.hint), warning);
}

/**
 * Spaces around a typed line come from copying, and would make a name that matches nothing. A value that the form was
 * given stays as it is.
 * @param {Field} f
 * @param {FormData} data
 */
function valueOf(f, data) {
  const text = String(data.get(f.name) ?? "");
  return f.rows || f.type === "password" || text === f.value ? text : text.trim();
}

/**
 * Returns a form that shows its command while the user types, and its error if submit fails. It is sent once at a time.
 * @param {object} spec
 * @param {Field[]} [spec.fields]
 * @param {Content} [spec.after] shown below the fields
 * @param {(values: Values) => string} [spec.command]
 * @param {Submit} spec.submit
 * @param {string} spec.label of the submit button
 * @param {boolean} [spec.danger]
 * @param {string} [spec.lacks] disables the button, and says why
 * @param {Content} [spec.buttons] shown before the submit button
 * @param {boolean} [spec.inline] puts the fields and the button in one row
 */
export function form({ fields = [], after, command, submit, label, danger, lacks, buttons, inline }) {
  const [line, problem] = [h("div", { class: "command" }), h("div", { class: "problem", role: "alert" })];
  problem.tabIndex = -1;
  const send = h("button", { disabled: Boolean(lacks) });
  const element = h("form", { class: inline ? "inline" : "" }, fields.map(field), after, line, problem,
    h("div", { class: "buttons" }, lacks && h("small", {}, lacks), buttons, send));
  const values = () => {
    const data = new FormData(element);
    return Object.fromEntries(fields.map((f) => [f.name, valueOf(f, data)]));
  };
  /** @type {string[]} */
  let asked = [];
  /** @param {Question} [question] */
  const show = (question) => {
    if (question || asked.length > 0) patch(problem, question && notice("warning", question.text));
    asked = question ? [...asked, question.subject] : [];
    send.textContent = question?.label ?? label;
    send.className = `button ${danger || question ? "danger solid" : "primary"}`;
    if (question) problem.focus(); // or a second press of Enter would accept it unread
    patch(line, command && terminal(command(values())));
  };
  element.oninput = () => show();
  element.onsubmit = async (event) => {
    event.preventDefault();
    if (send.ariaDisabled) return; // "disabled" would take the focus away
    const sent = values();
    send.ariaDisabled = "true";
    patch(problem);
    try {
      const answer = await submit(sent, asked);
      show(answer instanceof Question && JSON.stringify(values()) === JSON.stringify(sent) ? answer : undefined);
    } catch (error) {
      show();
      if (element.isConnected) patch(problem, notice("critical", messageOf(error)));
      else toast(`“${label}” has failed. ${messageOf(error)}`, "critical");
    } finally {
      send.ariaDisabled = null;
    }
  };
  show();
  return element;
}
