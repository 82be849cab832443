// Every action goes through a dialog, which says what will happen and shows the command that does the same.

import { isInDoubt, signals } from "../lib/api.js";
import { h, visible } from "../lib/dom.js";
import { checkMajority } from "../lib/health.js";
import { reload } from "../lib/live.js";
import { form, Question } from "./form.js";
import { button, notice } from "./parts.js";
import { toast, toastAlso } from "./toast.js";

/** @import { Content } from "../lib/dom.js" */
/** @import { Field, Values } from "./form.js" */
/** @typedef {Question | undefined} Doubt */
/**
 * @typedef {object} Action
 * @property {string} title
 * @property {string} label of the button that runs it
 * @property {Content} [about]
 * @property {Content} [loss] what it destroys, if anything
 * @property {Field[]} [fields]
 * @property {Content} [after] shown below the fields
 * @property {(values: Values) => string} command
 * @property {(values: Values, accepted: string[]) => Promise<Doubt | Doubt[]>} [check] looks at the broker just before
 *   each run, and has a question for each way in which the action would do more than the dialog has said
 * @property {(values: Values, takesAll: boolean) => Promise<string | void>} run returns the sentence that reports
 *   success. Unless takesAll, it makes the node refuse with 412 to delete messages that the dialog has not counted.
 * @property {boolean} [stops] says that closing the dialog stops a run. Other dialogs stay open until it ends.
 */

/** The subject of the only question whose acceptance sets takesAll. */
export const anyMessages = "any number of messages";

/** Without it, a repeat that finds nothing left to do would read as if nothing had happened. */
const afterDoubt = "An earlier attempt got no answer, and may have done some or all of this already";

/**
 * Opens a modal dialog, which is removed when it closes.
 * @param {string} title
 * @param {(close: () => void) => Content} content
 * @returns {HTMLDialogElement}
 */
export function dialog(title, content) {
  const element = h("dialog", { "aria-label": visible(title), onclose: () => element.remove() });
  element.append(h("div", {}, h("h2", {}, title), content(() => element.close())));
  document.body.append(element);
  element.showModal();
  return element;
}

/**
 * Returns the function that sends an action's form.
 * @param {Action} action
 * @param {HTMLButtonElement} cancel
 * @param {() => void} close
 * @returns {import("./form.js").Submit}
 */
function submitOf({ check, run, stops }, cancel, close) {
  let inDoubt = false;
  return async (values, accepted) => {
    const isRepeat = inDoubt;
    const nextQuestion = async () => {
      const found = [await check?.(values, accepted)].flat().find((x) => x && !accepted.includes(x.subject));
      if (isRepeat && found?.subject === anyMessages) found.text += `\n${afterDoubt}.`;
      return found;
    };
    cancel.disabled = true;
    try {
      await checkMajority();
      const question = await nextQuestion();
      if (question) return question;
      cancel.disabled = !stops;
      const report = await run(values, accepted.includes(anyMessages)).catch(async (error) => {
        inDoubt ||= isInDoubt(error);
        return (error.status === 412 && await nextQuestion()) || Promise.reject(error);
      });
      if (report instanceof Question) return report;
      close();
      if (report) toast(report);
      if (isRepeat) toastAlso(`${afterDoubt}.`);
    } catch (error) {
      if (isRepeat && error instanceof Error && !isInDoubt(error)) error.message += `. ${afterDoubt}`;
      throw error;
    } finally {
      cancel.disabled = false;
    }
    signals.dispatchEvent(new Event("changed"));
    return reload();
  };
}

/** @param {Action} action */
export function ask(action) {
  const { title, label, about, loss, fields, after, command } = action;
  const cancel = button("Cancel", () => element.close());
  const element = dialog(title, (close) => [
    about && h("p", { class: "muted" }, about),
    loss && notice("warning", loss),
    form({
      fields, after, command, label, danger: Boolean(loss), buttons: cancel, submit: submitOf(action, cancel, close),
    }),
  ]);
  element.oncancel = () => !cancel.disabled;
  // A second press of the Enter that has opened the dialog must not confirm it unread.
  const first = element.querySelector(".field :is(input, textarea, select)") ?? cancel;
  if (first instanceof HTMLElement) first.focus();
}

/**
 * Ignores Escape while a dialog's Cancel is disabled. A browser lets a page refuse the event "cancel" only once.
 * @param {KeyboardEvent} event
 */
export function keepBusyDialog(event) {
  if (event.key === "Escape" && document.querySelector("dialog[open] .buttons button:disabled")) event.preventDefault();
}

export function closeDialogs() {
  for (const open of document.querySelectorAll("dialog")) open.close();
}
