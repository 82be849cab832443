// Single sign-on through a real Keycloak, whose tokens live for 10 s.

import assert from "node:assert/strict";
import { after, it } from "node:test";
import { setTimeout } from "node:timers/promises";
import { browser, fixture, incidents, newPage, press, see } from "./harness.js";

const page = await newPage();
const home = `http://${fixture.nodes[0].Admin}/console/`;
after(() => browser.close());

it("refuses an answer that this tab has not asked for", async () => {
  await page.goto(`${home}?code=foreign&state=foreign`);
  await see(page, "did not begin in this tab");
});

it("signs on, and returns to the page that was open", async () => {
  await page.goto(`${home}#/users`);
  await press(page, "Single sign-on");
  await page.fill("#username", "anna");
  await page.fill("#password", fixture.password);
  await page.click("#kc-login");
  await see(page, "oidc:anna", "table");
  assert.equal(page.url(), `${home}#/users`);
});

it("keeps the session after its first token has expired", async () => {
  await setTimeout(20_000); // only time can show that nothing happens
  await page.reload();
  await see(page, "oidc:anna", "table");
  assert.deepEqual(incidents, []);
});

it("ends the session when the provider ends its own", async () => {
  await page.goto(`${process.env.ONCEMQ_ISSUER}/protocol/openid-connect/logout`);
  await page.click("#kc-logout");
  await see(page, "You are logged out");
  await page.goto(home);
  await see(page, "Your session has ended");
});
