// The examples that the clients of all languages share.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { test } from "node:test";
import { Inbox, Outbox, Service } from "oncemq";

const internal = createRequire(createRequire(import.meta.url).resolve("oncemq"));

/** @param {string} file */
function examples(file) {
  const all = JSON.parse(readFileSync(`${process.env.EXAMPLES}/${file}`, "utf8"));
  assert.ok(Object.keys(all).length > 0);
  return all;
}

test("a message that is sent on has the identity of the examples", () => {
  const { decide } = internal("./decide.js");
  for (const { name, place, want, ...sending } of examples("identity.json")) {
    if (sending.outbox) continue; // the outbox of this package passes no received ID on
    const notes = place.notes?.split(" ") ?? [];
    const got = decide({ ...sending, place: { ...place, sentTo: place.address ?? "", notes } });
    assert.deepEqual(got, { id: want.id, notes: want.notes ? want.notes.split(" ") : notes }, name);
  }
});

test("a body has the hash of the examples", () => {
  const [{ bodyHash }, { decode }] = [internal("./body-hash.js"), internal("./sections.js")];
  const { ORIGIN } = internal("./message.js");
  for (const { name, messages, hash } of examples("body-hashes.json")) {
    for (const sections of messages) {
      const message = decode({ "oncemq-position": "1" }, Buffer.from(sections, "hex"), "orders");
      assert.equal(bodyHash(message[ORIGIN].sections), hash, name);
    }
  }
});

test("an error of PostgreSQL counts as in the examples, also if it is wrapped", () => {
  const { isTransient } = internal("./sql-errors.js");
  for (const { name, database, state, counts } of examples("sql-errors.json")) {
    if (database !== "postgresql") continue;
    const cause = { code: state, severity: "ERROR" };
    const driverAdapterError = new Error("failed", { cause: { kind: "postgres", originalCode: state } });
    const ofPrisma = [{ code: "P2010", meta: { driverAdapterError } }, { code: "P2010", meta: { code: state } }];
    for (const error of [cause, new Error("failed", { cause }), { original: cause }, ...ofPrisma]) {
      assert.equal(isTransient(error), !counts, name);
    }
  }
});

test("the statements that create the tables are those of the examples", () => {
  const words = (/** @type {string} */ statement) => statement.split(/\s+/);
  for (const { of, database, table, statements } of examples("sql-ddl.json")) {
    if (database !== "postgresql" || of === "commits") continue; // this package has no last resource
    const options = table ? { table } : {};
    const service = new Service("shop", "broker.invalid", "postgres://database.invalid");
    const tables = Object({ inbox: new Inbox("c", options), outbox: new Outbox(options), service });
    assert.deepEqual(tables[of].ddl().map(words), statements.map(words));
  }
});

test("a service has the limits of the examples", () => {
  const [{ limitsToSet }, claim] = [internal("./service-pg.js"), internal("./outbox-claim.js")];
  const { transactions, times_ms, place } = examples("sql-limits.json");
  for (const { name, limit_ms, server, sets } of transactions) {
    assert.deepEqual(Object.fromEntries(limitsToSet(server, limit_ms)), sets, name);
  }
  assert.deepEqual(times_ms, {
    transaction: internal("./service.js").TIMEOUT_MS,
    stop_grace: internal("./service.js").STOP_GRACE_MS,
    relay_silence: internal("./sql-pool.js").SILENCE_MS,
    claim_check: claim.CHECK_EVERY_MS,
    claim_broker_wait: claim.BROKER_WAIT_MS,
    claim_owner_wait: claim.OWNER_WAIT_MS,
  });
  assert.equal(claim.HERE, place.postgresql);
});
