// Knows who is logged in, and what the user may do. The node enforces permissions; this only decides what to offer.

import { change, get, hasSession, keepCsrf, signals } from "./api.js";

/** @type {API.Identity} */
export let me = {
  user: "", dev: false, sign_on: false, cluster_permissions: [], permissions: [], any_permissions: [], csrf: "",
};

/** Asks the node who we are. Returns whether a session has just ended. */
export async function identify() {
  me = await get(["session"]);
  if (me.user || !hasSession()) return false;
  keepCsrf("");
  return true;
}

/** Updates the user's permissions, or fires "unauthorized" if the session has ended. It needs no permission. */
export async function checkSession() {
  const { user } = me;
  const now = await get(["session"]);
  if (me.user !== user) return; // an answer from before a login or logout says nothing about the present session
  if (now.user === user) me = now;
  else signals.dispatchEvent(new Event("unauthorized"));
}

/** @param {Partial<API.Login>} login */
export async function logIn(login) {
  me = await change("POST", ["session"], { body: login });
  keepCsrf(me.csrf);
}

const signOnKey = "oncemq-sign-on";
const redirect = () => location.origin + location.pathname;

/** Leaves for the identity provider. This tab keeps the secrets that tie the provider's answer to it. */
export async function beginSignOn() {
  const { url, state, verifier } = await change("POST", ["session", "sign-on"], { body: { redirect: redirect() } });
  sessionStorage.setItem(signOnKey, JSON.stringify({ state, verifier, view: location.hash }));
  location.assign(url);
}

/** Logs in if the identity provider has just sent the browser back. Returns why that has failed, or "". */
export async function finishSignOn() {
  const answer = new URLSearchParams(location.search);
  if (!answer.has("state")) return "";
  const begun = JSON.parse(sessionStorage.getItem(signOnKey) ?? "{}");
  sessionStorage.removeItem(signOnKey);
  history.replaceState(null, "", location.pathname + (begun.view ?? ""));
  const code = answer.get("code");
  if (answer.get("state") !== begun.state) return "This sign-on did not begin in this tab. Try again.";
  if (!code) return `The identity provider refused the sign-on: ${answer.get("error")}.`;
  return logIn({ code, verifier: begun.verifier, redirect: redirect() })
    .then(() => "", (error) => `You are not logged in: ${error.message}.`);
}

export async function logOut() {
  try {
    await change("DELETE", ["session"]);
  } finally {
    keepCsrf(""); // without it the cookie is useless, even if the node did not answer
  }
}

/**
 * The user's permissions on an address.
 * @param {string} address
 * @returns {Promise<string[]>}
 */
export async function permissionsOn(address) {
  return (await get(["session"], { address })).permissions;
}

/**
 * Names the missing permission, or returns "" if none is.
 * @param {string} permission
 * @param {string[]} [granted] the permissions on the address; by default those on the cluster
 */
export function lacks(permission, granted) {
  if ((granted ?? me.cluster_permissions).includes(permission)) return "";
  return `You need the ${permission} permission${granted ? "" : " on $cluster"} for this.`;
}
