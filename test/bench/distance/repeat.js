// Handles one message for each line of input, and prints "ready" in between: repeat.js URL QUEUE
import { createInterface } from "node:readline";
import { connect } from "oncemq";

const [url = "", queue = ""] = process.argv.slice(2);
const lines = createInterface({ input: process.stdin })[Symbol.asyncIterator]();
const client = await connect(url);
await client.consume(queue, async (tx) => {
  console.log("ready");
  await lines.next();
  tx.send("out", "x");
});
