// Builds and updates elements. Strings only ever become text nodes or attribute values, never markup.

/** @typedef {Node | string | number | null | undefined | false} Leaf */
/** @typedef {Leaf | (Leaf | Leaf[])[]} Content */
/**
 * Attributes by name. A function is an event handler, and the object under "style" has CSS properties.
 * @typedef {Record<string, string | number | boolean | undefined | Record<string, string> | Function>} Props
 */

/** The handlers that patch() carries over. */
const handlers = ["onclick", "onpointermove", "onpointerleave"];

// eslint-disable-next-line no-control-regex -- finding control characters is the purpose
const invisible = /[\x00-\x08\x0b\x0c\x0e-\x1f\x7f-\x9f\u061c\u200b\u200e\u200f\u202a-\u202e\u2066-\u2069]/g;

/**
 * Spells out control characters and direction overrides, with which one name could pass for another.
 * @param {string} text
 */
export function visible(text) {
  return text.replace(invisible, (c) => "\\u" + c.charCodeAt(0).toString(16).padStart(4, "0"));
}

/**
 * @param {Content[]} content
 * @returns {(Node | string)[]}
 */
function nodes(content) {
  return content.flat(2)
    .filter((child) => child !== null && child !== undefined && child !== false && child !== "")
    .map((child) => (child instanceof Node ? child : visible(String(child))));
}

/**
 * @template {HTMLElement | SVGElement} E
 * @param {E} element
 * @param {Props} props
 * @param {Content[]} content
 */
function fill(element, props, content) {
  for (const [name, value] of Object.entries(props)) {
    if (typeof value === "function") {
      Reflect.set(element, name, value);
    } else if (typeof value === "object") {
      for (const [property, text] of Object.entries(value)) element.style.setProperty(property, text);
    } else if (value !== undefined && value !== false) {
      element.setAttribute(name, value === true ? "" : String(value));
    }
  }
  element.append(...nodes(content));
  return element;
}

/**
 * Creates an HTML element.
 * @template {keyof HTMLElementTagNameMap} T
 * @param {T} tag
 * @param {Props} [props]
 * @param {...Content} content
 */
export function h(tag, props = {}, ...content) {
  return fill(document.createElement(tag), props, content);
}

/**
 * Creates an SVG element.
 * @param {string} tag
 * @param {Props} [props]
 * @param {...Content} content
 */
export function svg(tag, props = {}, ...content) {
  return fill(document.createElementNS("http://www.w3.org/2000/svg", tag), props, content);
}

/**
 * Gives an element new content, and keeps the nodes that are alike, so that a refresh loses neither the focus nor a
 * selection nor a scroll position. Handlers in the content must find elements through their event, because the
 * elements that they were created with may be discarded.
 * @param {Element} parent
 * @param {...Content} content
 */
export function patch(parent, ...content) {
  patchChildren(parent, [...h("div", {}, ...content).childNodes]);
}

/**
 * @param {Element} parent
 * @param {ChildNode[]} wanted
 */
function patchChildren(parent, wanted) {
  const present = [...parent.childNodes];
  wanted.forEach((next, i) => {
    const old = present[i];
    if (!old) {
      parent.append(next);
    } else if (old.nodeName !== next.nodeName) {
      old.replaceWith(next);
    } else if (old instanceof Element && next instanceof Element) {
      patchElement(old, next);
    } else if (old.nodeValue !== next.nodeValue) {
      old.nodeValue = next.nodeValue;
    }
  });
  for (const extra of present.slice(wanted.length)) extra.remove();
}

/**
 * @param {Element} old
 * @param {Element} next
 */
function patchElement(old, next) {
  for (const name of old.getAttributeNames()) {
    if (!next.hasAttribute(name)) old.removeAttribute(name);
  }
  for (const { name, value } of next.attributes) {
    if (old.getAttribute(name) === value) continue;
    // The content security policy forbids setting the attribute "style", but allows the property.
    if (name === "style" && (old instanceof HTMLElement || old instanceof SVGElement)) old.style.cssText = value;
    else old.setAttribute(name, value);
  }
  // Otherwise a check mark would stay in a row that now shows another item.
  if (old instanceof HTMLInputElement && old.type === "checkbox") old.checked = next.hasAttribute("checked");
  for (const name of handlers) Reflect.set(old, name, Reflect.get(next, name));
  patchChildren(old, [...next.childNodes]);
}
