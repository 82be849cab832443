package state

import (
	"bytes"

	"github.com/oncemq/oncemq/internal/broker/command"
	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/message/forward"
)

// An overlay holds annotations that are merged over a message's own when it is delivered. In a topic, each delivery
// can have its own. mi and di are the slab indexes of a message and of a delivery.

// overlayOf returns the annotations that are merged over a message's own for the consumers of s, or nil.
func (dl *deliveryTable) overlayOf(s *subscription, mi uint32) []byte {
	if s.ofTopic() {
		if own := dl.overlays[dl.of(s, mi)]; own != nil {
			return own
		}
	}
	return dl.store.overlays[mi] // a topic's message has one only if an operator moved it there from a queue
}

// annotate merges a consumer's annotations into a message's overlay. In a topic, only the delivery's own
// subscription sees them.
func (dl *deliveryTable) annotate(s *subscription, di uint32, annotations []byte) {
	mi := dl.records.At(di).message
	overlay, complete := forward.Merge(dl.overlayOf(s, mi), annotations, dl.cluster.has(command.KeepsHistory))
	if !dl.cluster.has(command.HistoryOutranksAnnotations) {
		overlay = msgcodec.MergeOverlay(dl.overlayOf(s, mi), annotations)
	} else if !complete {
		return // a dead letter would lose its history, and get its old expiry back
	}
	dl.replaceOverlay(s, di, bytes.Clone(overlay))
}

// replaceOverlay sets the result of overlayOf for a delivery of s, and owns overlay afterwards. nil changes nothing.
func (dl *deliveryTable) replaceOverlay(s *subscription, di uint32, overlay []byte) {
	switch {
	case overlay == nil:
	case s.ofTopic():
		dl.setOverlay(di, overlay)
		dl.mark(di)
	default:
		dl.store.replaceOverlay(s.address, dl.records.At(di).message, overlay)
	}
}

// noteLastError keeps the description of a failure in a delivery's overlay, unless it is empty.
func (dl *deliveryTable) noteLastError(s *subscription, di uint32, description string) {
	if description != "" {
		var m msgcodec.MapBuilder
		m.Text(annotationLastError, truncate(description, maxDescription))
		dl.annotate(s, di, m.Bytes())
	}
}

// lastError returns the last description of a failure that the overlay has, or "".
func (dl *deliveryTable) lastError(s *subscription, mi uint32) string {
	return string(msgcodec.Encoded(dl.overlayOf(s, mi)).Lookup(annotationLastError).Name())
}

// setOverlay replaces a delivery's own overlay. nil removes it.
func (dl *deliveryTable) setOverlay(di uint32, overlay []byte) {
	change := overlayWeight(overlay) - overlayWeight(dl.overlays[di]) // may wrap around, and then subtracts
	dl.usage.overlays += change
	if dl.records.At(di).link != 0 {
		dl.usage.held += change
	}
	if overlay == nil {
		dl.overlays.forget(dl.totals, di)
	} else {
		dl.overlays.keep(dl.totals, di, overlay)
	}
}

// overlayWeight returns the cost of a subscription's own overlay, which is empty if there is none.
func overlayWeight(overlay []byte) uint64 {
	if len(overlay) == 0 {
		return 0
	}
	return overlayCost + uint64(len(overlay))
}
