package command

// Setting identifies one value of a policy. The numbers are stored and replicated, so new ones may only be
// appended.
type Setting uint8

// The settings. Unless noted otherwise, 0 means no limit or off, and is the default.
const (
	// MaxMessages limits the number of messages in a queue, including those in flight and those delayed.
	MaxMessages Setting = 1 + iota
	// MaxBytes limits the total size of the messages in a queue.
	MaxBytes
	// WhenFull determines what a full queue does with another message. It is one of the Full constants.
	WhenFull
	// MaxFailures is the number of failed deliveries after which a message is dead-lettered (C13). The default
	// is 10, and 0 means never.
	MaxFailures
	// RedeliveryDelay is the time in ms between a failed delivery and the next one.
	RedeliveryDelay
	// RedeliveryMultiplier is the factor, in hundredths, by which the delay grows with each further failure.
	// The default is 100, which keeps it constant.
	RedeliveryMultiplier
	// MaxRedeliveryDelay limits the growth of the delay, in ms.
	MaxRedeliveryDelay
	// RedeliveryJitter is the percentage by which a delay may be shorter or longer, so that messages that
	// failed together are not redelivered together.
	RedeliveryJitter
	// DeadLetterAddress is the queue for dead letters. The default is DeadLetterPrefix followed by the
	// address's name.
	DeadLetterAddress
	// ExpiryAddress is the queue for expired messages. By default they are dropped and counted.
	ExpiryAddress
	// DefaultTTL is the time to live, in ms, of a message that sets no expiry.
	DefaultTTL
	// MaxTTL limits the time to live of every message, in ms.
	MaxTTL
	// Exclusive is 1 if one consumer gets all messages, while the others are on standby.
	Exclusive
	// LastValueKey names an application property. A new message replaces the waiting one that has the same
	// value in it.
	LastValueKey
	// AutoCreate is 1, the default, if attaching to a missing address creates it. With 0 the attach is refused.
	AutoCreate
	// AutoDelete is 1 if an auto-created address is deleted once it is empty and unused.
	AutoDelete
	// DuplicateIDs is the number of duplicate IDs that an address remembers (C9). 0 means none. By default,
	// only memory limits it; below level 11, the default is 20,000.
	DuplicateIDs
	// DuplicateRetention is the time in ms for which a duplicate ID is remembered. The default is 24 h.
	DuplicateRetention
	// OnDuplicate determines what happens to a message with a known duplicate ID. It is one of the Duplicate
	// constants.
	OnDuplicate
	// SettleTimeout is the time in ms for which a delivery may be the oldest unsettled one of its link, before
	// the link is closed [8.9].
	SettleTimeout
	// StampSender is 1 if the broker replaces each message's user-id with the user that sent it. By default it replaces
	// only a false one, and with 0 none.
	StampSender
	// QueueOf names an address whose routes feed the queue, and whose consumers read the queue.
	QueueOf
	// SendOnly is 1 if the address refuses consumers.
	SendOnly
	// History is the time in ms for which a message is kept after it has left the address.
	History
	// HistoryBytes limits the total size of those messages.
	HistoryBytes
	// SubscriptionExpiry is the uptime in ms after which a durable subscription without a consumer is deleted.
	SubscriptionExpiry
	// Groups determines how consumers share message groups. It is one of the Groups constants.
	Groups
	// RetryFor is the time in ms for which a failing message is retried.
	RetryFor
	// StallTime is the time in ms for which a message may stay unconsumed before monitoring reports it. 0 means for ever,
	// and by default the nodes and the alert rules decide.
	StallTime
	// LiveOnly is 1 if a topic accepts the messages of an outbox even without a route or a durable subscription.
	LiveOnly
	// MaxInFlight is the most messages of a queue or subscription that consumers hold at once (C34). 0 means no limit.
	MaxInFlight
	// OnDeadLetter determines what happens to a grouped message that has failed for good. It is one of the DeadLetter
	// constants.
	OnDeadLetter
	// MaxRate limits the deliveries of a queue or subscription, and GroupRate those of each of its groups (C34). Both are
	// a Rate.
	MaxRate
	GroupRate
	settingEnd // one past the last
)

// RetrySettings lists the settings for which RetryFor supplies values. It must not be modified.
var RetrySettings = []Setting{MaxFailures, RedeliveryDelay, RedeliveryMultiplier, MaxRedeliveryDelay, RedeliveryJitter}

// SubscriptionSettings lists the settings that the policy of a subscription can have. It must not be modified.
var SubscriptionSettings = []Setting{StallTime, MaxInFlight, MaxRate, GroupRate}

// The values of Groups.
const (
	// GroupsSticky keeps a group with the consumer that got its first message.
	GroupsSticky = 0
	// GroupsSerial gives out one message of a group at a time, to any consumer (C30).
	GroupsSerial = 1
)

// The values of OnDeadLetter.
const (
	// DeadLetterMove moves the message to the dead-letter queue, so that its group goes on.
	DeadLetterMove = 0
	// DeadLetterHold keeps the message at the head of its group until an operator acts (C34). It makes groups serial.
	DeadLetterHold = 1
)

// The values of WhenFull.
const (
	// FullRefuse refuses the message with amqp:resource-limit-exceeded.
	FullRefuse = 0
	// FullHold accepts the messages in flight, and gives senders no more credit until there is space.
	FullHold = 1
	// FullDeadLetter accepts the message, and dead-letters the oldest waiting one.
	FullDeadLetter = 2
	// FullRing accepts the message, and drops the oldest waiting one.
	FullRing = 3
)

// The values of OnDuplicate (C9).
const (
	// DuplicateSkip accepts the message without storing it.
	DuplicateSkip = 0
	// DuplicateReject refuses the message, and with it any transaction that contains it.
	DuplicateReject = 1
)

// SettingKind is the type of a setting's value.
type SettingKind uint8

// The kinds.
const (
	SettingNumber SettingKind = iota // a whole number
	SettingFactor                    // a decimal with two places, stored in hundredths
	SettingFlag                      // true or false, stored as 1 or 0
	SettingChoice                    // one of SettingInfo.Choices, stored as its index
	SettingText                      // up to MaxSettingText bytes of UTF-8
	SettingRate                      // a Rate
)

// MaxSettingText is the longest text value, in bytes.
const MaxSettingText = 255

// The units of a SettingNumber, as the admin API names them. A count has none.
const (
	UnitMilliseconds = "milliseconds"
	UnitBytes        = "bytes"
	UnitPercent      = "percent"
)

// SettingInfo describes a setting.
type SettingInfo struct {
	Setting Setting
	Name    string // as in JSON and on the command line
	Level   uint32 // the feature level that introduced it
	Kind    SettingKind
	Unit    string
	Min     uint64   // the lowest time other than 0, in ms; a lower one has probably lost its unit
	Max     uint64   // the highest value, in the stored unit
	Choices []string // only for a SettingChoice
	Doc     string   // one line
}

const (
	maxDelay = 366 * 24 * 3_600_000 // the longest duration of a setting, in ms
	maxCount = 1 << 53              // the highest integer that JSON represents exactly
)

// Settings describes all settings, in the order of their constants. It must not be modified.
var Settings = []SettingInfo{
	{
		Setting: MaxMessages, Name: "max-messages", Level: Level1, Max: maxCount,
		Doc: "maximum number of messages in the queue; 0 means no limit",
	},
	{
		Setting: MaxBytes, Name: "max-bytes", Level: Level1, Unit: UnitBytes, Max: maxCount,
		Doc: "maximum total size of the queue's messages; 0 means no limit",
	},
	{
		Setting: WhenFull, Name: "when-full", Level: Level1, Kind: SettingChoice, Max: 3,
		Choices: []string{"refuse", "hold", "dead-letter", "ring"},
		Doc:     "refuse sends, hold senders back, dead-letter the oldest message, or drop it (ring)",
	},
	{
		Setting: MaxFailures, Name: "max-failures", Level: Level1, Max: 1 << 31,
		Doc: "failed attempts before a message is dead-lettered; alone, those after the tenth pause; 0 means never",
	},
	{
		Setting: RedeliveryDelay, Name: "redelivery-delay", Level: Level1, Unit: UnitMilliseconds, Max: maxDelay,
		Doc: "ms to wait after each failed attempt; without max-failures, the attempts fill an hour",
	},
	{
		Setting: RedeliveryMultiplier, Name: "redelivery-multiplier", Level: Level1, Kind: SettingFactor, Max: 100_00,
		Doc: "factor by which the delay grows with each further failure (default 1 with redelivery-delay, else 2)",
	},
	{
		Setting: MaxRedeliveryDelay, Name: "max-redelivery-delay", Level: Level1, Unit: UnitMilliseconds, Max: maxDelay,
		Doc: "upper limit for the delay, in ms; 0 means no limit",
	},
	{
		Setting: RedeliveryJitter, Name: "redelivery-jitter", Level: Level1, Unit: UnitPercent, Max: 100,
		Doc: "percentage by which each delay varies randomly",
	},
	{
		Setting: DeadLetterAddress, Name: "dead-letter-address", Level: Level1, Kind: SettingText,
		Doc: "queue for dead letters (default: DLQ. plus the queue's name)",
	},
	{
		Setting: ExpiryAddress, Name: "expiry-address", Level: Level1, Kind: SettingText,
		Doc: "queue for expired messages (default: they are dropped and counted)",
	},
	{
		Setting: DefaultTTL, Name: "default-ttl", Level: Level1, Unit: UnitMilliseconds, Max: maxDelay,
		Doc: "TTL in ms for messages that set no expiry",
	},
	{
		Setting: MaxTTL, Name: "max-ttl", Level: Level1, Unit: UnitMilliseconds, Max: maxDelay,
		Doc: "upper limit for any message's TTL, in ms",
	},
	{
		Setting: Exclusive, Name: "exclusive", Level: Level1, Kind: SettingFlag, Max: 1,
		Doc: "deliver everything to one consumer; the others stand by",
	},
	{
		Setting: LastValueKey, Name: "last-value-key", Level: Level1, Kind: SettingText,
		Doc: "application property; only the newest waiting message per value is kept",
	},
	{
		Setting: AutoCreate, Name: "auto-create", Level: Level1, Kind: SettingFlag, Max: 1,
		Doc: "create a missing address when a client uses it (default true)",
	},
	{
		Setting: AutoDelete, Name: "auto-delete", Level: Level1, Kind: SettingFlag, Max: 1,
		Doc: "delete an auto-created address once it is empty and unused",
	},
	{
		Setting: DuplicateIDs, Name: "duplicate-ids", Level: Level1, Max: 10_000_000,
		Doc: "number of duplicate IDs that the address remembers (default: as many as fit into memory)",
	},
	{
		Setting: DuplicateRetention, Name: "duplicate-retention", Level: Level1, Unit: UnitMilliseconds, Max: maxDelay,
		Doc: "ms for which each duplicate ID is remembered (default 24 h)",
	},
	{
		Setting: OnDuplicate, Name: "on-duplicate", Level: Level1, Kind: SettingChoice, Max: 1,
		Choices: []string{"skip", "reject"},
		Doc:     "accept a duplicate without storing it, or refuse it",
	},
	{
		Setting: SettleTimeout, Name: "settle-timeout", Level: Level1, Unit: UnitMilliseconds, Max: maxDelay,
		Doc: "ms a consumer has to settle its oldest delivery before it is detached; 0 means no limit",
	},
	{
		Setting: StampSender, Name: "stamp-sender", Level: Level5, Kind: SettingFlag, Max: 1,
		Doc: "true sets each message's JMSXUserID to its sender, false keeps any name (default: replace a false name)",
	},
	{
		Setting: QueueOf, Name: "queue-of", Level: Level6, Kind: SettingText,
		Doc: "address whose consumers read this queue, which its routes feed",
	},
	{
		Setting: SendOnly, Name: "send-only", Level: Level6, Kind: SettingFlag, Max: 1,
		Doc: "refuse consumers, for an address whose routes move every message",
	},
	{
		Setting: History, Name: "history", Level: Level6, Unit: UnitMilliseconds, Min: 1000, Max: maxDelay,
		Doc: "ms for which a message is kept after it has left; 0 means off",
	},
	{
		Setting: HistoryBytes, Name: "history-bytes", Level: Level6, Unit: UnitBytes, Max: maxCount,
		Doc: "maximum total size of the messages in the queue's history; 0 means no limit",
	},
	{
		Setting: SubscriptionExpiry, Name: "subscription-expiry", Level: Level8, Unit: UnitMilliseconds,
		Min: MinSubscriptionExpiry, Max: maxDelay,
		Doc: "ms without a consumer after which a durable subscription is deleted with its messages; 0 means never",
	},
	{
		Setting: Groups, Name: "groups", Level: Level9, Kind: SettingChoice, Max: 1,
		Choices: []string{"sticky", "serial"},
		Doc:     "a group stays with a consumer unless that is our worker (sticky), or has one message out (serial)",
	},
	{
		Setting: RetryFor, Name: "retry-for", Level: Level9, Unit: UnitMilliseconds, Min: 1000, Max: maxDelay,
		Doc: "ms for which a failing message is retried, with growing delays, before it is dead-lettered; 0 means off",
	},
	{
		Setting: StallTime, Name: "stall-time", Level: Level9, Unit: UnitMilliseconds, Min: 1000, Max: maxDelay,
		Doc: "ms for which a message may stay unconsumed before it raises an alert (default 15 min); 0 means for ever",
	},
	{
		Setting: LiveOnly, Name: "live-only", Level: Level11, Kind: SettingFlag, Max: 1,
		Doc: "the topic is only for live listeners, so an outbox's events do not wait for a durable subscription",
	},
	{
		Setting: MaxInFlight, Name: "max-in-flight", Level: Level11, Max: 1 << 31,
		Doc: "most messages that the consumers of a queue or subscription have at once; 0 means no limit",
	},
	{
		Setting: OnDeadLetter, Name: "on-dead-letter", Level: Level11, Kind: SettingChoice, Max: 1,
		Choices: []string{"move", "hold"},
		Doc:     "move a dead letter away, or hold it at the head of its group, which makes groups serial",
	},
	{
		Setting: MaxRate, Name: "max-rate", Level: Level12, Kind: SettingRate, Max: maxRate,
		Doc: "most deliveries of a queue or subscription in a period, such as 100/s or 10/5m; 0 means no limit",
	},
	{
		Setting: GroupRate, Name: "group-rate", Level: Level12, Kind: SettingRate, Max: maxRate,
		Doc: "most deliveries of each message group in a period, such as 20/s or 5000/h; 0 means no limit",
	},
}

// Info describes the setting. It returns nil for an unknown one.
func (s Setting) Info() *SettingInfo {
	if s == 0 || s >= settingEnd {
		return nil
	}
	return &Settings[s-1]
}

// PolicyValue is a setting with its value, which is Text for a SettingText and Number otherwise.
type PolicyValue struct {
	Setting Setting
	Number  uint64
	Text    string
}

// PolicyPut creates or replaces the policy for a pattern. It applies to all matching addresses, including those
// created later. A pattern consists of words separated by dots, in which * matches one word and # any number of
// words. If several policies match, their settings are merged, and the more specific policy wins.
//
// Only the admin API proposes it. EffectPolicy answers it.
type PolicyPut struct {
	Request uint64
	Pattern string
	Values  []PolicyValue // sorted by setting, without repeats
	Expects Fingerprint
}

// KindPolicyPut is the kind of PolicyPut.
const KindPolicyPut Kind = 37

func init() { register[PolicyPut]() }

// Header implements Command.
func (c *PolicyPut) Header() Header {
	return Header{Kind: KindPolicyPut, Level: Level1, From: FromNode, Request: &c.Request, Answer: EffectPolicy}
}

func (c *PolicyPut) level() uint32 {
	level := guardLevel(c.Expects)
	for _, v := range c.Values {
		if info := v.Setting.Info(); info != nil { // the state refuses an unknown one
			level = max(level, info.Level)
		}
	}
	return level
}

func (c *PolicyPut) append(dst []byte) []byte {
	dst = appendString(appendUint(dst, c.Request), c.Pattern)
	return appendGuard(appendBytes(dst, AppendPolicyValues(nil, c.Values)), c.Expects)
}

func (c *PolicyPut) decode(r *reader) {
	c.Request, c.Pattern = r.Uint(), r.Text()
	values, err := DecodePolicyValues(r.Bytes())
	r.Fail(err)
	c.Values, c.Expects = values, readGuard[Fingerprint](r)
}

// PolicyDelete deletes the policy for a pattern. Only the admin API proposes it. EffectPolicy answers it.
type PolicyDelete struct {
	Request uint64
	Pattern string
	Expects Fingerprint
}

// KindPolicyDelete is the kind of PolicyDelete.
const KindPolicyDelete Kind = 38

func init() { register[PolicyDelete]() }

// Header implements Command.
func (c *PolicyDelete) Header() Header {
	return Header{Kind: KindPolicyDelete, Level: Level1, From: FromNode, Request: &c.Request, Answer: EffectPolicy}
}

func (c *PolicyDelete) level() uint32 { return guardLevel(c.Expects) }

func (c *PolicyDelete) append(dst []byte) []byte {
	return appendGuard(appendString(appendUint(dst, c.Request), c.Pattern), c.Expects)
}

func (c *PolicyDelete) decode(r *reader) {
	*c = PolicyDelete{Request: r.Uint(), Pattern: r.Text(), Expects: readGuard[Fingerprint](r)}
}

// AppendPolicyValues appends the encoding of a policy's values to dst. Each is its setting (1 byte), followed
// by a number or a length-prefixed text.
func AppendPolicyValues(dst []byte, values []PolicyValue) []byte {
	for _, v := range values {
		dst = append(dst, byte(v.Setting))
		if info := v.Setting.Info(); info != nil && info.Kind == SettingText {
			dst = appendString(dst, v.Text)
		} else {
			dst = appendUint(dst, v.Number)
		}
	}
	return dst
}

// DecodePolicyValues is the inverse of AppendPolicyValues. It also refuses settings that are unknown or out of
// order. Errors wrap ErrEncoding.
func DecodePolicyValues(src []byte) (values []PolicyValue, err error) {
	r := newReader(src)
	for last := Setting(0); r.Len() > 0; {
		v := PolicyValue{Setting: Setting(r.Byte())}
		info := v.Setting.Info()
		switch {
		case info == nil:
			r.Failf("a setting of a newer version")
		case v.Setting <= last:
			r.Failf("settings of a policy out of order")
		case info.Kind == SettingText:
			v.Text = r.Text()
		default:
			v.Number = r.Uint()
		}
		last = v.Setting
		values = append(values, v)
	}
	if r.Err() != nil {
		return nil, r.Err()
	}
	return values, nil
}
