package command

// Only the node itself proposes the commands in this file, usually for an operator. They need feature level 2,
// and EffectQueue answers them.

// ConnClose closes a connection on any node with amqp:connection:forced.
type ConnClose struct {
	Request uint64
	Target  ConnID
	// ByGateway leaves the closing to the connection's gateway node, which gets EffectCloseRequested. The messages then
	// return only after that node has stopped delivering them (K11). It needs feature level 4.
	ByGateway bool
}

// KindConnClose is the kind of ConnClose.
const KindConnClose Kind = 43

func init() { register[ConnClose]() }

// Header implements Command.
func (c *ConnClose) Header() Header {
	return Header{Kind: KindConnClose, Level: Level2, From: FromNode, Request: &c.Request, Answer: EffectQueue}
}

func (c *ConnClose) level() uint32 {
	if c.ByGateway {
		return Level4
	}
	return Level1
}

func (c *ConnClose) append(dst []byte) []byte {
	dst = appendUint(appendUint(dst, c.Request), uint64(c.Target))
	if c.ByGateway {
		dst = appendBool(dst, true)
	}
	return dst
}

func (c *ConnClose) decode(r *reader) {
	*c = ConnClose{Request: r.Uint(), Target: ConnID(r.Uint())}
	if r.more() {
		c.ByGateway = r.bool()
		r.needed(c.ByGateway)
	}
}

// SubscriptionAction is what an operator does to a subscription.
type SubscriptionAction uint8

// The actions. A subscription with a consumer cannot be deleted. The other actions work as they do for a queue.
const (
	SubscriptionDelete SubscriptionAction = iota
	SubscriptionPurge
	SubscriptionPause
	SubscriptionResume
)

// SubscriptionChange applies an action to one subscription of a topic. The answer's Detail is Removed.
type SubscriptionChange struct {
	Request uint64
	Topic   string
	ID      uint64
	Action  SubscriptionAction
	Allowed Allowance
}

// KindSubscriptionChange is the kind of SubscriptionChange.
const KindSubscriptionChange Kind = 44

func init() { register[SubscriptionChange]() }

// Header implements Command.
func (c *SubscriptionChange) Header() Header {
	return Header{Kind: KindSubscriptionChange, Level: Level2, From: FromNode, Request: &c.Request, Answer: EffectQueue}
}

func (c *SubscriptionChange) level() uint32 { return guardLevel(c.Allowed.Below) }

func (c *SubscriptionChange) append(dst []byte) []byte {
	dst = append(appendUint(appendString(appendUint(dst, c.Request), c.Topic), c.ID), byte(c.Action))
	return c.Allowed.append(dst)
}

func (c *SubscriptionChange) decode(r *reader) {
	*c = SubscriptionChange{Request: r.Uint(), Topic: r.Text(), ID: r.Uint(), Action: SubscriptionAction(r.Byte())}
	c.Allowed = r.allowance()
}

// QueuePause pauses or resumes the deliveries of a queue or topic. A paused address still accepts messages.
type QueuePause struct {
	Request uint64
	Name    string
	Paused  bool
}

// KindQueuePause is the kind of QueuePause.
const KindQueuePause Kind = 45

func init() { register[QueuePause]() }

// Header implements Command.
func (c *QueuePause) Header() Header {
	return Header{Kind: KindQueuePause, Level: Level2, From: FromNode, Request: &c.Request, Answer: EffectQueue}
}

func (c *QueuePause) append(dst []byte) []byte {
	return appendBool(appendString(appendUint(dst, c.Request), c.Name), c.Paused)
}
func (c *QueuePause) decode(r *reader) { *c = QueuePause{r.Uint(), r.Text(), r.bool()} }

// Publish stores a message that did not come over a link: an operator's message to an existing address, or an
// event under EventsPrefix.
type Publish struct {
	Request uint64
	Address string
	Message []byte // all sections; shares memory with the record
	// User is the sender. It needs feature level 3, and below level 5 is set only if the sender has quotas.
	User string
}

// KindPublish is the kind of Publish.
const KindPublish Kind = 46

func init() { register[Publish]() }

// Header implements Command.
func (c *Publish) Header() Header {
	return Header{Kind: KindPublish, Level: Level2, From: FromNode, Request: &c.Request, Answer: EffectQueue}
}

func (c *Publish) level() uint32 { return level3If(c.User != "") }

func (c *Publish) append(dst []byte) []byte {
	return appendUser(appendBytes(appendString(appendUint(dst, c.Request), c.Address), c.Message), c.User)
}

func (c *Publish) decode(r *reader) {
	*c = Publish{Request: r.Uint(), Address: r.Text(), Message: r.Bytes(), User: r.user()}
}

// Moved is the detail of the answer to a Move.
type Moved struct {
	// Kept counts the messages that were removed, or that the destination keeps. Displaced counts those that its ring
	// or last-value rule dropped at once.
	Kept, Displaced uint64
	// StoppedAt is the number of positions that were handled if the log entry had too little memory for the rest,
	// and otherwise 0.
	StoppedAt int
}

// MaxMoved is the most positions in one Move [4.2].
const MaxMoved = 256

// Move moves messages from one queue to the end of another, in one step. It skips messages that are in flight
// or gone, so a repeat moves nothing twice. Below feature level 3 it also skips delayed ones.
//
// The answer's Detail is Moved. Pending is true if the rest were not moved because the destination is full.
type Move struct {
	Request uint64
	// From and Incarnation identify the source queue, as a Browse has found it.
	From        string
	Incarnation Incarnation
	// To names an existing queue, or is empty to remove the messages. If Keep is true, they also stay in From.
	To        string
	Keep      bool
	Positions []uint64
	// Subscription makes To a topic, of which only the subscription with this ID gets the messages. User is the caller,
	// if it has quotas: copies count against them. Both need feature level 3.
	Subscription uint64
	User         string
	// Consumes makes a history record the removed messages as consumed. It needs feature level 6. If the queue has a
	// history, User is always given.
	Consumes bool
	// Body, unless it is empty, has the encoded sections that replace the body of the one moved message. It needs
	// feature level 11. User is then always given.
	Body []byte
	// Key, unless it is empty, makes a repeated copy skip the messages that it has copied. The destination remembers
	// them as duplicate IDs. It has at most MaxCopyKey bytes, and needs Keep and feature level 11.
	Key string
}

// MaxCopyKey limits the bytes of Move.Key.
const MaxCopyKey = 100

// KindMove is the kind of Move.
const KindMove Kind = 47

func init() { register[Move]() }

// Header implements Command.
func (c *Move) Header() Header {
	return Header{Kind: KindMove, Level: Level2, From: FromNode, Request: &c.Request, Answer: EffectQueue}
}

func (c *Move) level() uint32 {
	switch {
	case len(c.Body) > 0 || c.Key != "":
		return Level11
	case c.Consumes:
		return Level6
	}
	return level3If(c.User != "" || c.Subscription != 0)
}

func (c *Move) append(dst []byte) []byte {
	dst = appendUint(appendString(appendUint(dst, c.Request), c.From), uint64(c.Incarnation))
	dst = appendUints(appendBool(appendString(dst, c.To), c.Keep), c.Positions)
	if c.level() >= Level3 {
		dst = appendString(appendUint(dst, c.Subscription), c.User)
	}
	if c.level() >= Level6 {
		dst = appendBool(dst, c.Consumes)
	}
	if c.level() >= Level11 {
		dst = appendBytes(dst, c.Body)
	}
	if c.Key != "" {
		dst = appendString(dst, c.Key)
	}
	return dst
}

func (c *Move) decode(r *reader) {
	*c = Move{
		Request: r.Uint(), From: r.Text(), Incarnation: Incarnation(r.Uint()), To: r.Text(), Keep: r.bool(),
		Positions: r.uints(c.Positions),
	}
	if r.more() {
		c.Subscription, c.User = r.Uint(), r.Text()
		if r.more() {
			c.Consumes = r.bool()
			if r.more() {
				c.Body = r.Bytes()
				if r.more() {
					c.Key = r.Text()
					r.needed(c.Key != "")
				}
				r.needed(c.level() >= Level11)
			}
			r.needed(c.level() >= Level6)
		}
		r.needed(c.level() >= Level3)
	}
}
