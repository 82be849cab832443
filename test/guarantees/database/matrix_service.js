// The probe for Node.js. matrix_test.go describes its argument, its commands and its steps.
import { once } from "node:events";
import { createInterface } from "node:readline";
import { Reject, RetryAfter, Service } from "oncemq";
import pg from "pg";

/** @import { HandlerAttempt } from "oncemq" */

/**
 * @typedef {object} Way
 * @property {any} database What the service gets.
 * @property {string} [databaseUrl]
 * @property {(tx: any, text: string) => PromiseLike<unknown>} run
 * @property {(work: (tx: any) => Promise<void>) => Promise<unknown>} [own] Runs the program's own transaction.
 */

const config = JSON.parse(process.argv[2]);
const settings = { connectionString: config.database, max: config.poolSize || 10 };

/** @type {Record<string, () => Promise<Way>>} */
const WAYS = {
  url: async () => ({ database: config.database, run: (tx, text) => tx.query(text) }),
  async pg() {
    const pool = new pg.Pool(settings);
    /** @type {Way["own"]} */
    const own = async (work) => {
      const db = await pool.connect();
      try {
        await db.query("BEGIN");
        await work(db);
        await db.query("COMMIT");
      } finally {
        db.release(true);
      }
    };
    return { database: pool, run: (tx, text) => tx.query(text), own };
  },
  async drizzle() {
    const { drizzle } = await import("drizzle-orm/node-postgres");
    const orm = drizzle(new pg.Pool(settings));
    return { database: orm, run: (tx, text) => tx.execute(text), own: (work) => orm.transaction(work) };
  },
  async knex() {
    const { default: knex } = await import("knex");
    const log = { warn: console.error, error: console.error }; // stdout is for the test
    const orm = knex({ client: "pg", connection: config.database, pool: { min: 0, max: settings.max }, log });
    return { database: orm, run: (tx, text) => tx.raw(text), own: (work) => orm.transaction(work) };
  },
  async prisma() {
    // The linters run without these packages, so their names are no literals.
    const [{ PrismaPg }, { PrismaClient }] = await Promise.all(
      ["@prisma/adapter-pg", "@prisma/client"].map((name) => import(name)));
    const ofGuide = { query_timeout: (config.timeout || 30) * 1000 + 5000, pipeline: true, maxLifetimeSeconds: 15 };
    const prisma = new PrismaClient({ adapter: new PrismaPg({ ...settings, ...ofGuide }) });
    return {
      database: prisma,
      databaseUrl: config.database,
      run: (tx, text) => tx.$executeRawUnsafe(text),
      own: (work) => prisma.$transaction(work, { maxWait: 600_000, timeout: 600_000 }),
    };
  },
};

const { database, databaseUrl, run, own } = await WAYS[config.way]();
const millis = (/** @type {number} */ seconds) => seconds * 1000 || undefined;
const print = (/** @type {object} */ line) => console.log(JSON.stringify(line));
const service = new Service("matrix", config.broker.replace("amqp://", "stomp://"), database, {
  databaseUrl,
  timeout: millis(config.timeout),
  stopGrace: millis(config.grace),
  cleanAfter: millis(config.cleanAfter),
  relay: !config.noRelay,
  createTables: !config.noCreateTables,
  silence: 120_000,
  onError: (error) => console.error(String(error)),
});

let release = () => {};
const released = new Promise((resolve) => {
  release = () => resolve(undefined);
});

/** @typedef {{ signal?: AbortSignal, cause?: { cause: number } }} Call */

/** @type {Record<string, (tx: any, words: string[], call: Call) => unknown>} */
const STEPS = {
  sql: (tx, words) => run(tx, words.join(" ")),
  async repeat(tx, words) {
    for (;;) await run(tx, words.join(" "));
  },
  send: (tx, [address, groupId], { cause }) => service.send(tx, address, {}, { groupId, ...cause }),
  "send-batch": (tx, [address, groupId]) => service.send(tx, address, {}, { groupId, cause: "batch" }),
  "send-bare": (tx, [address, groupId]) => service.send(tx, address, {}, { groupId }),
  async fan(tx, [address, count], { cause }) {
    for (let n = 0; n < Number(count); n++) await service.send(tx, address, {}, { groupId: `g${n}`, ...cause });
  },
  say: (_, [event]) => print({ event }),
  hang: () => released,
  async signal(_tx, _words, { signal }) {
    if (signal && !signal.aborted) await once(signal, "abort");
    print({ event: "signalled" });
    throw signal?.reason;
  },
  fail: () => Promise.reject(new Error("the step fail")),
  reject: () => Promise.reject(new Reject("the step reject")),
  later: () => Promise.reject(new RetryAfter(3_600_000)),
};

/** @type {(tx: any, steps: string[], call?: Call) => Promise<void>} */
async function play(tx, steps, call = {}) {
  for (const step of steps) {
    const [verb, ...words] = step.split(" ");
    await STEPS[verb](tx, words, call);
  }
}

/** @type {(tx: any, value: any, attempt: HandlerAttempt, cause?: Call["cause"]) => Promise<void>} */
async function handle(tx, { steps, later }, { message, number, signal }, cause) {
  print({ event: "began", attempt: number, message: message.id });
  const isFirst = !message.redelivered; // an outage counts no failure, so the number can stay at 1
  await play(tx, isFirst ? steps : later ?? steps, { signal, cause }).finally(() => print({ event: "ended" }));
}

const options = { concurrency: config.concurrency || undefined, isolation: config.isolation || undefined };
if (config.batch) {
  service.handleBatch(config.queue, async (tx, values, { attempts }) => {
    print({ event: "batch", size: values.length });
    for (const [cause, value] of values.entries()) await handle(tx, value, attempts[cause], { cause });
  }, { ...options, size: config.batch, maxBytes: config.batchBytes || undefined, wait: millis(config.batchWait) });
} else {
  service.handle(config.queue, (tx, value, _, attempt) => handle(tx, value, attempt), options);
}

/** @type {Record<string, (command: { steps: string[], isolation?: string }) => unknown>} */
const COMMANDS = {
  start: () => service.start(),
  stop: () => service.stop(),
  health: () => service.health(),
  transaction: ({ steps, isolation }) => service.transaction((tx) => play(tx, steps), { isolation }),
  own: ({ steps }) => own?.((tx) => play(tx, steps)),
  async deliver({ steps }) {
    const { outcome, sent } = await service.deliver(config.queue, { steps });
    return { outcome, sent: sent.map(({ address }) => address) };
  },
  release,
};

for await (const line of createInterface(process.stdin)) {
  const { id, do: what, ...command } = JSON.parse(line);
  Promise.resolve(command).then(COMMANDS[what])
    .then((result) => print({ id, result }), (error) => print({ id, error: String(error) }));
}
process.exit();
