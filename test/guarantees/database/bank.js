// A service that calls a bank for each payout: bank.js BROKER DATABASE BANK.
import { Service } from "oncemq";

const [broker, database, bank] = process.argv.slice(2);
const service = new Service("payer", broker, database);
service.handle("payouts", async () => {
  await (await fetch(`${bank}/node`)).text();
});
await service.run();
