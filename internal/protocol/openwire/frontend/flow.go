package frontend

import (
	"slices"
	"time"

	"github.com/oncemq/oncemq/internal/protocol/openwire"
)

// maxPullWait keeps a pull's time-out from overflowing.
const maxPullWait = 365 * 24 * time.Hour

// pull is the request for one message of a consumer without prefetch.
type pull struct {
	wanted bool
	// until is when it stops waiting, or zero for never. It then still gets a message that is available.
	until time.Time
	timed bool // the consumer is in consumerTable.timed
}

func (p *pull) due(now time.Time) bool { return p.wanted && !p.until.IsZero() && !p.until.After(now) }

func (t *consumerTable) onPull(r *request, p *openwire.MessagePull) {
	r.ok()
	k := t.byID[linkOf(p.Consumer)]
	if k == nil || k.browser || k.prefetch > 0 {
		return
	}
	k.pull.wanted, k.pull.until = true, time.Time{}
	if p.Timeout != 0 {
		wait := min(max(p.Timeout, 0), maxPullWait.Milliseconds())
		k.pull.until = t.c.gw.Now().Add(time.Duration(wait) * time.Millisecond)
	}
	if p.Timeout > 0 {
		t.c.gw.WakeBy(k.pull.until)
		if !k.pull.timed {
			k.pull.timed = true
			t.timed = append(t.timed, k)
		}
	}
	k.flow()
}

// onControl sets the prefetch of a consumer, which a client may restore with none.
func (t *consumerTable) onControl(r *request, p *openwire.ConsumerControl) {
	if k := t.byID[linkOf(p.Consumer)]; k != nil {
		k.prefetch = int(p.Prefetch)
		k.flow()
	}
	r.ok()
}

func (t *consumerTable) tick(now time.Time) {
	for _, k := range t.timed {
		k.pull.timed = !k.closed && k.pull.wanted && k.pull.until.After(now)
		if k.pull.timed {
			t.c.gw.WakeBy(k.pull.until)
		} else {
			k.flow()
		}
	}
	t.timed = slices.DeleteFunc(t.timed, func(k *consumer) bool { return !k.pull.timed })
}

// flow tells the gateway that the consumer's credit may have changed.
func (k *consumer) flow() {
	switch {
	case !k.open || k.closed || k.browsed:
	case !k.browser:
		k.gw.Flow(k.pull.due(k.c.gw.Now()))
	case !k.gw.Draining(): // each new drain needs a read barrier
		k.gw.Flow(true)
	}
}

func (k *consumer) Credit() uint32 {
	if k.closed || k.browsed {
		return 0
	}
	credit := max(0, k.prefetch-k.held.buffered)
	if k.pull.wanted || (k.browser && k.held.buffered == 0) {
		credit = max(credit, 1)
	}
	return uint32(credit + k.held.expected)
}

func (k *consumer) Window() uint32 { return k.Credit() }

func (k *consumer) Unsettled() int {
	if k.browser {
		return 0 // the limit on unsettled deliveries would look like the end of the queue
	}
	return k.held.count
}

// Drained ends a browser or a pull that has credit left, with an empty dispatch.
func (k *consumer) Drained() {
	switch {
	case k.browser && k.Credit() > 0:
		k.browsed = true
	case k.pull.wanted:
		k.pull.wanted = false
		k.gw.WithdrawUnwanted()
	default:
		return
	}
	k.c.write(&openwire.MessageDispatch{Consumer: k.id, Destination: k.from})
}
