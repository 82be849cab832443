package frontend

import (
	"fmt"
	"slices"
	"time"

	"github.com/oncemq/oncemq/internal/protocol/core"
)

// creditWait is how long a forced delivery waits for credit that the client owes.
const creditWait = time.Second

// force starts a forced delivery, with which receiveNoWait and browsers ask for the messages that are available now.
//
// The client returns credit on another thread, so its request can overtake that credit. An overdrawn consumer therefore
// waits for it. A marker at once would tell the application that the queue is empty.
func (k *consumer) force(sequence int64) {
	c := k.s.c
	k.forced = sequence
	if k.postponedAt.IsZero() {
		k.postponedAt = c.gw.Now()
		k.continueForced()
		if !k.postponedAt.IsZero() && !slices.Contains(c.postponed, k) {
			c.postponed = append(c.postponed, k)
		}
	}
}

// continueForced starts a postponed forced delivery, unless it must wait longer.
func (k *consumer) continueForced() {
	lacksCredit := k.balance < 0 && !k.unlimited
	if k.postponedAt.IsZero() || (lacksCredit && k.s.c.gw.Now().Sub(k.postponedAt) < creditWait) {
		return
	}
	k.postponedAt = time.Time{}
	k.gw.Flow(true)
}

// reviewPostponed starts the forced deliveries whose credit has not come in time.
func (c *conn) reviewPostponed() {
	c.postponed = slices.DeleteFunc(c.postponed, func(k *consumer) bool {
		k.continueForced()
		return k.postponedAt.IsZero()
	})
}

func (k *consumer) awaitsMarker() bool { return k.gw.Draining() || !k.postponedAt.IsZero() }

// Drained sends the marker that ends a forced delivery. Without it the client would wait for ever.
func (k *consumer) Drained() {
	k.s.writeMarker(k.id, k.from.Address(k.s.c.codec.Version), k.forced)
}

func (s *session) writeMarker(consumer int64, address string, sequence int64) {
	if address == "" {
		address = fmt.Sprint("consumer-", consumer)
	}
	s.c.write(s.channel, &core.Receive{Message: core.Marker(address, sequence), Consumer: consumer})
}
