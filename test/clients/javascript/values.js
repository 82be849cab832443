// Sends JavaScript's types in requests to Go, Python and JMS, and then answers a request of Go. The argument is a URL.
import assert from "node:assert/strict";
import { connect, TypedNumber, UUID } from "oncemq";

const client = await connect(process.argv[2], { timeout: 240_000, silence: 120_000 });
const uuid = new UUID("00000000-0000-0000-0000-000000000001");
const values = { text: "ü", n: 7, large: 2n ** 60n, x: 1.5, yes: true, time: new Date(1500), uuid, int: 7, real: 2 };
const sent = { ...values, int: new TypedNumber("int", 7), real: new TypedNumber("double", 2) };
for (const service of ["go", "python", "jms"]) {
  for (const body of ["zwölf €", Buffer.from([0, 1, 255]), sent]) {
    const reply = await client.request(service, body, { properties: sent });
    assert.deepEqual([service, reply.body, reply.properties], [service, body === sent ? values : body, values]);
  }
}
await client.transaction(async (tx) => {
  const request = await tx.receive("node") ?? assert.fail();
  tx.accept(request);
  tx.reply(request, { ...request, body: { ...Object(request.body), added: 1 } });
});
await client.close();
