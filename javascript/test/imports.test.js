import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";

test("no module imports itself through others, even for a type", () => {
  const checked = new Set();
  /** @type {(module: string, path: string[]) => void} */
  const check = (module, path) => {
    assert.ok(!path.includes(module), [...path, module].join(" imports "));
    if (checked.has(module)) return;
    const source = readFileSync(`${process.env.SOURCE}/${module}.ts`, "utf8");
    for (const [, imported] of source.matchAll(/"\.\/([\w-]+)\.js"/g)) check(imported, [...path, module]);
    checked.add(module);
  };
  check("index", []);
  assert.ok(checked.has("socket"));
});
