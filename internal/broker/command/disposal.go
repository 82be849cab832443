package command

// MaxUnusedMillis limits Disposal.UnusedMillis to ten years.
const MaxUnusedMillis = 10 * 365 * 24 * 60 * 60 * 1000

// MinSubscriptionExpiry is the least value of SubscriptionExpiry other than 0, in ms. A smaller one has lost its unit.
const MinSubscriptionExpiry = 1000

// Disposal specifies when a queue or durable subscription is deleted, with its messages, for lack of consumers. It
// gets one from the command that creates it, or from the policy setting SubscriptionExpiry. The zero value means never,
// and any other needs feature level 5.
type Disposal struct {
	// WithLastConsumer deletes it once it has had a consumer and has none left.
	WithLastConsumer bool
	// UnusedMillis, if not 0, deletes it after that much of the cluster's uptime without a consumer.
	UnusedMillis uint64
}

// IsZero reports whether d never deletes anything.
func (d Disposal) IsZero() bool { return d == Disposal{} }

func (d Disposal) level() uint32 {
	if d.IsZero() {
		return Level1
	}
	return Level5
}

// append appends d as a command's optional last field.
func (d Disposal) append(dst []byte) []byte {
	if d.IsZero() {
		return dst
	}
	return appendUint(appendBool(dst, d.WithLastConsumer), d.UnusedMillis)
}

func (r *reader) disposal() (d Disposal) {
	if r.more() {
		d = Disposal{WithLastConsumer: r.bool(), UnusedMillis: r.Uint()}
		r.needed(!d.IsZero())
	}
	return d
}

// ExpiredSubscription describes a subscription that the policy setting SubscriptionExpiry has deleted.
type ExpiredSubscription struct {
	// ClientID is empty for a global subscription.
	Topic, Name, User, ClientID string
	// Messages counts those that were deleted with it, and UnusedMillis is the value of the setting.
	Messages, UnusedMillis uint64
}
