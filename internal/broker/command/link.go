package command

import "strings"

// Unsettled is a delivery that a client has received but not settled. The client lists these when it reattaches
// a receiving link (AMQP 2.6.13, [3.3]).
type Unsettled struct {
	Incarnation Incarnation
	Ref         DeliveryRef
}

// Dynamic is the kind of temporary address that opening a link creates, which AMQP calls a dynamic node (3.5.3,
// 3.5.4). The address belongs to the connection, and is deleted with its messages when its Lifetime ends.
type Dynamic uint8

// The kinds of temporary addresses. The state refuses other values.
const (
	DynamicNone  Dynamic = iota // the link names its address instead
	DynamicQueue                // a temporary queue
	DynamicTopic                // a temporary topic
	// DynamicReplies is a temporary queue for the broker's replies about transactions. It does not count against the
	// user's quota of queues, so that outcomes can always be learned. Below feature level 3 it is refused.
	DynamicReplies
)

// Lifetime is how long a temporary address exists (AMQP 3.5.10 to 3.5.13). It never outlives its connection. A
// link counts as gone once it holds no messages, and was detached in any way or its session has ended.
type Lifetime uint8

// The lifetimes. The state refuses other values.
const (
	UntilClosed           Lifetime = iota // while the link that created it exists
	UntilUnlinked                         // while any link is attached to it
	UntilEmpty                            // while the link that created it exists, or it holds a message
	UntilUnlinkedAndEmpty                 // while any link is attached to it, or it holds a message
)

// The reserved prefixes of the names of temporary addresses. The state generates such a name for Dynamic and
// never reuses it, so an old reply-to cannot lead to another client's address. The names from TemporaryAddress
// are the exception.
const (
	TemporaryQueuePrefix = "temp-queue:"
	TemporaryTopicPrefix = "temp-topic:"
)

// IsTemporary reports whether name is that of a temporary queue or topic.
func IsTemporary(name string) bool {
	return strings.HasPrefix(name, TemporaryQueuePrefix) || strings.HasPrefix(name, TemporaryTopicPrefix)
}

// LinkOpen attaches a consumer to an address. After a failover it reattaches the link with the same Session and
// Name. EffectLinkOpened answers it.
type LinkOpen struct {
	Conn    ConnID
	Request uint64
	// Link is the gateway node's number for the link. It is at least 1, and unique among the connection's
	// producers and consumers.
	Link uint32
	// Session is zero unless the link belongs to a resumable session.
	Session SessionID
	Name    string
	// Address names the queue or topic. If it is empty, the link uses the topic of Subscription, which must
	// exist and have no other consumer.
	Address string
	// Create creates the address, with Routing, if it does not exist.
	Create bool
	// Routing is the required kind of address.
	Routing Routing
	// Subscription is the subscription to consume from if the address is a topic.
	Subscription Subscription
	// Presettled is true if the broker settles deliveries as it sends them (snd-settle-mode settled). A message
	// then leaves the queue once the gateway node reports that it was written (C13).
	Presettled bool
	// Resume is true if the client reattaches with a list of unsettled deliveries, which may be empty.
	// Deliveries that the link holds but the client does not list are sent again in full, as first deliveries.
	Resume    bool
	Unsettled []Unsettled
	// Filter is an encoded selector (docs/format/selector.md), or empty.
	Filter []byte
	// Dynamic creates a temporary address for the link. Address is then empty, and the answer has the generated
	// name.
	Dynamic  Dynamic
	Lifetime Lifetime // of that temporary address

	// The following fields need feature level 3.

	// SubscriptionID, if not zero, names the existing subscription in place of Subscription.Name. It must be the user's.
	SubscriptionID uint64
	// FilterText is the text of Filter, which a named subscription keeps.
	FilterText string
	// NoTakeOver refuses a second consumer of an unshared subscription, instead of ending the first.
	NoTakeOver bool

	// KeepMessages refuses the consumer if it would replace a durable subscription that has another topic, or has
	// messages. It needs feature level 5.
	KeepMessages bool
	// Disposal applies to the queue or durable subscription if this command creates it.
	Disposal Disposal
	// Bridge, if not nil, claims the link for a bridge, so that a refused claim creates no subscription. Its Link is that
	// of this command, and its Conn and Request are unused. It excludes Disposal, and needs feature level 5.
	Bridge *BridgeClaim
}

func (c *LinkOpen) extended() bool {
	return c.SubscriptionID != 0 || c.FilterText != "" || c.NoTakeOver || c.KeepMessages || !c.Disposal.IsZero() ||
		c.Bridge != nil
}

// KindLinkOpen is the kind of LinkOpen.
const KindLinkOpen Kind = 5

func init() { register[LinkOpen]() }

// Header implements Command.
func (c *LinkOpen) Header() Header {
	return Header{
		Kind: KindLinkOpen, Level: Level1, From: FromConn, Conn: c.Conn,
		Request: &c.Request, Answer: EffectLinkOpened,
	}
}

// NameSubject implements SubjectNamer.
func (c *LinkOpen) NameSubject(answer *Effect) { answer.Link = c.Link }

func (c *LinkOpen) level() uint32 {
	if c.KeepMessages || c.Bridge != nil {
		return Level5
	}
	return max(level3If(c.extended()), c.Disposal.level())
}

func (c *LinkOpen) append(dst []byte) []byte {
	dst = appendUint(dst, uint64(c.Conn))
	dst = appendUint(dst, c.Request)
	dst = appendUint(dst, uint64(c.Link))
	dst = append(dst, c.Session[:]...)
	dst = appendString(dst, c.Name)
	dst = appendString(dst, c.Address)
	dst = appendBool(dst, c.Create)
	dst = appendBool(dst, c.Presettled)
	dst = appendBool(dst, c.Resume)
	dst = appendUint(dst, uint64(len(c.Unsettled)))
	for _, u := range c.Unsettled {
		dst = appendUint(dst, uint64(u.Incarnation))
		dst = appendUint(dst, u.Ref.Message)
		dst = appendUint(dst, uint64(u.Ref.Attempt))
	}
	dst = appendBytes(dst, c.Filter)
	dst = append(dst, byte(c.Routing))
	dst = c.Subscription.append(dst)
	dst = append(dst, byte(c.Dynamic), byte(c.Lifetime))
	if c.extended() {
		dst = appendUint(dst, c.SubscriptionID)
		dst = appendString(dst, c.FilterText)
		dst = appendFlags(dst, c.NoTakeOver, c.KeepMessages, c.Bridge != nil)
	}
	if c.Bridge != nil {
		return c.Bridge.append(dst)
	}
	return c.Disposal.append(dst)
}

func (c *LinkOpen) decode(r *reader) {
	c.Conn = ConnID(r.Uint())
	c.Request = r.Uint()
	c.Link = r.uint32()
	r.Fill(c.Session[:])
	c.Name = r.Text()
	c.Address = r.Text()
	c.Create = r.bool()
	c.Presettled = r.bool()
	c.Resume = r.bool()
	n := r.Count(3)
	c.Unsettled = c.Unsettled[:0]
	for range n {
		u := Unsettled{Incarnation: Incarnation(r.Uint())}
		u.Ref = DeliveryRef{Message: r.Uint(), Attempt: r.uint32()}
		c.Unsettled = append(c.Unsettled, u)
	}
	c.Filter = r.Bytes()
	c.Routing = r.routing()
	c.Subscription.decode(r)
	c.Dynamic, c.Lifetime = Dynamic(r.Byte()), Lifetime(r.Byte())
	c.SubscriptionID, c.FilterText = 0, ""
	c.NoTakeOver, c.KeepMessages = false, false
	c.Disposal = Disposal{}
	c.Bridge = nil
	if r.more() {
		c.SubscriptionID = r.Uint()
		c.FilterText = r.Text()
		var isBridge bool
		r.flags("consumer", &c.NoTakeOver, &c.KeepMessages, &isBridge)
		if isBridge {
			c.Bridge = new(BridgeClaim)
			c.Bridge.decode(r)
		} else {
			c.Disposal = r.disposal()
		}
		r.needed(c.extended())
	}
}

// LinkEnd closes a consumer link after an AMQP Detach or End. There is no answer. The link's deliveries are
// handled as follows:
//
//   - Those that the gateway node has not written or not received return to the queue unchanged.
//   - Those enlisted in a transaction stay until it is decided.
//   - If Closed is true, the others return with first-acquirer cleared and the same delivery-count. Otherwise
//     they stay with the link until they are settled, or the session or connection ends (conformance.md row
//     69).
type LinkEnd struct {
	Conn   ConnID
	Link   uint32
	Closed bool
	// Terminus is true if the client itself closed the link. That also deletes a durable subscription that has
	// no other consumer (AMQP 2.6.4).
	Terminus bool
	// Received is as in LinkUnwritten.
	Received  uint64
	Unwritten []DeliveryRef
	Enlisted  []DeliveryRef
}

// KindLinkEnd is the kind of LinkEnd.
const KindLinkEnd Kind = 6

func init() { register[LinkEnd]() }

// Header implements Command.
func (c *LinkEnd) Header() Header {
	return Header{Kind: KindLinkEnd, Level: Level1, From: FromConn, Conn: c.Conn}
}

func (c *LinkEnd) append(dst []byte) []byte {
	dst = appendUint(dst, uint64(c.Conn))
	dst = appendUint(dst, uint64(c.Link))
	dst = appendBool(dst, c.Closed)
	dst = appendBool(dst, c.Terminus)
	dst = appendUint(dst, c.Received)
	dst = appendRefs(dst, c.Unwritten)
	return appendRefs(dst, c.Enlisted)
}

func (c *LinkEnd) decode(r *reader) {
	c.Conn = ConnID(r.Uint())
	c.Link = r.uint32()
	c.Closed = r.bool()
	c.Terminus = r.bool()
	c.Received = r.Uint()
	c.Unwritten = r.refs(c.Unwritten)
	c.Enlisted = r.refs(c.Enlisted)
}

// SenderOpen attaches a producer to an address. EffectSenderOpened answers it.
type SenderOpen struct {
	Conn    ConnID
	Request uint64
	Link    uint32 // as in LinkOpen
	// Session and Name identify a Numbered link across reconnects. Session is zero for other links.
	Session SessionID
	Name    string
	Address string
	Create  bool
	Routing Routing // as in LinkOpen
	// Numbered is true if the link's sends carry ascending numbers. The state keeps the last number and every
	// outcome other than accepted, so that it can answer a repeated send without storing it again (C9
	// transport).
	Numbered bool
	// Held lists the numbers of the sends that are still unsettled when the client reattaches. The answer has
	// the outcome of each.
	Held []uint64
	// Resends is true for a client that reattaches a link under the same name after a lost connection, and then
	// repeats its unanswered sends with the same message IDs, which are otherwise unique (C9 JMS resend). It
	// excludes Numbered.
	Resends bool
	// Dynamic and Lifetime are as in LinkOpen.
	Dynamic  Dynamic
	Lifetime Lifetime
}

// KindSenderOpen is the kind of SenderOpen.
const KindSenderOpen Kind = 7

func init() { register[SenderOpen]() }

// Header implements Command.
func (c *SenderOpen) Header() Header {
	return Header{
		Kind: KindSenderOpen, Level: Level1, From: FromConn, Conn: c.Conn,
		Request: &c.Request, Answer: EffectSenderOpened,
	}
}

// NameSubject implements SubjectNamer.
func (c *SenderOpen) NameSubject(answer *Effect) { answer.Link = c.Link }

func (c *SenderOpen) append(dst []byte) []byte {
	dst = appendUint(dst, uint64(c.Conn))
	dst = appendUint(dst, c.Request)
	dst = appendUint(dst, uint64(c.Link))
	dst = append(dst, c.Session[:]...)
	dst = appendString(dst, c.Name)
	dst = appendString(dst, c.Address)
	dst = appendBool(dst, c.Create)
	dst = append(dst, byte(c.Routing))
	dst = appendBool(dst, c.Numbered)
	dst = appendUints(dst, c.Held)
	dst = appendBool(dst, c.Resends)
	return append(dst, byte(c.Dynamic), byte(c.Lifetime))
}

func (c *SenderOpen) decode(r *reader) {
	c.Conn = ConnID(r.Uint())
	c.Request = r.Uint()
	c.Link = r.uint32()
	r.Fill(c.Session[:])
	c.Name = r.Text()
	c.Address = r.Text()
	c.Create = r.bool()
	c.Routing = r.routing()
	c.Numbered = r.bool()
	c.Held = r.uints(c.Held)
	c.Resends = r.bool()
	c.Dynamic, c.Lifetime = Dynamic(r.Byte()), Lifetime(r.Byte())
}

// SenderEnd closes a producer link. A link that is Closed never reattaches, so the state forgets its numbers or
// its resend window. For a numbered link, the gateway node proposes SenderEnd only in that case. Closed or not,
// the link counts as gone for the lifetime of a temporary address that it created. There is no answer.
type SenderEnd struct {
	Conn   ConnID
	Link   uint32
	Closed bool
}

// KindSenderEnd is the kind of SenderEnd.
const KindSenderEnd Kind = 8

func init() { register[SenderEnd]() }

// Header implements Command.
func (c *SenderEnd) Header() Header {
	return Header{Kind: KindSenderEnd, Level: Level1, From: FromConn, Conn: c.Conn}
}

func (c *SenderEnd) append(dst []byte) []byte {
	return appendBool(appendUint(appendUint(dst, uint64(c.Conn)), uint64(c.Link)), c.Closed)
}

func (c *SenderEnd) decode(r *reader) {
	c.Conn = ConnID(r.Uint())
	c.Link = r.uint32()
	c.Closed = r.bool()
}

// Allow adds to a consumer link's replicated credit, which limits how much the state may dispatch to it [3.4].
// The only answer is the deliveries.
type Allow struct {
	Conn     ConnID
	Link     uint32
	Messages uint32
	Bytes    uint64 // the last message may exceed it
	// Handlers needs feature level 12. It comes with the credit, so that it also reaches the links that were attached
	// before that level.
	Handlers Handlers
}

// Handlers says whether a consumer belongs to a worker, and how many messages that handles at once (C30).
type Handlers uint8

// The kinds of consumer.
const (
	NoWorker        Handlers = iota // it keeps its groups for as long as it is attached
	OneHandler                      // it owns a group only while it holds one of its messages
	SeveralHandlers                 // the same, and retries and groups take turns for it
)

// KindAllow is the kind of Allow.
const KindAllow Kind = 9

func init() { register[Allow]() }

// Header implements Command.
func (c *Allow) Header() Header {
	return Header{Kind: KindAllow, Level: Level1, From: FromConn, Conn: c.Conn}
}

func (c *Allow) level() uint32 {
	if c.Handlers != NoWorker {
		return Level12
	}
	return Level1
}

func (c *Allow) append(dst []byte) []byte {
	dst = appendUint(dst, uint64(c.Conn))
	dst = appendUint(dst, uint64(c.Link))
	dst = appendUint(dst, uint64(c.Messages))
	dst = appendUint(dst, c.Bytes)
	if c.Handlers != NoWorker {
		dst = append(dst, byte(c.Handlers))
	}
	return dst
}

func (c *Allow) decode(r *reader) {
	c.Conn = ConnID(r.Uint())
	c.Link = r.uint32()
	c.Messages = r.uint32()
	c.Bytes = r.Uint()
	c.Handlers = NoWorker
	if r.more() {
		if c.Handlers = Handlers(r.Byte()); c.Handlers > SeveralHandlers {
			r.Failf("unknown kind of worker %d", c.Handlers)
		}
		r.needed(c.Handlers != NoWorker)
	}
}

// Withdraw takes back all of a link's replicated credit. It returns the unwritten deliveries to the queue
// unchanged, including those that are dispatched before Withdraw is applied. The gateway node drops these,
// because they would otherwise reach the client ahead of earlier messages that returned to the queue [3.4].
// EffectWithdrawn answers it.
type Withdraw struct {
	Conn    ConnID
	Link    uint32
	Request uint64
	// Received is as in LinkUnwritten.
	Received  uint64
	Unwritten []DeliveryRef
}

// KindWithdraw is the kind of Withdraw.
const KindWithdraw Kind = 10

func init() { register[Withdraw]() }

// Header implements Command.
func (c *Withdraw) Header() Header {
	return Header{
		Kind: KindWithdraw, Level: Level1, From: FromConn, Conn: c.Conn,
		Request: &c.Request, Answer: EffectWithdrawn,
	}
}

// NameSubject implements SubjectNamer.
func (c *Withdraw) NameSubject(answer *Effect) { answer.Link = c.Link }

func (c *Withdraw) append(dst []byte) []byte {
	dst = appendUint(dst, uint64(c.Conn))
	dst = appendUint(dst, uint64(c.Link))
	dst = appendUint(dst, c.Request)
	dst = appendUint(dst, c.Received)
	return appendRefs(dst, c.Unwritten)
}

func (c *Withdraw) decode(r *reader) {
	c.Conn = ConnID(r.Uint())
	c.Link = r.uint32()
	c.Request = r.Uint()
	c.Received = r.Uint()
	c.Unwritten = r.refs(c.Unwritten)
}

// appendUints encodes each number as the difference from the previous one.
func appendUints(dst []byte, v []uint64) []byte {
	dst = appendUint(dst, uint64(len(v)))
	var last uint64
	for _, n := range v {
		dst = appendInt(dst, int64(n-last))
		last = n
	}
	return dst
}

func (r *reader) uints(into []uint64) []uint64 {
	n := r.Count(1)
	into = into[:0]
	var last uint64
	for range n {
		last += uint64(r.Int())
		into = append(into, last)
	}
	return into
}
