// Tests oncemq/testing. The variable ONCEMQ names the program.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { promisify } from "node:util";
import { RolledBack } from "oncemq";
import { startCluster } from "oncemq/testing";
import { drain, open } from "./nodes.js";

const run = promisify(execFile);

/** @param {import("node:test").TestContext} t */
function newDirectory(t) {
  const directory = mkdtempSync(join(tmpdir(), "testing-"));
  t.after(() => rmSync(directory, { recursive: true }));
  return directory;
}

test("a cluster keeps its messages through the kill of its leader, which can start again", async (t) => {
  const cluster = await startCluster(3);
  t.after(() => cluster.close());
  const client = await open(t, cluster.urls);
  await client.send("orders", "a pear");
  const first = await cluster.leader();
  await first.kill();
  await client.send("orders", "a plum");
  await client.close();
  assert.notEqual(await cluster.leader(), first);
  first.start();
  await cluster.ready();
  assert.deepEqual([await cluster.depth("orders"), await cluster.depth("missing")], [2, 0]);
});

test("a client with one address goes on at an announced node, unless it ignores those", async (t) => {
  const cluster = await startCluster(3);
  t.after(() => cluster.close());
  const [first] = cluster.nodes;
  const [client, ignoring] = [await open(t, first.address), await open(t, first.address, { ignoreServerList: true })];
  await first.kill();
  await client.send("orders", "a plum");
  await assert.rejects(ignoring.send("orders", "a pear", { timeout: 1000 }), RolledBack);
  await Promise.all([client.close(), ignoring.close()]);
  assert.equal(await cluster.depth("orders"), 1);
});

test("depth reads a subscription, with the messages that a consumer holds", async (t) => {
  const cluster = await startCluster(1);
  t.after(() => cluster.close());
  const client = await open(t, cluster.urls);
  for (const name of ["prices::a b", "prices::other", "news::digest"]) await drain(client, name); // creates it
  for (const topic of ["prices", "prices", "news"]) await client.send(`topic://${topic}`, "x");
  await client.transaction(async (tx) => {
    const held = await tx.receive("prices::a b") ?? assert.fail();
    const names = ["prices::a b", "topic://prices::a b", "news::digest", "news::other"];
    assert.deepEqual(await Promise.all(names.map((name) => cluster.depth(name))), [2, 2, 1, 0]);
    tx.accept(held);
  });
  await client.close();
});

test("a node starts with the definitions, and ignores the user's settings", async (t) => {
  const definitions = join(newDirectory(t), "definitions.yaml");
  writeFileSync(definitions, "policies:\n  orders: {max-failures: 7}\n");
  process.env.ONCEMQ_MEMORY = "nonsense";
  const cluster = await startCluster(1, { definitions }).finally(() => delete process.env.ONCEMQ_MEMORY);
  t.after(() => cluster.close());
  const { stdout } = await run(process.env.ONCEMQ ?? "", ["def", "export", "--admin", cluster.nodes[0].admin]);
  assert.match(stdout, /max-failures: 7/);
  writeFileSync(definitions, "policies:\n  orders: {max-failures: often}\n");
  await assert.rejects(startCluster(1, { definitions }), /line 2/);
});

test("mistakes are named", async () => {
  await assert.rejects(startCluster(2), /1, 3 or 5/);
  await assert.rejects(startCluster(1, { binary: "no-such-program" }), /PATH/);
  await assert.rejects(startCluster(1, { flags: ["--no-such-flag"] }), /no-such-flag/);
});

for (const ending of ["await cluster.close()", "process.exit()"]) {
  test(`no data is left after ${ending}`, async (t) => {
    const directory = newDirectory(t);
    const program = `import { startCluster } from "oncemq/testing"; const cluster = await startCluster(1); ${ending}`;
    const options = { cwd: new URL(".", import.meta.url), env: { ...process.env, TMPDIR: directory } };
    await run(process.execPath, ["--input-type=module", "-e", program], options);
    assert.deepEqual(readdirSync(directory), []);
  });
}
