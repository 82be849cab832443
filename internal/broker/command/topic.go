package command

// Routing is what an address does with a message: an address has one for good.
type Routing uint8

const (
	// AnyRouting is what the address has; where it is made, Anycast.
	AnyRouting Routing = iota
	// Anycast is a queue: one of its consumers gets the message.
	Anycast
	// Multicast is a topic: each of its subscriptions gets the message.
	Multicast
)

// String implements fmt.Stringer: "queue", "topic", or "address".
func (r Routing) String() string {
	switch r {
	case Anycast:
		return "queue"
	case Multicast:
		return "topic"
	case AnyRouting:
	}
	return "address"
}

// Subscription is what a consumer of a topic reads (conformance.md rows 73 to 79). Without Durable and Shared it is the
// link's own, and ends with it. The others have an identity, of the principal, the container-id unless Global, the
// name, and whether they are durable; the first consumer makes it, with its selector.
type Subscription struct {
	// Durable: it stays without consumers, until one closes its link for good.
	Durable bool
	// Shared: any number of consumers get each message together once. Otherwise a newcomer takes the link of the one before it.
	Shared bool
	// Global: of all containers of the principal.
	Global bool
	// NoLocal: what connections of this container-id send isn't for it.
	NoLocal bool
	// Existing: one that is there, named as in address::queue; none is made. Durable, Shared and Global each say that it is so; where they are false it may be either way.
	Existing bool
	// Name is at most 4,096 bytes; of one that has an identity at least one.
	Name string
}

// Named says that the subscription has an identity.
func (s *Subscription) Named() bool { return s.Durable || s.Shared }

func (s *Subscription) append(dst []byte) []byte {
	flags := byte(0)
	for i, set := range [...]bool{s.Durable, s.Shared, s.Global, s.NoLocal, s.Existing} {
		if set {
			flags |= 1 << i
		}
	}
	return appendString(append(dst, flags), s.Name)
}

func (s *Subscription) decode(r *reader) {
	flags := r.Byte()
	if flags > 31 {
		r.Failf("unknown subscription flags")
	}
	s.Durable, s.Shared, s.Global, s.NoLocal = flags&1 != 0, flags&2 != 0, flags&4 != 0, flags&8 != 0
	s.Existing = flags&16 != 0
	s.Name = r.Text()
}

func (r *reader) routing() Routing {
	x := Routing(r.Byte())
	if x > Multicast {
		r.Failf("unknown routing type")
	}
	return x
}
