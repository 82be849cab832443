// Turns each order into a receipt, exactly once. Usage: node worker.js wss://mq1:8443 wss://mq2:8443 wss://mq3:8443
import { Consumer } from "./consumer.js";

const consumer = new Consumer({
  urls: process.argv.slice(2),
  login: process.env.MQ_USER,
  passcode: process.env.MQ_PASSWORD,
  destination: "/queue/orders",
  handler: async (tx, order) => {
    tx.send("/queue/receipts", `paid: ${order.body}`);
  },
  onOutcome: (outcome, order) => console.log(outcome, order.body),
  onError: (error) => console.error(error.message),
});
process.once("SIGTERM", () => consumer.stop());
process.once("SIGINT", () => consumer.stop());
await consumer.run();
