package amqp

import "github.com/oncemq/oncemq/internal/message"

// Target is the end of a link that messages go to (3.5.4).
type Target struct {
	// Address is the node's address. It is unset in a request for a dynamic node, and for the anonymous relay.
	Address message.Opt[string]
	// Durable, ExpiryPolicy and Timeout are as in Source.
	Durable      TerminusDurability
	ExpiryPolicy message.Symbol
	Timeout      uint32
	// Dynamic asks the peer to create a node. DynamicNodeProperties describe it; see LifetimePolicyOf.
	Dynamic               bool
	DynamicNodeProperties message.Map
	// Capabilities are extensions, such as CapQueue.
	Capabilities []message.Symbol
}

// AppendAMQP implements [message.Composite].
func (x *Target) AppendAMQP(dst []byte) []byte {
	w := openList(dst, codeTarget)
	w.OptStr(x.Address)
	w.UintOr(uint32(x.Durable), 0)
	w.SymOr(x.ExpiryPolicy, ExpirySessionEnd)
	w.UintOr(x.Timeout, 0)
	w.BoolOr(x.Dynamic, false)
	w.Map(x.DynamicNodeProperties)
	w.Syms(x.Capabilities)
	return w.Close()
}

func (x *Target) decode(r *reader) {
	l := r.OpenList("target", 7)
	x.Address = r.OptStr(&l, "address")
	x.Durable = TerminusDurability(r.UintMax(&l, "durable", 2))
	x.ExpiryPolicy = r.expiry(&l)
	x.Timeout = r.UintOr(&l, "timeout", 0)
	x.Dynamic = r.BoolOr(&l, "dynamic", false)
	x.DynamicNodeProperties = r.Map(&l, "dynamic-node-properties")
	x.Capabilities = r.Syms(&l, "capabilities")
	r.CloseList(&l)
}
