// Turns each order into a receipt, exactly once. Usage: node worker.js wss://mq1:5673 wss://mq2:5673 wss://mq3:5673
import { Client } from "@stomp/stompjs";
import { WebSocket } from "ws";

const urls = process.argv.slice(2);
/** @type {Map<string, string>} */
const inDoubt = new Map(); // the order of each transaction whose outcome is not known yet
let attempts = 0, number = 0, stopping = false;
const client = new Client({
  webSocketFactory: () => new WebSocket(urls[attempts++ % urls.length]),
  connectHeaders: { login: process.env.MQ_USER ?? "", passcode: process.env.MQ_PASSWORD ?? "", "oncemq-token": "true" },
  reconnectDelay: 200, connectionTimeout: 5000, heartbeatIncoming: 2000, discardWebsocketOnCommFailure: true,
  onStompError: (error) => console.error(error.headers.message),
  onWebSocketError: (error) => console.error(error.message),
});
/** @param {string} tx */
const ask = (tx) => client.publish({ destination: "$oncemq.outcome", headers: { "oncemq-tx": tx, receipt: tx } });
const stopIfDone = () => stopping && inDoubt.size === 0 && client.deactivate();

client.onUnhandledReceipt = ({ headers }) => {
  console.log(headers["oncemq-outcome"].replace("-", " "), inDoubt.get(headers["receipt-id"]));
  inDoubt.delete(headers["receipt-id"]);
  stopIfDone();
};
client.onConnect = (connected) => {
  for (const tx of inDoubt.keys()) ask(tx);
  client.subscribe("/queue/orders", (order) => {
    if (stopping) return;
    const tx = client.begin(`${connected.headers["oncemq-token"]}/${++number}`);
    order.ack({ transaction: tx.id });
    const headers = { transaction: tx.id, "amq-msg-type": "text" };
    client.publish({ destination: "/queue/receipts", headers, body: `paid: ${order.body}` });
    inDoubt.set(tx.id, order.body);
    tx.commit();
    ask(tx.id);
  }, { ack: "client-individual", "prefetch-count": "1" });
};
process.on("SIGTERM", () => { stopping = true; stopIfDone(); });
client.activate();
