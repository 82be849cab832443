// Plays the workloads for one system in Node.js. It follows ../go.
import { createRequire } from "node:module";
import { setTimeout as sleep } from "node:timers/promises";
import pg from "pg";

const cfg = JSON.parse(process.argv[2]);
const isOurs = cfg.system.startsWith("oncemq"), isTuned = cfg.system.endsWith("-tuned");
const BATCH = 100, isBatched = /-(batch|by-hand)$/.test(cfg.system);
const open = (connectionString, max) => {
  const pool = new pg.Pool({ connectionString, max, idleTimeoutMillis: 0 });
  return pool.on("error", console.error).on("connect", (db) => db.on("error", console.error));
};
const pool = open(cfg.db, 40), direct = open(cfg.direct, 6);
let ids = 0, count = 0, arrived = () => {};

async function inTransaction(pool, work) {
  const db = await pool.connect();
  try {
    await db.query("BEGIN");
    await work(db);
    await db.query("COMMIT");
  } finally {
    db.release();
  }
}

async function handle(s, db, job) {
  await db.query("INSERT INTO bills VALUES ($1, $2)", [job.id, 100]);
  count++;
  if (job.next?.length) await s.send(db, job.next[0], { id: ++ids, next: job.next.slice(1) });
  else arrived(performance.now());
}

async function handleBatch(db, jobs) {
  await db.query("INSERT INTO bills SELECT unnest($1::bigint[]), 100", [jobs.map(({ id }) => id)]);
  count += jobs.length;
}

async function startService(pool, concurrency, queues, { relay = true } = {}) {
  const { Service } = createRequire(import.meta.url)(cfg.library);
  const service = new Service("bench", cfg.broker.replaceAll("amqp:", "stomp:"), pool, { relay, onError() {} });
  const fields = (groupId) => groupId && { groupId };
  const s = {
    transact: (work) => service.transaction(work),
    send: (db, queue, job, group) => service.send(db, queue, job, fields(group)),
    sendMany: service.sendAll && ((db, queue, jobs) =>
      service.sendAll(db, jobs.map(([job, group]) => [queue, job, fields(group)]))),
    stop: () => service.stop(),
  };
  for (const queue of queues) {
    if (isBatched) service.handleBatch(queue, handleBatch, { concurrency, size: BATCH });
    else service.handle(queue, (db, job) => handle(s, db, job), { concurrency });
  }
  await service.start();
  return s;
}

async function startPgBoss(pool, localConcurrency, queues, { to } = {}) {
  const { PgBoss } = await import("pg-boss");
  const isSingle = cfg.system === "pg-boss-single", isFast = isTuned || isSingle || isBatched;
  const boss = new PgBoss({ connectionString: pool.options.connectionString, max: 40, useListenNotify: isFast });
  await boss.on("error", console.error).start();
  const within = (db) => ({ db: { executeSql: (text, values) => db.query(text, values) } });
  const grouped = (id) => id && { group: { id } };
  const s = {
    transact: (work) => inTransaction(pool, work),
    send: (db, queue, job, group) => boss.send(queue, job, { ...within(db), ...grouped(group) }),
    sendMany: (db, queue, jobs) =>
      boss.insert(queue, jobs.map(([data, group]) => ({ data, ...grouped(group) })), within(db)),
    stop: () => boss.stop({ timeout: 3000 }),
  };
  // A batch shares one transaction, so one bad job fails the others.
  const together = async (jobs, tx) => {
    const db = { query: (text, values) => tx.executeSql(text, values) };
    if (isBatched) await handleBatch(db, jobs.map(({ data }) => data));
    else for (const job of jobs) await handle(s, db, job.data);
  };
  // A batch of 1 cannot fetch without a pause, so this fetches ten, and completes each in its own transaction.
  const singly = async (jobs) => {
    for (const job of jobs) {
      await s.transact(async (db) => {
        await handle(s, db, job.data);
        await boss.complete(job.name, job.id, undefined, within(db));
      });
    }
  };
  const batchSize = isBatched ? BATCH : 10;
  const tuning = isFast &&
    { batchSize, burstWhenBatchFull: true, pollingIntervalSeconds: 0.5, notifyPollingIntervalSeconds: 0.5 };
  for (const queue of to ? [to] : queues) await boss.createQueue(queue, { notify: isFast });
  for (const queue of queues) {
    await boss.work(queue, { localConcurrency, transactional: !isSingle, ...tuning }, isSingle ? singly : together);
  }
  return s;
}

/** Returns a task whose many workers pass their jobs to a few transactions. A crash repeats their work. */
function gathering(pool, concurrency) {
  const waiting = [];
  let free = concurrency;
  async function flush() {
    if (free === 0) return;
    for (free--; waiting.length > 0;) {
      const batch = waiting.splice(0, BATCH);
      await handleBatch(pool, batch.map(({ job }) => job));
      for (const { done } of batch) done();
    }
    free++;
  }
  return (job) => new Promise((done) => waiting.push({ job, done }) % BATCH === 1 && setImmediate(flush));
}

async function startGraphile(pool, concurrency, queues) {
  const { run, Logger } = await import("graphile-worker");
  const specs = "json_populate_recordset(NULL::graphile_worker.job_spec, $1)";
  const s = {
    transact: (work) => inTransaction(pool, work),
    send: (db, queue, job, group) => db.query("SELECT graphile_worker.add_job($1, $2::json, $3)", [queue, job, group]),
    sendMany: (db, identifier, jobs) => db.query(
      `SELECT count(*) FROM graphile_worker.add_jobs(ARRAY(SELECT ${specs}))`,
      [JSON.stringify(jobs.map(([payload, queue_name]) => ({ identifier, payload, queue_name })))]),
    stop: () => runner.stop(),
  };
  const singly = (job) => s.transact((db) => handle(s, db, job)); // it cannot complete a job in that transaction
  const task = isBatched ? gathering(pool, concurrency) : singly;
  const concurrentJobs = isBatched && queues.length > 0 ? 2 * concurrency * BATCH : concurrency;
  const tuning = (isTuned || isBatched) &&
    { localQueue: { size: isBatched ? 2000 : 500 }, completeJobBatchDelay: 0, failJobBatchDelay: 0 };
  const runner = await run({
    pgPool: pool, noHandleSignals: true, logger: new Logger(() => () => {}),
    taskList: Object.fromEntries([...queues, "other"].map((queue) => [queue, task])),
    preset: { worker: { concurrentJobs, ...tuning } },
  });
  return s;
}

const [start, table] = {
  oncemq: [startService, "oncemq.outbox"],
  pg: [startPgBoss, "pgboss.job"],
  graphile: [startGraphile, "graphile_worker._private_jobs"],
}[cfg.system.split("-")[0]];

async function order(s, queue, next, group) {
  let before;
  await s.transact(async (db) => {
    const id = ++ids;
    await db.query("INSERT INTO orders VALUES ($1, $2)", [id, 100]);
    await s.send(db, queue, { id, next }, group);
    before = performance.now();
  });
  return before;
}

const sendAll = (s, queue, n, grouped, inBulk) => s.transact(async (db) => {
  await db.query("INSERT INTO orders VALUES ($1, $2)", [++ids, 100]);
  const jobs = Array.from({ length: n }, (_, i) => [{ id: ++ids }, grouped ? `g${i}` : undefined]);
  if (inBulk && s.sendMany) return void await s.sendMany(db, queue, jobs);
  for (const [job, group] of jobs) await s.send(db, queue, job, group);
});

async function settle() {
  while (isOurs && (await direct.query("SELECT FROM oncemq.outbox LIMIT 1")).rowCount) await sleep(5);
}

const report = (name, n, ...values) => console.log(JSON.stringify({ name, n, values }));

async function rate(name, end, least = 1) {
  while (count === 0) await sleep(1);
  for (const began = performance.now(); performance.now() - began < 500 && count < end / 4;) await sleep(2);
  console.log("begin");
  const began = performance.now(), first = count;
  const isDue = () => performance.now() - began >= cfg.seconds * 1000 && count - first >= least;
  while (!isDue() && count < end) await sleep(2);
  report(name, count - first, (count - first) / (performance.now() - began) * 1000);
}

async function enqueue(name, clients) {
  const to = cfg.prefix + name, s = await start(pool, 4, [], { to });
  let isOver = false;
  count = 0;
  const all = Array.from({ length: clients }, async () => {
    for (; !isOver; count++) await order(s, to);
  });
  await rate(name, Infinity);
  isOver = true;
  await Promise.all(all);
  await s.stop();
}

async function drain(name, concurrency) {
  const to = cfg.prefix + name, filler = await start(direct, 1, [], { to });
  await sendAll(filler, to, cfg.backlog, false, true);
  await settle();
  await filler.stop();
  if (!isOurs) await direct.query(`ANALYZE ${table}`);
  count = 0;
  const s = await start(pool, concurrency, [to]);
  await rate(name, cfg.backlog - 2 * concurrency, concurrency);
  await s.stop();
}

async function latency(name, steps) {
  const queues = Array.from({ length: steps }, (_, i) => cfg.prefix + name + i);
  const s = await start(pool, 4, queues);
  const once = async () => {
    await sleep(cfg.gap * (1 + Math.random()) * 1000);
    const arrival = new Promise((resolve) => arrived = resolve);
    const before = await order(s, queues[0], queues.slice(1));
    return await arrival - before;
  };
  await once();
  console.log("begin");
  const samples = [];
  for (const began = performance.now(); performance.now() - began < 1500 * cfg.seconds || samples.length < 4;) {
    samples.push(await once());
  }
  report(name, samples.length, ...samples);
  await s.stop();
}

async function fanOut(name, grouped) {
  const to = cfg.prefix + name, s = await start(pool, 4, [], { to });
  await sendAll(s, to, 3, grouped, isOurs || isTuned);
  await settle();
  console.log("begin");
  const began = performance.now();
  await sendAll(s, to, cfg.fanout, grouped, isOurs || isTuned);
  report(name, 1, performance.now() - began);
  await settle();
  report(`${name}-ready`, 1, performance.now() - began);
  await s.stop();
}

async function idle(name) {
  const s = await start(pool, 4, [cfg.prefix + name]);
  await sleep(2000);
  console.log("begin");
  await sleep(6000);
  report(name, 6);
  await s.stop();
}

async function alone(name, group) {
  const to = cfg.prefix + name, s = await start(pool, 4, [], { to, relay: false });
  await order(s, to, undefined, group);
  console.log("begin");
  for (let i = 0; i < 100; i++) await order(s, to, undefined, group);
  report(name, 100);
  await s.stop();
}

const workloads = {
  enqueue1: [enqueue, 1],
  enqueue16: [enqueue, 16],
  drain4: [drain, 4],
  drain32: [drain, 32],
  latency: [latency, 1],
  chain: [latency, 3],
  fanout: [fanOut, false],
  "fanout-grouped": [fanOut, true],
  idle: [idle],
  send: [alone],
  "send-grouped": [alone, "g"],
};
for (const name of cfg.workloads) {
  await workloads[name][0](name, workloads[name][1]);
  await direct.query(`TRUNCATE ${table} CASCADE`);
}
process.exit(0);
