// Runs a program's other transactions with the settings of the manual's shop.js, which is beside it. Each transfer
// stalls after its debit until it fails. The next transaction on the same pool must not commit that debit.
import assert from "node:assert/strict";
import { drizzle } from "drizzle-orm/node-postgres";
import knex from "knex";
import pg from "pg";

/** @typedef {(statements: string[]) => Promise<unknown>} Transact */

// The linters run without these modules, so their names are no literals.
const [shop, { PrismaPg }, { PrismaClient }, { DataSource }] = await Promise.all(
  ["./shop.js", "@prisma/adapter-pg", "@prisma/client", "typeorm"].map((name) => import(name)));
const settings = { ...shop.settings, max: 1 };
const newPool = () => new pg.Pool(settings).on("error", () => {}).on("connect", (db) => db.on("error", () => {}));

/** @type {(statements: string[], run: (text: string) => PromiseLike<unknown>) => Promise<void>} */
async function inTurn(statements, run) {
  for (const statement of statements) await run(statement);
}

const pool = newPool();
const withDrizzle = drizzle(newPool());
const withKnex = knex({ client: "pg", connection: settings, pool: { min: 0, max: 1 } });
const transactionOptions = { maxWait: 600_000, timeout: 600_000 };
const prisma = new PrismaClient({ adapter: new PrismaPg(settings), transactionOptions });
const typeorm = await new DataSource({ type: "postgres", extra: settings }).initialize();
/** @type {Record<string, Transact>} */
const libraries = {
  async pg(statements) {
    const db = await pool.connect();
    await inTurn(["BEGIN", ...statements, "COMMIT"], (text) => db.query(text))
      .catch((error) => db.query("ROLLBACK").finally(() => Promise.reject(error)))
      .finally(() => db.release());
  },
  Drizzle: (all) => withDrizzle.transaction((trx) => inTurn(all, (text) => trx.execute(text))),
  Knex: (all) => withKnex.transaction((trx) => inTurn(all, (text) => trx.raw(text))),
  Prisma: (all) => prisma.$transaction((/** @type {any} */ trx) => inTurn(all, (text) => trx.$executeRawUnsafe(text))),
  TypeORM: (all) => typeorm.transaction((/** @type {any} */ trx) => inTurn(all, (text) => trx.query(text))),
};

const migration = new pg.Client(process.env.DATABASE_URL);
await migration.connect();
await migration.query("CREATE TABLE debits (library TEXT); CREATE TABLE credits ()");
await migration.query("BEGIN; LOCK TABLE credits");
await Promise.all(Object.entries(libraries).map(([name, transact]) =>
  assert.rejects(transact([`INSERT INTO debits VALUES ('${name}')`, "INSERT INTO credits DEFAULT VALUES"]))));
await migration.query("COMMIT");
for (const transact of Object.values(libraries)) await transact(["INSERT INTO credits DEFAULT VALUES"]);
assert.deepEqual((await migration.query("TABLE debits")).rows, []);
process.exit();
