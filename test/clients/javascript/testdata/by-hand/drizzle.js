// Drizzle 0.45, without a service. docs/reference/inbox-outbox.md has shop.js.
import { sql } from "drizzle-orm";
import { drizzle } from "drizzle-orm/node-postgres";
import { integer, pgTable, text } from "drizzle-orm/pg-core";
import { classify, connect } from "oncemq";
import { inbox, outbox, pool, stopOnSigterm } from "./shop.js";

const bookings = pgTable("bookings", { account: text(), cents: integer() });

async function transaction(work) { // given the pool, Drizzle would keep a connection that has failed
  const db = await pool.connect();
  try {
    await drizzle(db).transaction(work);
    db.release();
  } catch (error) {
    db.release(true);
    throw error;
  }
}

function queryIn(trx) {
  return (statement, values) => {
    const parts = statement.split(/\$\d+/);
    return trx.execute(sql(Object.assign(parts, { raw: parts }), ...values));
  };
}

const client = await connect("stomp://mq1,mq2,mq3");
stopOnSigterm(client);
await client.consume("refunds", (tx, refund) => transaction(async (trx) => {
  if (!await inbox.record(queryIn(trx), refund)) return;
  await trx.insert(bookings).values(refund.body);
  await outbox.add(queryIn(trx), "booked", refund.body.account);
}).catch((error) => Promise.reject(classify(error))));
await client.close();
