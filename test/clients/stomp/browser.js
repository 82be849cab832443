// A browser session of the Spring application at the host:port in the argument. It prints the application's reply, and
// stays connected until its standard input ends.
import { Client } from "@stomp/stompjs";
import { WebSocket } from "ws";

const client = new Client({
  webSocketFactory: () => new WebSocket(`ws://${process.argv[2]}/stomp`),
  reconnectDelay: 0,
  onConnect: () => client.subscribe("/user/queue/replies", (reply) => console.log("reply", reply.body),
    { "auto-delete": "true", ack: "client", receipt: "subscribed" }),
  onUnhandledReceipt: () => client.publish({ destination: "/app/echo", body: "hello" }),
});
client.activate();
process.stdin.on("end", () => client.deactivate()).resume();
