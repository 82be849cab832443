package frontend

import "github.com/oncemq/oncemq/internal/protocol/core"

// confirmations serves a session with a confirmation window. Its client keeps each packet until it is confirmed, and
// older clients then report an asynchronous send as done. So a packet is confirmed only once it is applied, or is part
// of the open transaction.
type confirmations struct {
	s  *session
	on bool
	// restoring is set while a client rebuilds the session after a failover. It does not keep those packets.
	restoring bool
	// received and confirmed count packets.
	received, confirmed int64
	// unapplied is set if a packet has proposed a command since the last wait for the log began.
	unapplied, waiting bool
}

func (x *confirmations) count(packet core.Packet) {
	if !x.on {
		return
	}
	if p, ok := packet.(*core.Metadata); ok && !p.WantsReply {
		return
	}
	if x.restoring = x.restoring && restores(packet); !x.restoring {
		x.received++
	}
}

// restores reports whether a packet is of a kind with which a client rebuilds a session.
func restores(packet core.Packet) bool {
	switch p := packet.(type) {
	case *core.CreateQueue:
		return !p.WantsReply
	case *core.CreateConsumer:
		return !p.WantsReply
	case *core.XACall:
		return p.Op == core.TypeXAFailed
	case *core.ConsumerCredit, *core.Start:
		return true
	}
	return false
}

// send confirms what has been handled, after a wait for the log if that includes sends.
func (x *confirmations) send() {
	s := x.s
	if x.waiting || x.received == x.confirmed || len(s.backlog.frames) > 0 {
		return // packets can have overtaken those in a backlog
	}
	through := x.received
	if !x.unapplied {
		x.confirm(through)
		return
	}
	x.waiting, x.unapplied = true, false
	s.c.gw.Sync(func() {
		x.waiting = false
		x.confirm(through)
		s.endBatch()
	})
}

// confirm confirms the first n packets.
func (x *confirmations) confirm(n int64) {
	if n > x.confirmed && !x.s.c.gw.Done() {
		x.confirmed = n
		x.s.c.write(x.s.channel, &core.Confirmed{Command: int32(n - 1)})
	}
}
