// Prisma 7, and a model `Booking`, without a service. docs/reference/inbox-outbox.md has shop.js.
import { PrismaPg } from "@prisma/adapter-pg";
import { PrismaClient } from "@prisma/client"; // or from your generator's output
import { classify, connect } from "oncemq";
import { inbox, outbox, settings, stopOnSigterm } from "./shop.js";

const prisma = new PrismaClient({
  adapter: new PrismaPg({ ...settings, maxLifetimeSeconds: 15 }),
  transactionOptions: { maxWait: 10_000, timeout: 30_000 }, // work that takes longer is retried for ever
});

function queryIn(trx) {
  return (statement, values) => trx.$queryRawUnsafe(statement, ...values);
}

const client = await connect("stomp://mq1,mq2,mq3");
stopOnSigterm(client);
await client.consume("tips", (tx, tip) => prisma.$transaction(async (trx) => {
  if (!await inbox.record(queryIn(trx), tip)) return;
  await trx.booking.create({ data: tip.body });
  await outbox.add(queryIn(trx), "booked", tip.body.account);
}).catch((error) => Promise.reject(classify(error))));
await Promise.all([client.close(), prisma.$disconnect()]);
