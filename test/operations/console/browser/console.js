// Runs the console's tests in order. Later ones change and break the cluster that earlier ones read.

import assert from "node:assert/strict";
import { after, afterEach, describe } from "node:test";
import { actionTests } from "./actions.js";
import { attentionTests } from "./attention.js";
import { demoTests } from "./demo.js";
import { careTests } from "./care.js";
import { deskTests } from "./desk.js";
import { failureTests } from "./failures.js";
import { forwardingTests } from "./forwarding.js";
import { browser, drawNothing, incidents, long, newPage } from "./harness.js";
import { interruptionTests } from "./interruptions.js";
import { lookupTests } from "./lookups.js";
import { loginTests } from "./login.js";
import { offerTests } from "./offers.js";
import { pageTests } from "./pages.js";
import { reportTests } from "./reports.js";
import { scheduleTests } from "./schedules.js";
import { drainTwinTests, twinTests } from "./twins.js";

const page = await newPage();
if (!long) await page.addInitScript(drawNothing);

describe("console", () => {
  afterEach(() => assert.deepEqual(incidents.splice(0), []));
  after(() => browser.close());
  const all = [
    loginTests, pageTests, offerTests, lookupTests, attentionTests, deskTests, forwardingTests, scheduleTests,
    twinTests, careTests, reportTests, actionTests, interruptionTests, drainTwinTests, failureTests, demoTests,
  ];
  for (const tests of all) tests(page);
});
