package command

import "slices"

// Setting is a key of what a policy says of its addresses. Values are stored and replicated: never renumber, only append.
type Setting uint8

// The settings. Numbers are counts, bytes or ms, as each says; 0 of a number means "no bound" or "off" unless said otherwise.
const (
	// MaxMessages is how many messages a queue takes, held and delayed ones included.
	MaxMessages Setting = 1 + iota
	// MaxBytes is how many bytes of messages a queue takes.
	MaxBytes
	// WhenFull is what becomes of a message that a queue has no room for: one of the Full constants.
	WhenFull
	// MaxFailures is the number of failed attempts that makes a message a dead letter (C13); not said: 10, 0: never.
	MaxFailures
	// RedeliveryDelay is for how many ms a message stays away behind a failed attempt.
	RedeliveryDelay
	// RedeliveryMultiplier is by how much, in hundredths, the delay grows with each further failure; not said: 100, as it is.
	RedeliveryMultiplier
	// MaxRedeliveryDelay bounds the delay that has grown, in ms.
	MaxRedeliveryDelay
	// RedeliveryJitter is by how many percent a delay may be shorter or longer, so that what failed together doesn't come back together.
	RedeliveryJitter
	// DeadLetterAddress is the queue that dead letters go to; not said: DLQ. and the name of their own.
	DeadLetterAddress
	// ExpiryAddress is the queue that expired messages go to; not said: they go, and are counted.
	ExpiryAddress
	// DefaultTTL is after how many ms a message expires that doesn't say so itself.
	DefaultTTL
	// MaxTTL is after how many ms a message expires at the latest.
	MaxTTL
	// Exclusive, 1: one consumer gets all messages, the others stand by.
	Exclusive
	// LastValueKey is the application property whose value names a message: a new one takes the place of the waiting one that has the same.
	LastValueKey
	// AutoCreate, 0: who attaches to an address that isn't there is refused; not said: it is made.
	AutoCreate
	// AutoDelete, 1: an address that was made by attaching goes once it is empty and nobody consumes from it.
	AutoDelete
	// DuplicateIDs is how many duplicate ids an address remembers (C9); not said: 20,000, 0: none.
	DuplicateIDs
	// DuplicateRetention is for how many ms it does; not said: 24 h.
	DuplicateRetention
	// OnDuplicate is what becomes of a message whose duplicate id is known: one of the Duplicate constants.
	OnDuplicate
	// SettleTimeout is for how many ms a delivery may be the oldest unsettled one of its link before that is ended [8.9].
	SettleTimeout
	settingEnd // one past the last
)

// What a full queue does with one more message (WhenFull).
const (
	// FullRefuse refuses it with amqp:resource-limit-exceeded.
	FullRefuse = 0
	// FullHold takes what is on its way, and gives senders no credit until there is room.
	FullHold = 1
	// FullDeadLetter takes it, and makes the oldest that waits a dead letter.
	FullDeadLetter = 2
	// FullRing takes it, and drops the oldest that waits: a ring of the newest.
	FullRing = 3
)

// What becomes of a message whose duplicate id is known (OnDuplicate, C9).
const (
	// DuplicateSkip accepts it, and doesn't store it.
	DuplicateSkip = 0
	// DuplicateReject refuses it, and with it the transaction that it is in.
	DuplicateReject = 1
)

// SettingKind says how a setting's value is written.
type SettingKind uint8

// The kinds.
const (
	SettingNumber SettingKind = iota // a whole number
	SettingFactor                    // a decimal number with two places, kept in hundredths
	SettingFlag                      // true or false, kept as 1 or 0
	SettingChoice                    // one of SettingInfo.Choices, kept as its place there
	SettingText                      // up to MaxSettingText bytes of UTF-8
)

// MaxSettingText is the highest length of a text, in bytes.
const MaxSettingText = 255

// SettingInfo describes a setting to those who write and read policies.
type SettingInfo struct {
	Setting Setting
	Name    string // as in JSON and on the command line
	Kind    SettingKind
	Max     uint64   // the highest number, in the unit that it is kept in
	Choices []string // of a SettingChoice
	Doc     string   // one line
}

const (
	maxDelay = 366 * 24 * 3_600_000 // ms, of what a setting delays
	maxCount = 1 << 53              // what JSON can name
)

// Settings describes all settings, in their order. The slice is shared: it isn't to be changed.
var Settings = []SettingInfo{
	{
		MaxMessages, "max-messages", SettingNumber, maxCount, nil,
		"maximum number of messages in the queue; 0 means no limit",
	},
	{
		MaxBytes, "max-bytes", SettingNumber, maxCount, nil,
		"maximum total size of the queue's messages; 0 means no limit",
	},
	{
		WhenFull, "when-full", SettingChoice, 3,
		[]string{"refuse", "hold", "dead-letter", "ring"},
		"refuse sends, hold senders back, dead-letter the oldest message, or drop it (ring)",
	},
	{
		MaxFailures, "max-failures", SettingNumber, 1 << 31, nil,
		"failed attempts before a message is dead-lettered (default 10); 0 means never",
	},
	{
		RedeliveryDelay, "redelivery-delay", SettingNumber, maxDelay, nil,
		"ms to wait before redelivering after a failed attempt",
	},
	{
		RedeliveryMultiplier, "redelivery-multiplier", SettingFactor, 100_00, nil,
		"factor by which the delay grows with each further failure (default 1)",
	},
	{
		MaxRedeliveryDelay, "max-redelivery-delay", SettingNumber, maxDelay, nil,
		"upper limit for the delay, in ms; 0 means no limit",
	},
	{RedeliveryJitter, "redelivery-jitter", SettingNumber, 100, nil, "percentage by which each delay varies randomly"},
	{
		DeadLetterAddress, "dead-letter-address", SettingText, 0, nil,
		"queue for dead letters (default: DLQ. plus the queue's name)",
	},
	{
		ExpiryAddress, "expiry-address", SettingText, 0, nil,
		"queue for expired messages (default: they are dropped and counted)",
	},
	{DefaultTTL, "default-ttl", SettingNumber, maxDelay, nil, "TTL in ms for messages that set no expiry"},
	{MaxTTL, "max-ttl", SettingNumber, maxDelay, nil, "upper limit for any message's TTL, in ms"},
	{Exclusive, "exclusive", SettingFlag, 1, nil, "deliver everything to one consumer; the others stand by"},
	{
		LastValueKey, "last-value-key", SettingText, 0, nil,
		"application property; only the newest waiting message per value is kept",
	},
	{AutoCreate, "auto-create", SettingFlag, 1, nil, "create a missing address when a client uses it (default true)"},
	{AutoDelete, "auto-delete", SettingFlag, 1, nil, "delete an auto-created address once it is empty and unused"},
	{
		DuplicateIDs, "duplicate-ids", SettingNumber, 10_000_000, nil,
		"number of duplicate IDs that the address remembers (default 20000)",
	},
	{
		DuplicateRetention, "duplicate-retention", SettingNumber, maxDelay, nil,
		"ms for which each duplicate ID is remembered (default 24 h)",
	},
	{OnDuplicate, "on-duplicate", SettingChoice, 1, []string{"skip", "reject"}, "accept a duplicate without storing it, or refuse it"},
	{
		SettleTimeout, "settle-timeout", SettingNumber, maxDelay, nil,
		"ms a consumer has to settle its oldest delivery before it is detached; 0 means no limit",
	},
}

// Info describes a setting; nil for none that is known.
func (s Setting) Info() *SettingInfo {
	if s == 0 || s >= settingEnd {
		return nil
	}
	return &Settings[s-1]
}

// PolicyValue is a setting with its value: a number, or a text where its kind is SettingText.
type PolicyValue struct {
	Setting Setting
	Number  uint64
	Text    string
}

// PolicyPut says what holds for all addresses that match a pattern, there already or made later; what it said before is forgotten. A pattern has words
// with . between them; * is any one word, # any number of them. What several policies say is put together, and the more specific one wins. Only a node itself gives
// it, for the admin API. Answer: EffectPolicy.
type PolicyPut struct {
	Request uint64
	Pattern string
	Values  []PolicyValue // by setting, each once
}

// Kind implements Command.
func (*PolicyPut) Kind() Kind { return KindPolicyPut }

func (c *PolicyPut) append(dst []byte) []byte {
	dst = appendString(appendUint(dst, c.Request), c.Pattern)
	return appendBytes(dst, AppendPolicyValues(nil, c.Values))
}

func (c *PolicyPut) decode(r *reader) {
	c.Request, c.Pattern = r.Uint(), r.Text()
	values, err := DecodePolicyValues(r.Bytes())
	r.Fail(err)
	c.Values = values
}

// PolicyDelete takes back what a pattern's policy has said. Only a node itself gives it. Answer: EffectPolicy.
type PolicyDelete struct {
	Request uint64
	Pattern string
}

// Kind implements Command.
func (*PolicyDelete) Kind() Kind { return KindPolicyDelete }

func (c *PolicyDelete) append(dst []byte) []byte {
	return appendString(appendUint(dst, c.Request), c.Pattern)
}
func (c *PolicyDelete) decode(r *reader) { c.Request, c.Pattern = r.Uint(), r.Text() }

// AppendPolicyValues adds the encoding of a policy's values to dst: each its setting (1 byte) and its number, or its text with the length before it.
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

// DecodePolicyValues is the inverse of AppendPolicyValues. Errors wrap ErrEncoding: also where settings don't rise, or one isn't known.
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

// SortPolicyValues brings values into the order that PolicyPut wants.
func SortPolicyValues(values []PolicyValue) {
	slices.SortFunc(values, func(a, b PolicyValue) int { return int(a.Setting) - int(b.Setting) })
}
