package amqp

import "github.com/oncemq/oncemq/internal/message"

// The extension for bridges (docs/reference/amqp-extensions.md).
const (
	// CapOncemqBridge, in Begin, asks for a session window that is wide enough for a long line.
	CapOncemqBridge message.Symbol = "oncemq:bridge-1"
	// PropBridge, in Attach.Properties, holds a BridgeClaim. In the reply it holds a BridgeGrant. In Open.Properties
	// it replaces PropNonce, as binary. In the Flow that ends a drain it holds a command.SourceStatus, as a ubyte.
	PropBridge message.Symbol = "oncemq:bridge"
	// PropAwaitsTarget, in the Attach.Properties of a sender, is true if a missing target must not be created.
	PropAwaitsTarget message.Symbol = "oncemq:awaits-target"
	// ErrCondBridgeDiverged refuses a bridge whose ends no longer agree on what has crossed.
	ErrCondBridgeDiverged message.Symbol = "oncemq:bridge:diverged"
)

// Product is the value of PropProduct in a node's Open. By it a bridge knows even a node that is too old for bridges.
const Product = "OncemQ"

// BridgeWindow is the incoming window of a bridge's session, in transfer frames.
const BridgeWindow = 1 << 15

// BridgeClaim asks to make a link the source or the target of a bridge. Its fields are those of command.BridgeClaim.
type BridgeClaim struct {
	Name                  string
	Generation, Run, Last uint64
	Numbered, Final       bool
	Key, Cluster          message.UUID
}

// Properties returns the claim as the properties of an Attach.
func (c *BridgeClaim) Properties() message.Map {
	list := message.List{c.Name, c.Generation, c.Run, c.Last, c.Numbered, c.Final, c.Key, c.Cluster}
	return message.Map{{Key: PropBridge, Value: list}}
}

// ParseBridgeClaim reads the value of PropBridge, and returns false if it is malformed.
func ParseBridgeClaim(v any) (c BridgeClaim, ok bool) {
	list, _ := v.(message.List)
	ok = item(list, 0, &c.Name) && item(list, 1, &c.Generation) && item(list, 2, &c.Run) && item(list, 3, &c.Last) &&
		item(list, 4, &c.Numbered) && item(list, 5, &c.Final) &&
		(len(list) == 6 || (item(list, 6, &c.Key) && item(list, 7, &c.Cluster)))
	return c, ok
}

// BridgeGrant answers a BridgeClaim with the number of the last message that has crossed, and the cluster's ID.
type BridgeGrant struct {
	Last    uint64
	Cluster message.UUID
	Keyed   bool // the cluster has stored the claim's key
}

// Properties returns the grant as the properties of an Attach.
func (g BridgeGrant) Properties() message.Map {
	return message.Map{{Key: PropBridge, Value: message.List{g.Last, g.Cluster, g.Keyed}}}
}

// ParseBridgeGrant finds the grant in the properties of an Attach, and returns false if there is none.
func ParseBridgeGrant(properties message.Map) (g BridgeGrant, ok bool) {
	v, _ := properties.Lookup(string(PropBridge))
	list, _ := v.(message.List)
	ok = item(list, 0, &g.Last) && item(list, 1, &g.Cluster) && (len(list) == 2 || item(list, 2, &g.Keyed))
	return g, ok
}

func item[T any](list message.List, at int, into *T) (ok bool) {
	if at < len(list) {
		*into, ok = list[at].(T)
	}
	return ok
}
