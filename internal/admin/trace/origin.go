package trace

import (
	"cmp"
	"strings"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/message/forward"
)

// Origin says where a message was first stored. Moves and subscriptions do not change it.
type Origin struct {
	// MessageID is the encoded ID, or empty if it has none.
	MessageID string
	Address   string
	Position  uint64
	// Incarnation is that of Address. It is 0 once the message has moved, which does not keep it.
	Incarnation uint64
	// Replay names the replay that made the message, if any.
	Replay string
	// PassedOn is set if a route, a wildcard or a bridge brought it to Address. Those keep no position, so nothing tells
	// which of several messages with one ID it came of.
	PassedOn bool
}

// Origin returns the origin of the step's message.
func (x *Step) Origin() Origin {
	h, overlay := message.SplitHead(x.Head), message.Encoded(x.Located.Overlay)
	o := Origin{
		MessageID: string(h.MessageID()), Address: x.Address, Position: cmp.Or(x.Record.Position, x.position),
		Incarnation: cmp.Or(x.Record.Incarnation, uint64(x.Incarnation)),
	}
	route := overlay.Lookup(forward.OriginalAddress)
	if position, hasMoved := overlay.Lookup(forward.OriginalID).Bits64(); hasMoved {
		o.Address, _, _ = strings.Cut(string(overlay.Lookup(forward.OriginalQueue).Name()), "::")
		o.Position, o.Incarnation = position, 0
		deaths, _ := message.ScanList(overlay.Lookup(forward.DeathAnnotation))
		route = deaths.NextEncoded().Lookup("routed-from")
	}
	bridges := message.SectionValue(h.MessageAnnotations).Lookup(forward.PathAnnotation)
	o.PassedOn = route != nil || bridges != nil || command.IsWildcard(o.Address)
	// Any sender can set the property, so it counts only together with the broker's mark.
	if overlay.Lookup(forward.ReplayAnnotation) != nil {
		o.Replay = string(h.Property(forward.ReplayProperty).Name())
	}
	return o
}

// routedFrom returns the address from which a route has brought the message to its queue, or "".
func (x *Step) routedFrom() string {
	overlay := message.Encoded(x.Located.Overlay)
	if overlay.Lookup(forward.OriginalID) != nil { // it has moved since
		return ""
	}
	return string(overlay.Lookup(forward.OriginalAddress).Name())
}

// Is reports whether both are origins of one message.
func (o Origin) Is(other Origin) bool {
	if o.Incarnation == 0 || other.Incarnation == 0 {
		o.Incarnation = other.Incarnation
	}
	return o == other
}
