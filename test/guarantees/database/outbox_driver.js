// An outbox for the tests in relays_test.go and node_test.go: outbox_driver.js BROKER LIBRARY DATABASE TABLE.
// It answers each line of its input with one line.
import { createInterface } from "node:readline";
import { Inbox, Outbox } from "oncemq";
import { connectTo, openLibrary } from "./libraries.js";

const [urls, name, dsn, table] = process.argv.slice(2);
const { pool, transact, handler } = await openLibrary(name, dsn, process.env.ONCEMQ_TEST_NO_PRIMARY);
const outbox = new Outbox({ table });
const inbox = new Inbox("ledger");

/**
 * Returns a handler that books each message in the table ledger, and sends it on unless next is "-".
 * @type {(queue: string, next: string) => import("oncemq").Handler}
 */
function booking(queue, next) {
  return handler(inbox, async (query, message) => {
    const values = [queue, message.groupId ?? "", Number(message.subject)];
    await query("INSERT INTO ledger (queue, writer, n) VALUES ($1, $2, $3)", values);
    if (next !== "-") await outbox.add(query, next, message);
  });
}

/** @type {Record<string, (...words: string[]) => Promise<unknown>>} */
const COMMANDS = {
  create: () => Promise.all([outbox.createTable(pool), inbox.createTable(pool)]),
  add: (address, group, first, count) => transact(async (query) => {
    for (let n = Number(first); n < Number(first) + Number(count); n++) {
      const groupId = group === "-" ? undefined : group.replace("*", String(n));
      await outbox.add(query, address, null, { subject: String(n), groupId });
    }
  }),
  async relay() {
    void outbox.relay(await connectTo(urls), pool);
  },
  async work(queue, next) {
    void (await connectTo(urls)).consume(queue, booking(queue, next), { concurrency: 2 });
  },
  async status() {
    const status = await outbox.status(pool);
    return { ...status, oldestAge: status.oldestAge * 1e6 };
  },
};

for await (const line of createInterface(process.stdin)) {
  const [command, ...words] = line.split(" ");
  console.log(JSON.stringify(await COMMANDS[command](...words) ?? "done"));
}
