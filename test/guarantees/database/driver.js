// The driver for Node.js. test/guarantees/database/databases.md has its protocol, of which it knows "book" and "run".
import { createInterface } from "node:readline";
import { Inbox } from "oncemq";
import { connectTo, openLibrary } from "./libraries.js";
import { runService } from "./services.js";

/** @type {(command: Record<string, any>, signal: AbortSignal) => Promise<void>} */
async function serve(command, signal) {
  const { handler, end } = await openLibrary(command.Library.replace("node/", ""), command.DSN, command.NoPrimary);
  const client = await connectTo(command.Nodes);
  const work = handler(new Inbox(command.Inbox), async (query, message) => {
    const { Account, N, Attempts } = JSON.parse(String(message.body));
    for (const step of Attempts[0]) {
      if (step === "book") await query("INSERT INTO bookings (account, n) VALUES ($1, $2)", [Account, N]);
      else await query(step.replace(/^run /, ""), []);
    }
  });
  try {
    const from = command.Subscription ? `topic://${command.From}::${command.Subscription}` : command.From;
    await client.consume(from, work, { concurrency: command.Concurrency, signal });
  } finally {
    await Promise.all([client.close(), end()]);
  }
}

/** @type {Map<string, AbortController>} */
const workers = new Map();
for await (const line of createInterface(process.stdin)) {
  const command = JSON.parse(line);
  if (!command.From) {
    workers.get(command.Worker)?.abort();
    continue;
  }
  const stop = new AbortController();
  workers.set(command.Worker, stop);
  const run = command.Library.includes("/service") ? runService : serve;
  void run(command, stop.signal).then(() => "", String)
    .then((error) => console.log(JSON.stringify({ Worker: command.Worker, Error: error })));
}
