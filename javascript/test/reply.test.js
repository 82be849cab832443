import assert from "node:assert/strict";
import { test } from "node:test";
import { RolledBack } from "oncemq";
import { bodies, cli, drain, newQueue, open, site } from "./nodes.js";

/** @import { Client, Message, Transaction } from "oncemq" */

/** It may use only the addresses below "service". */
const SERVICE = { user: "service", password: site.password };
const own = () => `service.${newQueue()}`;

/** @type {Record<string, (tx: Transaction, request: Message, client: Client) => unknown>} */
const ways = {
  "tx.reply": (tx, request) => tx.reply(request, "y"),
  "tx.send and tx.commit": (tx, { replyTo = "" }) => (tx.send(replyTo, "y"), tx.commit()),
  "client.send": (_, { replyTo = "" }, client) => client.send(replyTo, "y"),
};

test("a request whose reply address is refused becomes a dead letter, and holds up no other", async (t) => {
  const [client, missing, existing] = [await open(t), own(), own()];
  await cli("policy", "set", "service.requests.#", "max-failures=1");
  await cli("policy", "set", missing, "auto-create=false");
  await client.send(existing, 0);
  const refused = [
    "forbidden", "temp-queue:forbidden", missing, `/amq/queue/${missing}`, `topic://${existing}`,
    "service.a::service.b", "$none", "/no/prefix", "a\nb", "activemq.management", "/exchange//$oncemq.outcome",
    "x".repeat(100_000), "service.#", "/exchange//$oncemq.tx", " spaces ",
  ];
  for (const [name, reply] of Object.entries(ways)) {
    await t.test(name, async (t) => {
      const [service, log, good] = [await open(t, site.tcp, SERVICE), own(), own()];
      const queue = `service.requests.${newQueue()}`;
      const bad = name === "tx.reply" ? [...refused, "$oncemq.outcome", "/temp-queue/a"] : refused.slice(0, 4);
      await Promise.all([...bad, good].map((replyTo) => client.send(queue, replyTo, { replyTo })));
      /** @type {unknown[]} */
      const calls = [];
      await service.consume(queue, (tx, request) => {
        if (calls.push(request.body) > bad.length) service.stop();
        tx.send(log, request.body);
        return reply(tx, request, service);
      });
      assert.deepEqual(calls, [...bad, good]);
      assert.deepEqual([await bodies(client, log), await bodies(client, good)], [[good], ["y"]]);
      const dead = await drain(client, `DLQ.${queue}`);
      assert.deepEqual(dead.map(({ body }) => body), bad);
      assert.match(dead[0].deadLetter?.description ?? "", /reply.*forbidden/);
    });
  }
});

test("a refused reply holds up no later transaction", async (t) => {
  const [service, queue] = [await open(t, site.tcp, SERVICE), own()];
  await cli("policy", "set", queue, "max-failures=1");
  await Promise.all([1, 2].map((n) => service.send(queue, n, { replyTo: "forbidden" })));
  await assert.rejects(service.transaction(async (tx) => {
    const request = await tx.receive(queue) ?? assert.fail();
    tx.accept(request);
    tx.reply(request, "y");
  }), RolledBack);
  assert.deepEqual(await bodies(service, queue), [2]);
});

test("a request is not blamed for another send of its handler", async (t) => {
  const [service, queue, replyTo, full] = [await open(t, site.tcp, SERVICE), own(), own(), own()];
  await cli("policy", "set", full, "max-messages=1", "when-full=refuse");
  await cli("policy", "set", queue, "max-failures=1");
  await Promise.all([service.send(full, 0), service.send(queue, 1, { replyTo }), service.send(queue, 2)]);
  const targets = ["forbidden", full, own()];
  await service.consume(queue, (tx, request) => {
    tx.reply(request, "y");
    tx.send(targets.shift() ?? "", "x");
    if (targets.length === 0) service.stop();
  });
  assert.deepEqual(await bodies(service, replyTo), ["y"]);
});

test("the reply to a caller that has gone is dropped", async (t) => {
  const [client, queue, log] = [await open(t), newQueue(), newQueue()];
  await client.send(queue, 1, { replyTo: "temp-queue:gone" });
  await client.consume(queue, (tx, request) => {
    tx.send(log, request.body);
    tx.reply(request, "y");
    client.stop();
  });
  assert.deepEqual(await bodies(client, log), [1]);
});
