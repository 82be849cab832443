// Keeps a connection with stompjs's reconnecting, and prints "echo N" when it opens for the Nth time.
// The arguments are the nodes' addresses for WebSocket, a user and a password.
import { Client } from "@stomp/stompjs";
import { WebSocket } from "ws";

const [nodes, login, passcode] = process.argv.slice(2);
const addresses = nodes.split(",");
let tried = 0;
let opened = 0;
new Client({
  webSocketFactory: () => new WebSocket(`ws://${addresses[tried++ % addresses.length]}/stomp`, ["v12.stomp"]),
  connectHeaders: { login, passcode },
  reconnectDelay: 500,
  onConnect: () => console.log(`echo ${++opened}`),
}).activate();
