import { NodeTracerProvider } from "@opentelemetry/sdk-trace-node";
import { start } from "./app.js";

new NodeTracerProvider().register(); // give it an exporter to see the traces
const { stop } = await start({
  broker: process.env.BROKER_URL,
  databaseUrl: process.env.DATABASE_URL,
  port: process.env.HTTP_PORT,
});
process.once("SIGTERM", stop);
