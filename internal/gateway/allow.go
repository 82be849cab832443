package gateway

import (
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// The policy for replicated credit [3.4].
const (
	// maxAllowed limits one consumer's replicated credit in messages.
	maxAllowed = 1000
	// maxUnwritten limits, in bytes, a consumer's replicated credit together with its unwritten messages.
	maxUnwritten = 8 << 20
	// surplusTime is how long replicated credit may exceed the client's credit [4.6].
	surplusTime = time.Second
	// stuckTime is how long a write may wait, or the replica lag, before replicated credit is withdrawn [3.4, 3.5].
	stuckTime = 2 * time.Second
)

// replicatedCredit is the credit that the state holds for a consumer. It limits what the state may dispatch to
// it.
type replicatedCredit struct {
	// messages and bytes are the totals of all proposed Allow commands, minus the messages dispatched since.
	messages, bytes int
	withdrawing     bool
	// proposed counts the Allow commands, and confirmed those that are known to be applied.
	proposed, confirmed int
	surplusSince        time.Time // when it began to exceed the client's credit
}

// markDirty schedules a review of the consumer's replicated credit and drain for the next Flush.
func (k *Consumer) markDirty() {
	if !k.inDirty {
		k.inDirty = true
		k.c.out.dirty = append(k.c.out.dirty, k)
	}
}

func (o *outflow) review() {
	for i := 0; i < len(o.dirty); i++ { // the list can grow meanwhile
		k := o.dirty[i]
		k.inDirty = false
		switch {
		case k.Detached() || o.c.records.closed:
		case k.browser != nil:
			k.browser.step()
		case k.phase == consumerOpen && !k.finder:
			k.allow()
			k.stepDrain()
			k.followBatch()
		case k.earlyCredit && !k.drain.on:
			k.allow() // the state ignores it if it refuses the consumer
		}
	}
	o.dirty = o.dirty[:0]
}

// stalled reports whether the socket is stuck or this replica lags, so that consumers should get no messages.
func (o *outflow) stalled() bool {
	return o.stuckFor(stuckTime) || o.c.log.Lag() > stuckTime
}

// stuckFor reports whether a write has waited for the socket for longer than d.
func (o *outflow) stuckFor(d time.Duration) bool {
	return !o.stuckSince.IsZero() && o.c.now.Sub(o.stuckSince) > d
}

// takes returns how many deliveries the client accepts now.
func (k *Consumer) takes() int { return int(min(k.port.Credit(), k.port.Window())) }

// unsettledLeft returns how many more unsettled deliveries the consumer may have.
func (k *Consumer) unsettledLeft() int {
	if k.late >= maxLate || k.c.log.HoldsTooMuch(k.c.id, k.link) {
		return 0
	}
	limit := MaxUnsettled + min(k.unsettledInTx, command.MaxTxOperations)
	if k.settlesAtCommit && k.c.has(command.HoldsWholeTransaction) {
		limit = MaxUnsettled + command.MaxTxOperations
	}
	return limit - k.port.Unsettled() - len(k.outbox.sending) - k.outbox.queue.len()
}

// wants returns how large the replicated credit should be.
func (k *Consumer) wants() (messages, bytes int) {
	messages = min(min(k.takes(), maxAllowed)-k.outbox.queue.len(), k.unsettledLeft())
	bytes = k.batchRoom(maxUnwritten - k.outbox.queueBytes - k.outbox.sendingBytes)
	return max(0, messages), max(0, bytes)
}

// noteSurplus records the time at which the replicated credit and the queued messages began to exceed what the
// client accepts.
func (k *Consumer) noteSurplus(wanted int) {
	switch a := &k.replicated; {
	case a.messages <= wanted && k.outbox.queue.len() <= k.takes():
		a.surplusSince = time.Time{}
	case a.surplusSince.IsZero():
		a.surplusSince = k.c.now
		k.c.wakeBy(k.c.now.Add(surplusTime))
	}
}

// allow tops the replicated credit up once half is used. A drain tops it up at once, because it asks for everything.
func (k *Consumer) allow() {
	c, a := k.c, &k.replicated
	if k.windsDown() {
		if a.messages > 0 || k.outbox.queue.len() > 0 {
			k.Withdraw()
		}
		return
	}
	messages, bytes := k.wants()
	k.noteSurplus(messages)
	if a.withdrawing || messages == 0 || bytes == 0 || c.out.stalled() {
		return
	}
	more, moreBytes := max(0, messages-a.messages), max(0, bytes-a.bytes)
	enough, enoughBytes := a.messages > messages/2 || more == 0, a.bytes > bytes/2 || moreBytes == 0
	if k.drain.on {
		enough, enoughBytes = more == 0, a.bytes > 0 || moreBytes == 0
	}
	if enough && enoughBytes {
		return
	}
	a.proposed++
	a.messages += more
	a.bytes += moreBytes
	cmd := &c.records.scratch.allow
	*cmd = command.Allow{Conn: c.id, Link: k.link, Messages: uint32(more), Bytes: uint64(moreBytes)}
	if k.handlers != command.NoWorker && c.has(command.WorkersShareGroups) {
		cmd.Handlers = k.handlers
	}
	c.records.add(cmd)
	if k.drain.on {
		k.fence()
	}
}

// Withdraw takes back the consumer's replicated credit, and returns the messages that have not started to be written.
// The gateway does this by itself a second after the client has reduced its credit. An adapter calls it if the messages
// must be back in order before the settlements that follow.
func (k *Consumer) Withdraw() {
	c := k.c
	if k.replicated.withdrawing || k.phase != consumerOpen || k.browser != nil || c.records.closed {
		return
	}
	k.recall()
	s := &c.records.scratch
	s.refs = k.outbox.withdraw(s.refs[:0])
	k.replicated.withdrawing = true
	s.withdraw = command.Withdraw{Conn: c.id, Link: k.link, Received: k.outbox.received, Unwritten: s.refs}
	s.withdraw.Request = c.expect(request{effect: command.EffectWithdrawn, answer: onWithdrawn, consumer: k})
	c.records.add(&s.withdraw)
}

// WithdrawUnwanted calls Withdraw if the client has no credit and could still get messages, as after a drain. Such a
// message would overtake those that the client returns. The gateway does this by itself before each return.
func (k *Consumer) WithdrawUnwanted() {
	if k.port.Credit() == 0 && (k.replicated.messages > 0 || k.outbox.queue.len() > 0) {
		k.Withdraw()
	}
}

func onWithdrawn(r request, _ *command.Effect) {
	a := &r.consumer.replicated
	a.withdrawing = false
	a.messages = 0
	a.bytes = 0
	a.surplusSince = time.Time{}
	r.consumer.markDirty()
}

// audit withdraws replicated credit and messages that the consumers have kept for too long. It returns when to
// check again, or the zero time.
func (o *outflow) audit() (next time.Time) {
	stalled := o.stalled()
	for _, k := range inOrder(o.consumers) {
		if k.phase != consumerOpen {
			continue
		}
		if k.outbox.queue.len() > 0 || k.awaitsSupply() {
			k.wake()
			next = earliest(next, o.c.now.Add(watchTick))
		}
		if k.browser != nil {
			continue
		}
		wanted, _ := k.wants()
		k.noteSurplus(wanted)
		a := &k.replicated
		switch {
		case stalled && (a.messages > 0 || k.outbox.queue.len() > 0):
			k.Withdraw()
		case stalled, a.surplusSince.IsZero(), a.withdrawing:
		case !a.surplusSince.Add(surplusTime).After(o.c.now):
			k.Withdraw()
		default:
			next = earliest(next, a.surplusSince.Add(surplusTime))
		}
	}
	return next
}

// awaitsSupply reports whether the client wants messages, and nothing that is under way would bring it any.
func (k *Consumer) awaitsSupply() bool {
	supplied := k.replicated.messages > 0 && k.replicated.bytes > 0
	if k.browser != nil {
		supplied = k.browser.waiting || k.browser.empty
	}
	return k.drain.on || (!supplied && k.takes() > 0)
}
