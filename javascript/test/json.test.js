import assert from "node:assert/strict";
import { test } from "node:test";
import { jsonMessage, Message, readJson, Reject } from "oncemq";

test("JSON keeps large integers, from text and from bytes", () => {
  const value = { id: -(2n ** 70n), safe: 2 ** 53 - 1, rate: 0.1234567890123456, note: '\\" 12345678901234567890 "' };
  const sent = jsonMessage(value, { groupId: "alice" });
  assert.deepEqual([sent.contentType, sent.groupId], ["application/json", "alice"]);
  assert.match(sent.body, /"id":-1180591620717411303424,/);
  for (const body of [sent.body, `\uFEFF${sent.body}`, Buffer.from(`\uFEFF${sent.body}`)]) {
    assert.deepEqual(readJson({ ...sent, body }), value);
  }
});

test("a fraction that a number would round keeps its digits, also when it is sent on", () => {
  for (const token of ["1.123456789012345678", "-12345678.123456789012", "9007199254740993.0", "1e400", "1E-400"]) {
    const body = `{"amount":${token},"rate":0.5}`;
    const value = /** @type {{ amount: number, rate: number }} */ (readJson(new Message(body)));
    assert.deepEqual([String(value.amount), value.amount + 1, value.rate], [token, Number(token) + 1, 0.5]);
    assert.equal(jsonMessage(value).body, body);
  }
  for (const token of ["0.30000000000000004", "0.10000000000000001", "12.500000000000000000", "1.5e300", "0e100"]) {
    assert.equal(readJson(new Message(token)), Number(token));
  }
});

test("a bad body is rejected with the reason", () => {
  /** @type {[unknown, RegExp][]} */
  const bad = [["pears", /Unexpected token/], [Buffer.of(34, 255, 34), /utf-8/], [{}, /neither text nor bytes/]];
  for (const [body, reason] of bad) {
    assert.throws(() => readJson(new Message(body)), (error) => error instanceof Reject && reason.test(error.message));
  }
  assert.equal(readJson(jsonMessage("7"), Number), 7);
  const check = () => assert.fail("it has no customer");
  assert.throws(() => readJson(jsonMessage({}), check), { name: "Reject", message: /it has no customer/ });
});

test("a value that JSON cannot hold is refused", () => {
  assert.throws(() => jsonMessage(undefined), TypeError);
  assert.throws(() => jsonMessage({ total: NaN }), /the number NaN/);
});
