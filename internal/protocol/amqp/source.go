package amqp

import "github.com/oncemq/oncemq/internal/message"

// Source is the end of a link that messages come from (3.5.3).
type Source struct {
	// Address is the node's address. It is unset in a request for a dynamic node.
	Address message.Opt[string]
	// Durable determines what outlives the link. ExpiryPolicy determines when the expiry timer starts, and
	// Timeout is its length in seconds. An empty policy means session-end, which decoding fills in.
	Durable      TerminusDurability
	ExpiryPolicy message.Symbol
	Timeout      uint32
	// Dynamic asks the peer to create a node. DynamicNodeProperties describe it; see LifetimePolicyOf.
	Dynamic               bool
	DynamicNodeProperties message.Map
	// DistributionMode is DistributionMove, DistributionCopy or empty.
	DistributionMode message.Symbol
	// Filter is the filter set. The client chooses its keys, and its values are usually *message.Described.
	Filter message.Map
	// DefaultOutcome applies to deliveries that are settled without an outcome. Outcomes lists the ones that
	// may be used.
	DefaultOutcome DeliveryState
	Outcomes       []message.Symbol
	// Capabilities are extensions, such as CapQueue.
	Capabilities []message.Symbol
}

// AppendAMQP implements [message.Composite].
func (x *Source) AppendAMQP(dst []byte) []byte {
	w := openList(dst, codeSource)
	w.OptStr(x.Address)
	w.UintOr(uint32(x.Durable), 0)
	w.SymOr(x.ExpiryPolicy, ExpirySessionEnd)
	w.UintOr(x.Timeout, 0)
	w.BoolOr(x.Dynamic, false)
	w.Map(x.DynamicNodeProperties)
	w.SymOr(x.DistributionMode, "")
	w.Map(x.Filter)
	w.state(x.DefaultOutcome)
	w.Syms(x.Outcomes)
	w.Syms(x.Capabilities)
	return w.Close()
}

func (x *Source) decode(r *reader) {
	l := r.OpenList("source", 11)
	x.Address = r.OptStr(&l, "address")
	x.Durable = TerminusDurability(r.UintMax(&l, "durable", 2))
	x.ExpiryPolicy = r.expiry(&l)
	x.Timeout = r.UintOr(&l, "timeout", 0)
	x.Dynamic = r.BoolOr(&l, "dynamic", false)
	x.DynamicNodeProperties = r.Map(&l, "dynamic-node-properties")
	x.DistributionMode = r.Sym(&l, "distribution-mode")
	x.Filter = r.Map(&l, "filter")
	x.DefaultOutcome = r.outcome(&l, "default-outcome")
	x.Outcomes = r.Syms(&l, "outcomes")
	x.Capabilities = r.Syms(&l, "capabilities")
	r.CloseList(&l)
}
