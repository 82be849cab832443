// Answers requests. The arguments are the broker's URL, the queue and the number of workers.
import { connect } from "oncemq";

const client = await connect(process.argv[2], { timeout: 120_000, silence: 120_000 });
const concurrency = Number(process.argv[4]);
await client.consume(process.argv[3], (tx, request) => tx.reply(request, "answer"), { concurrency });
