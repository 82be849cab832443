package command

// MaxCorrection is the largest body, in bytes, that BackoffEnd or Move can give to a message.
const MaxCorrection = 1 << 20

// BackoffEnd makes messages that wait for a retry or are on hold due now, or makes one of them a dead letter. It skips
// all other messages. From level 10, the dead letter may also be a failing message that waits for a consumer.
// EffectQueue answers it, and its Number counts those that it has not skipped.
type BackoffEnd struct {
	Request uint64
	Address string
	// Subscription is the ID of a topic's subscription, or 0 for a queue.
	Subscription uint64
	DeadLetter   bool
	Positions    []uint64 // at most MaxMoved, and exactly one with DeadLetter or Body
	// Body, unless it is empty, has the encoded sections that replace the body of a message on hold. User has corrected
	// it. Both need feature level 11.
	Body []byte
	User string
}

// KindBackoffEnd is the kind of BackoffEnd.
const KindBackoffEnd Kind = 82

func init() { register[BackoffEnd]() }

// Header implements Command.
func (c *BackoffEnd) Header() Header {
	return Header{Kind: KindBackoffEnd, Level: Level9, From: FromNode, Request: &c.Request, Answer: EffectQueue}
}

func (c *BackoffEnd) level() uint32 {
	if len(c.Body) > 0 {
		return Level11
	}
	return Level9
}

func (c *BackoffEnd) append(dst []byte) []byte {
	dst = appendUint(dst, c.Request)
	dst = appendString(dst, c.Address)
	dst = appendUint(dst, c.Subscription)
	dst = appendBool(dst, c.DeadLetter)
	dst = appendUints(dst, c.Positions)
	if len(c.Body) > 0 {
		dst = appendString(appendBytes(dst, c.Body), c.User)
	}
	return dst
}

func (c *BackoffEnd) decode(r *reader) {
	*c = BackoffEnd{
		Request: r.Uint(), Address: r.Text(), Subscription: r.Uint(), DeadLetter: r.bool(),
		Positions: r.uints(c.Positions),
	}
	if r.more() {
		c.Body, c.User = r.Bytes(), r.Text()
		r.needed(len(c.Body) > 0)
	}
}
