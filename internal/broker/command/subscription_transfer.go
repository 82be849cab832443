package command

// SubscriptionTransfer gives a durable subscription, with its messages, to another user. It is refused while the
// subscription has consumers, and if that user has one with the same client ID and name. Only the admin API proposes
// it. EffectQueue answers it, with Existed if the user had the subscription already.
type SubscriptionTransfer struct {
	Request uint64
	Topic   string
	ID      uint64
	// User is the new owner: a user's name, or Anonymous.
	User string
}

// KindSubscriptionTransfer is the kind of SubscriptionTransfer.
const KindSubscriptionTransfer Kind = 83

func init() { register[SubscriptionTransfer]() }

// Header implements Command.
func (c *SubscriptionTransfer) Header() Header {
	return Header{Kind: KindSubscriptionTransfer, Level: Level11, From: FromNode, Request: &c.Request, Answer: EffectQueue}
}

func (c *SubscriptionTransfer) append(dst []byte) []byte {
	return appendString(appendUint(appendString(appendUint(dst, c.Request), c.Topic), c.ID), c.User)
}

func (c *SubscriptionTransfer) decode(r *reader) {
	*c = SubscriptionTransfer{Request: r.Uint(), Topic: r.Text(), ID: r.Uint(), User: r.Text()}
}
