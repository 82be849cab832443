import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { EventEmitter, getEventListeners, once } from "node:events";
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import {
  connect, Message, NoReply, OutcomeExpired, OutcomeUnknown, Refused, Reject, RolledBack, TypedNumber, Unavailable,
  UUID,
} from "oncemq";
import { bodies, cli, drain, newQueue, open, PATIENT, site, startProxy } from "./nodes.js";

const LONG = Boolean(process.env.ONCEMQ_LONG);

test("require and import give the same classes", () => {
  assert.equal(createRequire(import.meta.url)("oncemq").RolledBack, RolledBack);
});

test("the default name is the start of the script's base name", async (t) => {
  const script = process.argv[1];
  t.after(() => void (process.argv[1] = script));
  process.argv[1] = `/srv/x${"€".repeat(20)}.js`;
  await open(t);
  assert.match((await cli("conn", "ls", "-o", "json")).stdout, /"name": ?"x€{10}"/);
});

test("bodies and fields arrive as they were sent", async (t) => {
  const [client, queue] = [await open(t), `${newQueue()}:\\nü`];
  const id = new UUID("00000000-0000-0000-0000-0000000000ff");
  const properties = { " a:b\n": " C:\\new\0 ", n: -7, x: 1.5, big: 2n ** 60n, b: false, t: new Date(5), id, z: null };
  const fields = {
    properties, id, correlationId: 7, replyTo: "r", subject: "s", contentType: "a/b", groupId: "g", priority: 0,
    timestamp: new Date(9),
  };
  const sent = [
    "", "\uFEFFzwölf 🍐\0", Buffer.alloc(0), Buffer.from([0, 255]), null, 0, NaN, 2n ** 64n - 1n, [], {},
    { a: [1, { b: properties }] }, new Map([[1, "one"]]), JSON.parse('{"__proto__": {"x": 1}}'),
  ];
  await client.transaction((tx) => sent.forEach((body) => tx.send(queue, new Message(body, fields))));
  const got = await drain(client, queue);
  assert.deepEqual(got.map(({ body }) => body), sent);
  assert.deepEqual({ ...got[0] }, { ...got[0], ...fields, address: queue, deliveryCount: 0, redelivered: false });
});

test("a value or option that would be lost is refused", async (t) => {
  const [client, queue] = [await open(t), newQueue()];
  const loop = { self: {} };
  loop.self = loop;
  for (const body of [
    undefined, Promise.resolve(), new Set([1]), () => {}, new Date(NaN), "\uD800", 2n ** 64n, loop, new Error(),
    new TypedNumber("byte", 128),
  ]) await assert.rejects(client.send(queue, body), /TypeError|RangeError/);
  for (const options of [
    { duplicateID: "a" }, { duplicateId: 1 }, { ttl: 0 }, { delay: NaN }, { priority: 10 }, { timeout: "1" },
    { id: -1 }, { properties: { a: [] } }, { properties: new Map() },
  ]) await assert.rejects(client.send(queue, "x", Object(options)), /TypeError|RangeError/);
  await assert.rejects(client.send("/queue/$oncemq.outcome", "x"), TypeError);
  assert.deepEqual(await bodies(client, queue), []);
});

test("a password in clear follows the announced nodes to another machine only if that is allowed", () => {
  const { learnNodes, readSettings } = createRequire(createRequire(import.meta.url).resolve("oncemq"))("./settings.js");
  const hosts = (/** @type {string} */ url, options = {}) => {
    const settings = readSettings(url, options);
    learnNodes(settings, "mq2.invalid:5672,[::1]:5673,mq2.invalid:5672");
    return settings.nodes.slice(1).map((/** @type {{ url: string }} */ node) => node.url).join();
  };
  assert.equal(hosts("shop:secret@localhost"), "stomp://[::1]:5673");
  assert.equal(hosts("shop:secret@localhost", { allowCleartext: true }), "stomp://mq2.invalid:5672,stomp://[::1]:5673");
  assert.equal(hosts("stomps://shop:secret@localhost"), "stomps://mq2.invalid:5672,stomps://[::1]:5673");
});

test("a delay that has passed means now", async (t) => {
  const [client, queue] = [await open(t), newQueue()];
  await client.send(queue, "due", { delay: -5 });
  assert.deepEqual(await bodies(client, queue), ["due"]);
});

test("a large message crosses each transport", async (t) => {
  const body = randomBytes(LONG ? 63 << 20 : 1 << 20);
  const tls = { cert: readFileSync(site.cert), key: readFileSync(site.key) };
  const secure = [open(t, `stomps://${site.tls}`, { caFile: site.ca, tls }),
    open(t, `wss://shop:${site.password}@${site.wss}/path`, { caFile: site.ca })];
  for (const client of await Promise.all([open(t), open(t, `ws://${site.ws}`), ...secure])) {
    const queue = newQueue();
    await client.send(queue, body);
    assert.ok(body.equals(Object((await bodies(client, queue))[0])));
  }
});

test("a node counts a client that distrusts its certificate", async () => {
  const refusals = async () => {
    const metrics = await (await fetch(`http://${site.admin}/metrics`)).text();
    return Number(/refusals_total\{reason="certificate"\} (\d+)/.exec(metrics)?.[1]);
  };
  for (const urls of [`stomps://${site.tls}`, `wss://${site.wss}`]) {
    const before = await refusals();
    await assert.rejects(connect(urls, PATIENT), /Refused.*certificate/);
    assert.ok(await refusals() > before);
  }
});

test("connect says what is wrong", async () => {
  for (const urls of [`stomps://${site.tls}`, `wss://${site.wss}`]) {
    await assert.rejects(connect(urls, PATIENT), /Refused.*certificate/);
    await assert.rejects(connect(urls, { ...PATIENT, caFile: site.ca, user: "shop", password: "wrong" }), Refused);
  }
  await assert.rejects(connect(site.admin, PATIENT), /Refused.*admin API \(http:/);
  const signal = AbortSignal.abort(); // so that nothing is dialled
  await assert.rejects(connect("shop:secret@mq1.invalid", { signal }), /in clear/);
  for (const urls of ["", "http://a", "a:0", "a,,b", "ws://a,wss://b", "shop:sec/ret@a", "shop:sec%0Aret@localhost"]) {
    await assert.rejects(connect(urls, { signal }), /^TypeError(?!.*sec)/);
  }
  for (const options of [{ name: "a\nlogin:b" }, { name: 7 }, { heartbeat: 10 }, { heartbeat: Infinity }]) {
    await assert.rejects(connect(site.tcp, { ...Object(options), signal }), /(name|heartbeat) must be/);
  }
  await assert.rejects(connect(site.tcp, { signal }), { name: "AbortError" });
  await assert.rejects(connect(site.tcp, { token: () => new Promise(() => {}), timeout: 1 }), Unavailable);
});

for (const lose of ["commit", "answer"]) {
  test(`sends are stored once and in order if the ${lose} is lost`, async (t) => {
    const proxy = await startProxy(t);
    const [client, queue] = [await open(t, proxy.url), newQueue()];
    const numbers = [...Array(LONG ? 600 : 10).keys()];
    proxy.lose = lose;
    await Promise.all(numbers.map((n) => client.send(queue, n)));
    assert.deepEqual(await bodies(client, queue), numbers);
    assert.equal(proxy.connections, 2);
  });

  test(`another client resolves an aborted send whose ${lose} is lost`, async (t) => {
    const proxy = await startProxy(t);
    const [client, other, queue] = [await open(t, proxy.url), await open(t), newQueue()];
    const abort = new AbortController();
    Object.assign(proxy, { lose, onCut: () => abort.abort() });
    const error = await client.send(queue, "x", { signal: abort.signal }).catch((error) => error);
    assert.ok(error instanceof OutcomeUnknown);
    await assert.rejects(client.send(queue, "never", { signal: abort.signal }), RolledBack);
    await client.send(queue, "later");
    await client.close();
    assert.equal(await other.resolve(error.id), lose === "answer" ? "committed" : "rolled back");
    assert.deepEqual(await bodies(other, queue), lose === "answer" ? ["x", "later"] : ["later"]);
  });

  test(`a request is stored once if its ${lose} is lost`, async (t) => {
    const proxy = await startProxy(t);
    const [client, service, queue] = [await open(t, proxy.url), await open(t), newQueue()];
    proxy.lose = lose;
    const reply = client.request(queue, "x");
    if (lose === "answer") await assert.rejects(reply, NoReply);
    await service.transaction(async (tx) => {
      const request = await tx.receive(queue) ?? assert.fail();
      tx.accept(request);
      tx.reply(request, "y");
    });
    if (lose === "commit") assert.equal((await reply).body, "y");
    assert.deepEqual(await bodies(service, queue), []);
  });
}

test("concurrent requests get their own replies", async (t) => {
  const [client, queue] = [await open(t), newQueue()];
  client.consume(queue, (tx, request) => tx.reply(request, [request.body]), { concurrency: 2 });
  const replies = await Promise.all([1, 2, 3].map((n) => client.request(queue, n)));
  assert.deepEqual(replies.map(({ body }) => body), [[1], [2], [3]]);
});

test("sends that share a commit have the results that they would have alone", async (t) => {
  const proxy = await startProxy(t);
  const [client, queue] = [await open(t, proxy.url), newQueue()];
  await cli("policy", "set", queue, "max-messages=3", "when-full=refuse");
  const results = await Promise.all([..."aabcdefghijklmnopqrstuvw"].map((id) =>
    client.send(queue, id, { duplicateId: id }).catch((error) => `${error.name} ${error.condition}`)));
  assert.deepEqual(results, [...Array(4), ...Array(20).fill("RolledBack amqp:resource-limit-exceeded")]);
  assert.deepEqual(await bodies(client, queue), [..."abc"]);
  assert.ok(proxy.connections < 20, "each refused send has cost a connection");
});

test("a full address holds up no other", async (t) => {
  const [client, queue] = [await open(t), newQueue()];
  await cli("policy", "set", queue, "max-messages=1", "when-full=hold");
  await client.send(queue, 1);
  const error = await client.send(queue, 2, { timeout: 500 }).catch((error) => error);
  assert.ok(error instanceof RolledBack || await client.resolve(error.id) === "rolled back");
  const held = client.send(queue, 3);
  await client.send(newQueue(), "passes");
  assert.deepEqual(await bodies(client, queue), [1]);
  await held;
  assert.deepEqual(await bodies(client, queue), [3]);
});

test("a transaction that throws stores nothing, and its dead letter says why", async (t) => {
  const [client, queue] = [await open(t), newQueue()];
  await client.send(queue, "x");
  await assert.rejects(client.transaction(async (tx) => {
    tx.send(queue, await tx.receive(queue));
    throw new Reject("no\0\nfruit");
  }), Reject);
  assert.deepEqual(await bodies(client, queue), []);
  const [{ deadLetter }] = await drain(client, `DLQ.${queue}`);
  assert.deepEqual(deadLetter, { ...deadLetter, queue, reason: "rejected", description: "no\uFFFD\nfruit" });
});

test("the parts of a received message get IDs of their own, but only in one transaction", async (t) => {
  const [client, queue, parts] = [await open(t), newQueue(), newQueue()];
  await client.send(queue, "whole", { duplicateId: "d" });
  const [whole] = await drain(client, queue);
  const split = () => client.transaction((tx) => [1, 2].forEach((body) => tx.send(parts, { ...whole, body })));
  await split();
  await split();
  await assert.rejects(client.send(parts, { ...whole, body: 3 }), Reject);
  await client.send(parts, { ...whole, body: 4 }, { duplicateId: "d" }); // a repeat, as the program says
  assert.deepEqual(await bodies(client, parts), [1, 2]);
});

test("a handler that the signal of consume aborts counts no failure", async (t) => {
  const [client, queue] = [await open(t), newQueue()];
  const abort = new AbortController();
  const { signal } = abort;
  await client.send(queue, "x");
  await client.consume(queue, () => Promise.all([sleep(120_000, 0, { signal }), abort.abort()]), { signal });
  assert.equal((await drain(client, queue))[0].deliveryCount, 0);
});

test("close waits for running sends, and the broker then forgets their outcomes", async (t) => {
  const [client, other, queue] = [await open(t), await open(t), newQueue()];
  const { id = "" } = await client.transaction((tx) => (tx.send(queue, 1), tx));
  assert.equal(await other.resolve(id), "committed");
  await Promise.all([client.send(queue, 2), client.close()]);
  await assert.rejects(client.send(queue, 3), /closed/);
  await assert.rejects(other.resolve(id), OutcomeExpired);
  assert.deepEqual(await bodies(other, queue), [1, 2]);
});

test("a send gets a new token if an operator has removed its own", async (t) => {
  const [client, queue] = [await open(t), newQueue()];
  await cli("leftover", "rm", "anonymous", "--idle", "0s");
  await client.send(queue, 1);
  assert.deepEqual(await bodies(client, queue), [1]);
});

test("a handler with the wrong parameters consumes nothing", async (t) => {
  const [client, queue] = [await open(t), newQueue()];
  await client.send(queue, "x");
  const withCallback = (/** @type {unknown} */ tx, /** @type {unknown} */ message, /** @type {unknown} */ done) =>
    [client.stop(), tx, message, done];
  await assert.rejects(client.consume(queue, Object(withCallback)), /no callback/);
  await assert.rejects(client.consume(queue, (message) => [client.stop(), Object(message).body]), /tx has no body/);
  assert.equal((await drain(client, queue))[0].deliveryCount, 0);
});

test("a handler needs a subscription to use its transaction on a topic", async (t) => {
  const [client, topic, queue] = [await open(t), `topic://${newQueue()}`, newQueue()];
  await assert.rejects(client.consume(topic, async (tx) => {
    client.stop();
    tx.send(queue, "y");
  }, { durable: false, onSubscribed: () => client.send(topic, "x") }), /the option subscription/);
});

test("a send to a temporary queue that is gone is rolled back", async (t) => {
  const client = await open(t);
  await assert.rejects(client.send("temp-queue:gone", "x"), { name: "RolledBack", condition: "amqp:not-found" });
});

test("values at the borders of their encodings arrive as they were sent", async (t) => {
  const [client, queue] = [await open(t), newQueue()];
  const numbers = [1, 2 ** 31, 2 ** 32 - 1, 2 ** 32, 2 ** 32 + 1, 2 ** 53 - 1, 2 ** 53].flatMap((n) => [n, -n]);
  const texts = [63, 64, 253, 254, 255, 70_000].flatMap((n) => [..."\x7f\x80🍐"].map((end) => "a".repeat(n) + end));
  const body = texts.map((text) => ({ [text]: text, numbers }));
  await client.send(queue, body);
  assert.deepEqual(await bodies(client, queue), [body]);
});

test("any change to a received body is sent", async (t) => {
  const [client, queue] = [await open(t), newQueue()];
  const body = { text: "ü", word: "ab", list: [1, 2], map: { a: 1, b: 2 } };
  await client.send(queue, body);
  const [message] = await drain(client, queue);
  const changed = [
    { text: "\xc3\xbc" }, { word: "a" }, { word: "ac" }, { list: [1] }, { list: [1, 3] }, { map: null },
    { map: { a: 1 } }, { map: { b: 1, a: 2 } }, { map: ["a", 1, "b", 2] },
  ].map((change) => ({ ...body, ...change }));
  await client.transaction((tx) => changed.forEach((body) => tx.send(queue, { ...message, body })));
  assert.deepEqual(await bodies(client, queue), changed);
});

test("an unknown key in a copy of a message gets one warning", async (t) => {
  const [client, queue] = [await open(t), newQueue()];
  const { mock } = t.mock.method(process, "emitWarning", () => {});
  await client.send(queue, "x");
  const [message] = await drain(client, queue);
  await client.send(queue, { ...message, dellay: 1 });
  await client.send(queue, { ...message, dellay: 1 });
  assert.equal(mock.calls.length, 1);
  assert.match(String(mock.calls[0].arguments[0]), /"dellay"/);
  assert.deepEqual(await bodies(client, queue), ["x", "x"]);
});

test("calls share one listener of a signal, and remove it", async (t) => {
  const [client, queue] = [await open(t), newQueue()];
  const { signal } = new AbortController();
  const sends = [1, 2].map((n) => client.send(queue, n, { signal }));
  assert.equal(getEventListeners(signal, "abort").length, 1);
  await Promise.all(sends);
  assert.equal(getEventListeners(signal, "abort").length, 0);
});

test("an idle client connects again by itself", { timeout: 120_000 }, async (t) => {
  const [proxy, events] = [await startProxy(t), new EventEmitter()];
  const client = await open(t, proxy.url, { onError: () => events.emit("lost") });
  proxy.cut();
  await once(events, "lost");
  assert.equal(client.connected, false);
  while (!client.connected) await sleep(20, 0, { signal: t.signal });
  await client.close();
  assert.equal(client.connected, false);
});

test("a refusal names its full address in a field", async (t) => {
  const [client, queue] = [await open(t), newQueue()];
  await cli("policy", "set", queue, "max-messages=1", "when-full=refuse");
  await client.send(queue, 1);
  assert.equal(await client.send(queue, 2).catch(({ cause }) => cause.fullAddress), queue);
});
