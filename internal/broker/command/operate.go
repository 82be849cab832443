package command

// The commands of this file are an operator's: only a node itself gives them, since feature level 2. Their answer is EffectQueue.

// ConnClose ends somebody's connection with amqp:connection:forced, wherever it lives.
type ConnClose struct {
	Request uint64
	Target  ConnID
}

// Kind implements Command.
func (*ConnClose) Kind() Kind { return KindConnClose }

func (c *ConnClose) append(dst []byte) []byte {
	return appendUint(appendUint(dst, c.Request), uint64(c.Target))
}
func (c *ConnClose) decode(r *reader) { *c = ConnClose{r.Uint(), ConnID(r.Uint())} }

// SubscriptionAction is what an operator does to a subscription.
type SubscriptionAction uint8

// The actions. One that has a consumer attached isn't deleted; the others are as for a queue.
const (
	SubscriptionDelete SubscriptionAction = iota
	SubscriptionPurge
	SubscriptionPause
	SubscriptionResume
)

// SubscriptionChange is about one subscription of a topic. Number in the answer is how many messages it has lost.
type SubscriptionChange struct {
	Request uint64
	Topic   string
	ID      uint64
	Action  SubscriptionAction
}

// Kind implements Command.
func (*SubscriptionChange) Kind() Kind { return KindSubscriptionChange }

func (c *SubscriptionChange) append(dst []byte) []byte {
	return append(appendUint(appendString(appendUint(dst, c.Request), c.Topic), c.ID), byte(c.Action))
}

func (c *SubscriptionChange) decode(r *reader) {
	*c = SubscriptionChange{r.Uint(), r.Text(), r.Uint(), SubscriptionAction(r.Byte())}
}

// QueuePause stops the hand-outs of a queue or a topic, or lets them go on. It takes messages all the same.
type QueuePause struct {
	Request uint64
	Name    string
	Paused  bool
}

// Kind implements Command.
func (*QueuePause) Kind() Kind { return KindQueuePause }

func (c *QueuePause) append(dst []byte) []byte {
	return appendBool(appendString(appendUint(dst, c.Request), c.Name), c.Paused)
}
func (c *QueuePause) decode(r *reader) { *c = QueuePause{r.Uint(), r.Text(), r.bool()} }

// Publish stores a message that came by no link: an operator's, at an address that is there, or an event (EventsPrefix).
type Publish struct {
	Request uint64
	Address string
	Message []byte // all sections; it aliases the record
	// User is the sender, if it has quotas. It needs feature level 3.
	User string
}

// Kind implements Command.
func (*Publish) Kind() Kind { return KindPublish }

func (c *Publish) append(dst []byte) []byte {
	return appendUser(appendBytes(appendString(appendUint(dst, c.Request), c.Address), c.Message), c.User)
}
func (c *Publish) decode(r *reader) { *c = Publish{r.Uint(), r.Text(), r.Bytes(), r.user()} }

// MaxMoved bounds the positions of a Move [4.2].
const MaxMoved = 256

// Move takes messages of a queue to the end of another, in one step. Those that are held or gone are skipped, so a
// repeat moves nothing twice; before level 3, so are delayed ones. In the answer, Number counts those that the
// destination keeps, Count those that its ring or last-value rule displaced at once, and Owed says that the rest stayed
// because the destination is full.
type Move struct {
	Request uint64
	// From and Life name the queue, as a Browse has found it.
	From string
	Life Incarnation
	// To is a queue that is there; empty: they are removed. Keep: they stay in From too.
	To        string
	Keep      bool
	Positions []uint64
	// Subscription makes To a topic, of which only the subscription with this ID gets the messages. User is the caller,
	// if it has quotas: copies count against them. Both need feature level 3.
	Subscription uint64
	User         string
}

// Kind implements Command.
func (*Move) Kind() Kind { return KindMove }

func (c *Move) append(dst []byte) []byte {
	dst = appendUint(appendString(appendUint(dst, c.Request), c.From), uint64(c.Life))
	dst = appendUints(appendBool(appendString(dst, c.To), c.Keep), c.Positions)
	if c.level() == Level3 {
		dst = appendString(appendUint(dst, c.Subscription), c.User)
	}
	return dst
}

func (c *Move) decode(r *reader) {
	*c = Move{r.Uint(), r.Text(), Incarnation(r.Uint()), r.Text(), r.bool(), r.uints(c.Positions), 0, ""}
	if r.more() {
		c.Subscription, c.User = r.Uint(), r.Text()
		r.needed(c.level() == Level3)
	}
}
