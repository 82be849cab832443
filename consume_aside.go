package oncemq

import (
	"context"
	"maps"
	"time"

	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// maxAside is how many requests a worker of Reply sets aside before it waits for them.
const maxAside = 100

// pile is a request that is set aside until its next attempt, followed by the later requests of its group.
type pile struct {
	due time.Time
	// deliveries is empty once they are back in the queue. It is guarded by the driver's mu.
	deliveries []*Delivery
}

func (p *pile) isReleased() bool { return len(p.deliveries) == 0 }

// setAside releases d after wait, and lets the worker go on meanwhile.
func (w *worker) setAside(d *Delivery, wait time.Duration) {
	p := &pile{due: time.Now().Add(wait), deliveries: []*Delivery{d}}
	if group := d.Message.GroupID; group != "" {
		w.piles[group] = p
	}
	w.aside.Add(1)
	time.AfterFunc(wait, func() {
		w.c.d.do(func() {
			for _, d := range p.deliveries {
				d.inner.Settle(&amqp.Released{})
				w.aside.Add(-1)
			}
			p.deliveries = nil
		})
	})
}

// followPile reports whether d would overtake a request of its group that is set aside. If so, it takes care of d.
// The worker must call it for every delivery.
//
// A delivery may be on its way while its group's pile is released, so it is released too. Only the first one after the
// release can be, because the worker's prefetch is 1 while it has piles.
func (w *worker) followPile(ctx context.Context, d *Delivery) bool {
	if len(w.piles) == 0 {
		return false
	}
	p := w.piles[d.Message.GroupID]
	w.c.d.do(func() {
		maps.DeleteFunc(w.piles, func(_ string, other *pile) bool { return other.isReleased() })
		switch {
		case p == nil:
		case p.isReleased():
			d.inner.Settle(&amqp.Released{})
		default:
			p.deliveries = append(p.deliveries, d)
			w.aside.Add(1)
		}
	})
	if p != nil && w.aside.Load() > maxAside {
		pause(ctx, time.Until(p.due))
	}
	return p != nil
}
