// Turns each order into one receipt, and prints the true outcomes. Usage: node worker.js stomps://mq1,mq2,mq3
import { connect, RolledBack } from "oncemq";

const client = await connect(process.argv.slice(2), { user: process.env.MQ_USER, password: process.env.MQ_PASSWORD });
process.once("SIGTERM", () => client.stop());
process.once("SIGINT", () => client.stop());

await client.consume("orders", async (tx, order) => {
  tx.send("receipts", `paid: ${order.body}`);
  try {
    await tx.commit({ timeout: Infinity });
    console.log("committed", String(order.body));
  } catch (error) {
    console.log(error instanceof RolledBack ? "rolled back" : "unknown", String(order.body));
  }
});
await client.close();
