// Sends each line of its input, and then prints "echo" and the line.
// The arguments are the nodes, and either a user and a password or a URL that serves access tokens.
import { createInterface } from "node:readline";
import { connect } from "oncemq";

const [nodes, user, password] = process.argv.slice(2);
const token = async () => (await fetch(user)).text();
const login = password ? { user, password } : { token };
const client = await connect(nodes, { timeout: 120_000, silence: 120_000, ...login });
for await (const line of createInterface({ input: process.stdin })) {
  await client.send("node", line);
  console.log("echo", line);
}
await client.close();
