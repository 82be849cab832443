// The page of schedules. twins.js compares its actions with their commands.

import assert from "node:assert/strict";
import { it } from "node:test";
import { api, checkAccessibility, confirm, long, open, press, see, shoot } from "./harness.js";

/** @type {(path: string, body?: unknown) => Promise<any>} */
const put = (path, body) => api(path, { method: "PUT", body: JSON.stringify(body) });

/** @param {import("playwright-core").Page} page */
export function scheduleTests(page) {
  it("says why a schedule cannot send, and saves no edit over another", async (t) => {
    const nightly = { to: "reports", cron: "30 2 * * MON-FRI", zone: "Europe/Berlin" };
    const objects = {
      "queues/reports": undefined, "schedules/nightly": nightly,
      "schedules/month-end": { ...nightly, cron: "0 18 L * *", owner: "desk" },
    };
    t.after(async () => {
      for (const path of Object.keys(objects)) await api(path, { method: "DELETE" });
    });
    for (const [path, body] of Object.entries(objects)) await put(path, body);
    await api("schedules/nightly/run", { method: "POST" });
    await open(page, "schedules");
    await see(page, "lacks the send permission", "tbody");
    await shoot(page, "schedules");
    if (long) await checkAccessibility(page, "light");

    await press(page, "Edit", "nightly");
    await page.locator("dialog form").waitFor();
    await shoot(page, "schedule-edit");
    await put("schedules/nightly", { ...nightly, body: "[1]" });
    await confirm(page, { values: { cron: "0 3 * * *" }, command: "schedule set nightly" });
    await see(page, "has changed since you read it", "dialog");
    assert.equal((await api("schedules/nightly")).cron, nightly.cron);

    await api("schedules/nightly/run", { method: "POST" }); // a run is no change
    await confirm(page, { command: "schedule set nightly", reports: "Its next times are" });
    assert.equal((await api("schedules/nightly")).cron, "0 3 * * *");
  });
}
