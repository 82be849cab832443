// Sends a message of the queue "in" on, as it is and as a changed copy. The argument is a URL.
import { connect } from "oncemq";

const client = await connect(process.argv[2], { timeout: 120_000, silence: 120_000 });
await client.consume("in", (tx, message) => {
  tx.send("same", message);
  tx.send("changed", { ...message, body: "unpacked", groupId: "other", replyTo: "other", ttl: 3_600_000 });
  client.stop();
});
await client.close();
