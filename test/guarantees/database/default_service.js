// Runs one transaction of a service with the default tables: default_service.js DATABASE.
import { Service } from "oncemq";

const service = new Service("shop", "stomp://127.0.0.1:1", process.argv[2]);
await service.transaction(() => {});
await service.stop();
