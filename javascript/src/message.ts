// Messages.
import { checkOptions } from "./errors.js";
import type { Origin } from "./origin.js";
import type { TypedNumber, UUID } from "./values.js";

export type Property = string | number | bigint | boolean | Uint8Array | Date | UUID | TypedNumber | null | undefined;
/** A number must be whole, and not negative. */
export type MessageId = string | number | bigint | Uint8Array | UUID;

/** Why a message left its queue. */
export interface DeadLetter {
  /** Such as "max-failures", "rejected" or "expired". */
  reason: string;
  /** The consumer's last error, or empty. */
  description: string;
  queue: string;
  failures: number;
  time: Date;
}

export const FIELDS = [
  "properties", "duplicateId", "id", "correlationId", "replyTo", "subject", "contentType", "groupId", "priority", "ttl",
  "delay", "timestamp",
] as const;

/** The fields that a sender can set. */
export type MessageFields = Partial<Pick<Message, typeof FIELDS[number]>>;

/** A spread copies this key, so `{ ...message, delay }` is still a message, and still knows where it came from. */
export const ORIGIN = Symbol("oncemq");

/** A message. A string body is a JMS TextMessage, bytes are a BytesMessage, and an object is an AMQP map. */
export class Message<Body = unknown> {
  body: Body;
  properties: Record<string, Property> = {};
  /** An address stores only the first message with this ID, and skips the others without an error. */
  declare duplicateId?: string;
  /** By default each send has a new random one. An inbox knows a message by it, unless it has a duplicateId. */
  declare id?: MessageId;
  declare correlationId?: MessageId;
  declare replyTo?: string;
  declare subject?: string;
  declare contentType?: string;
  declare groupId?: string;
  /** From 0 to 9. Higher priorities are delivered first. */
  priority = 4;
  /** The ms until the message expires. */
  declare ttl?: number;
  /** The ms until the message is delivered; zero or less means now. A received message has none. */
  declare delay?: number;
  /** When the message was created, by its sender's clock. By default it is the time of the send. */
  declare timestamp?: Date;
  /** The topic or queue that the sender put into the message, or else the receiver's, unless that is a wildcard. */
  declare readonly address?: string;
  /** The number of earlier deliveries that failed. */
  readonly deliveryCount: number = 0;
  /** Whether a consumer may have seen the message before. */
  readonly redelivered: boolean = false;
  /** The sender's JMSXUserID. By default, the broker replaces a false name; see the policy setting stamp-sender. */
  declare readonly userId?: string;
  /** Set if the broker took the message out of another queue, and no operator has moved it since. */
  declare readonly deadLetter?: DeadLetter;
  /** @internal */
  [ORIGIN]: Origin | undefined = undefined;

  constructor(body: Body, fields: MessageFields = {}) {
    checkOptions(fields, FIELDS);
    this.body = body;
    Object.assign(this, fields);
  }
}

/** Returns a copy of a message, or a message with that body, with the fields set. */
export function asMessage(content: unknown, fields: MessageFields = {}): Message {
  if (typeof content !== "object" || content === null || !(ORIGIN in content)) return new Message(content, fields);
  checkOptions(fields, FIELDS);
  warnOfUnknownKeys(content);
  const given = Object.entries(fields).filter(([, value]) => value !== undefined);
  return { ...(content as Message), ...Object.fromEntries(given) };
}

const MAX_QUIET_KEYS = 1000;
/** The keys of a message, and those that have had their warning. */
const quietKeys = new Set([...FIELDS, "body", "address", "deliveryCount", "redelivered", "userId", "deadLetter"]);

function warnOfUnknownKeys(message: object): void {
  for (const key of Object.keys(message)) {
    if (quietKeys.has(key) || quietKeys.size >= MAX_QUIET_KEYS) continue;
    quietKeys.add(key);
    process.emitWarning(`oncemq: a message has no field ${JSON.stringify(key)}, so that is not sent: ` +
      "put your data into its body or properties", { code: "ONCEMQ_UNKNOWN_FIELD" });
  }
}
