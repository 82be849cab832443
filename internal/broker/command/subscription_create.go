package command

// SubscriptionCreate creates a durable subscription of an existing topic on behalf of a user, so that it
// collects messages before its first consumer attaches. Unlike a LinkOpen, it never replaces a subscription.
// Only the admin API proposes it, and it needs feature level 3. EffectQueue answers it, with Existed if an
// equal subscription was there.
//
// From feature level 11, the subscription is then declared: no client can replace or delete it.
//
// The answer has MadePermanent if the command has removed the Disposal of that subscription.
type SubscriptionCreate struct {
	Request uint64
	Topic   string
	// User is the owner: a user's name, or Anonymous.
	User string
	// Container is the container ID of the consumers. If it is empty, the subscription is global and must be Shared.
	Container string
	Name      string
	Shared    bool
	// Filter is an encoded selector, or empty. FilterText is its text.
	Filter     []byte
	FilterText string
}

// KindSubscriptionCreate is the kind of SubscriptionCreate.
const KindSubscriptionCreate Kind = 48

func init() { register[SubscriptionCreate]() }

// Header implements Command.
func (c *SubscriptionCreate) Header() Header {
	return Header{Kind: KindSubscriptionCreate, Level: Level3, From: FromNode, Request: &c.Request, Answer: EffectQueue}
}

func (c *SubscriptionCreate) append(dst []byte) []byte {
	dst = appendUint(dst, c.Request)
	for _, text := range [...]string{c.Topic, c.User, c.Container, c.Name} {
		dst = appendString(dst, text)
	}
	return appendString(appendBytes(appendBool(dst, c.Shared), c.Filter), c.FilterText)
}

func (c *SubscriptionCreate) decode(r *reader) {
	*c = SubscriptionCreate{
		Request: r.Uint(), Topic: r.Text(), User: r.Text(), Container: r.Text(), Name: r.Text(), Shared: r.bool(),
		Filter: r.Bytes(), FilterText: r.Text(),
	}
}

// MaxSubscriptionName limits, in bytes, a subscription's name and the container ID in a SubscriptionCreate.
const MaxSubscriptionName = 4096
