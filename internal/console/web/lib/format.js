// Turns numbers and times into text for people.

const whole = new Intl.NumberFormat("en-US");
const short = new Intl.NumberFormat("en-US", { notation: "compact", maximumSignificantDigits: 3 });

/** @param {number} n */
export const number = (n) => whole.format(n);

/** @param {number} n */
export const compact = (n) => short.format(n);

/** @param {number} n messages per second */
export const rate = (n) => number(n < 10 ? Math.round(n * 10) / 10 : Math.round(n));

/**
 * @param {number} n
 * @param {string} noun in the singular
 */
export const count = (n, noun) => `${number(n)} ${noun}${n === 1 ? "" : "s"}`;

/** @param {number} n */
export function bytes(n) {
  const power = Math.min(4, Math.floor(Math.log2(Math.max(n, 1)) / 10));
  const value = n / 1024 ** power;
  return `${Number(value.toFixed(value < 100 ? 1 : 0))} ${["B", "KiB", "MiB", "GiB", "TiB"][power]}`;
}

/** @param {number} seconds */
export function duration(seconds) {
  const s = Math.floor(seconds);
  if (s < 120) return `${s} s`;
  if (s < 7200) return `${Math.floor(s / 60)} min`;
  if (s < 172_800) return `${Math.floor(s / 3600)} h`;
  return `${Math.floor(s / 86_400)} days`;
}

/** @param {number} n */
const two = (n) => String(n).padStart(2, "0");

/**
 * The local time of day.
 * @param {string | number} time
 */
export function clock(time) {
  const d = new Date(time);
  return `${two(d.getHours())}:${two(d.getMinutes())}:${two(d.getSeconds())}`;
}

/**
 * The offset of the local zone at a time, such as +01:00.
 * @param {string | number} time
 */
export function offset(time) {
  const west = new Date(time).getTimezoneOffset();
  return `${west > 0 ? "-" : "+"}${two(Math.floor(Math.abs(west) / 60))}:${two(Math.abs(west) % 60)}`;
}

/** The name of the browser's zone. One without a slash is an abbreviation, which nodes do not accept. */
export function localZone() {
  const { timeZone } = new Intl.DateTimeFormat().resolvedOptions();
  return /^UTC$|\/(?!Unknown)/.test(timeZone) ? timeZone : offset(Date.now());
}

/**
 * Adds the browser's zone to a typed date or time of day that has none, because a node's or a shell's may differ.
 * @param {string} text
 */
export function zoned(text) {
  const time = text.trim();
  return /(^|[ t])(\d{4}-\d\d-\d\d|today|yesterday|\d\d?:[\d:.,]+)$/i.test(time) ? `${time} ${localZone()}` : time;
}

/**
 * The local date and time with its offset, or nothing for an absent time.
 * @param {string | number | undefined} time
 */
export function moment(time) {
  if (!time || String(time).startsWith("0001")) return "";
  const d = new Date(time);
  return `${d.getFullYear()}-${two(d.getMonth() + 1)}-${two(d.getDate())} ${clock(time)}${offset(time)}`;
}

/**
 * Makes a sentence of a message from the broker.
 * @param {string} text
 */
export function sentence(text) {
  const plain = text.replace(/^oncemq: /, "").replace(/\b\d{4}-\d\d-\d\dT[\d:.]+Z/g, (time) => moment(time));
  // A command at the end gets no full stop, which would be copied with it.
  return plain.charAt(0).toUpperCase() + plain.slice(1) + (/[.?!]$|: oncemq /.test(plain) ? "" : ".");
}

/**
 * The lines of a text that are not blank, trimmed.
 * @param {string} text
 */
export const lines = (text) => text.split("\n").map((line) => line.trim()).filter(Boolean);
