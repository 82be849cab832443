// The client for OncemQ. docs/clients/javascript.md is its manual.
export { Client, connect } from "./client.js";
export type { ConsumeOptions, Outcome, SendOptions } from "./client.js";
export type { Database, DatabasePool, InboxConnection } from "./database.js";
export type { WaitOptions } from "./deadline.js";
export {
  CommitUnknown, NoReply, OncemQError, OutcomeExpired, OutcomeUnknown, Refused, Reject, RetryAfter, RetryLater,
  RolledBack, TransactionEnded, Unavailable,
} from "./errors.js";
export { Inbox } from "./inbox.js";
export { jsonMessage, readJson } from "./json.js";
export { Message } from "./message.js";
export type { DeadLetter, MessageFields, MessageId, Property } from "./message.js";
export { Outbox } from "./outbox.js";
export type { Blockage, OutboxStatus, RelayOptions, SendArguments, SendFields } from "./outbox.js";
export { Service } from "./service.js";
export type { BatchOptions, HandlerOptions, Health, ServiceOptions, TransactionOptions } from "./service.js";
export type { BatchAttempt, DeliveryResult, HandlerAttempt } from "./service-handler.js";
export type { ConnectOptions } from "./settings.js";
export { classify } from "./sql-errors.js";
export type { QueryFunction } from "./sql-query.js";
export type { ReceiveOptions, Transaction } from "./transaction.js";
export { TypedNumber, UUID } from "./values.js";
export type { Handler } from "./worker.js";
