// Knex 3.2 or later, without a service. docs/reference/inbox-outbox.md has shop.js.
import knex from "knex";
import { classify, connect } from "oncemq";
import { inbox, outbox, settings, stopOnSigterm } from "./shop.js";

const orm = knex({ client: "pg", connection: settings, pool: { maxConnectionLifetimeMillis: 15_000 } });

function queryIn(trx) {
  return (statement, values) => trx.raw(statement.replace(/\$\d+/g, "?"), values);
}

const client = await connect("stomp://mq1,mq2,mq3");
stopOnSigterm(client);
await client.consume("fees", (tx, fee) => orm.transaction(async (trx) => {
  if (!await inbox.record(queryIn(trx), fee)) return;
  await trx("bookings").insert(fee.body);
  await outbox.add(queryIn(trx), "booked", fee.body.account);
}).catch((error) => Promise.reject(classify(error))));
await Promise.all([client.close(), orm.destroy()]);
