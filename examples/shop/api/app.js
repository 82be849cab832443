// The order API. It stores each order, and asks for its payment.
import { once } from "node:events";
import { context, propagation } from "@opentelemetry/api";
import { PrismaPg } from "@prisma/adapter-pg";
import { PrismaClient } from "@prisma/client";
import express from "express";
import { Service } from "oncemq";

const pool = { query_timeout: 25_000, pipeline: true, maxLifetimeSeconds: 15 };

/** Starts the API, and returns its URL and a function that stops it. */
export async function start({ broker, databaseUrl, port }) {
  const adapter = new PrismaPg({ connectionString: databaseUrl, ...pool });
  const prisma = new PrismaClient({ adapter });
  await migrate(prisma);
  const options = { databaseUrl, tracing: true };
  const service = new Service("api", broker, prisma, options);

  const app = express().use(express.json()).use(continueTrace);
  app.put("/orders/:id", async (request, response) => {
    const { customer, cents, note = "" } = request.body;
    const order = { id: request.params.id, customer, cents, note };
    await service.transaction(async (tx) => {
      const insert = { data: order, skipDuplicates: true };
      const { count } = await tx.order.createMany(insert);
      if (count === 0) return; // the caller has repeated its request
      await service.send(tx, "payments", order, { groupId: customer });
    });
    response.status(202).json({ id: order.id });
  });

  await service.start();
  const server = app.listen(port, "127.0.0.1");
  await once(server, "listening");
  return {
    url: `http://127.0.0.1:${server.address().port}`,
    async stop() {
      await once(server.close(), "close");
      await service.stop();
      await prisma.$disconnect();
    },
  };
}

/** Stands in for OpenTelemetry's instrumentation of HTTP. */
function continueTrace(request, response, next) {
  context.with(propagation.extract(context.active(), request.headers), next);
}

/** Stands in for a migration tool. */
function migrate(prisma) {
  return prisma.$executeRaw`CREATE TABLE IF NOT EXISTS orders (
    seq serial, id text PRIMARY KEY, customer text, cents int, note text)`;
}
