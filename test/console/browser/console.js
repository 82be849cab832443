// Runs the console's tests in order. Later ones change and break the cluster that earlier ones read.

import assert from "node:assert/strict";
import { after, afterEach, describe } from "node:test";
import { actionTests } from "./actions.js";
import { demoTests } from "./demo.js";
import { failureTests } from "./failures.js";
import { browser, incidents, newPage } from "./harness.js";
import { loginTests } from "./login.js";
import { pageTests } from "./pages.js";

const page = await newPage();

describe("console", () => {
  afterEach(() => assert.deepEqual(incidents.splice(0), []));
  after(() => browser.close());
  for (const tests of [loginTests, pageTests, actionTests, failureTests, demoTests]) tests(page);
});
