// A service for promotions_test.go: promotions_service.js BROKER DATABASE.
import { Message, Service } from "oncemq";

const name = "node_service";
const options = { inboxTable: `${name}.inbox`, outboxTable: `${name}.outbox`, silence: 120_000 };
const service = new Service(name, process.argv[2], process.argv[3], options);
service.handle(`orders.${name}`, async (db, order) => {
  const { rows } = await db.query("SELECT book($1) AS receipt", [order]);
  await service.send(db, `receipts.${name}`, new Message(rows[0].receipt));
}, { concurrency: 2, parse: ({ body }) => body });
await service.run();
