package frontend

import "github.com/oncemq/oncemq/internal/protocol/openwire"

// maxSeen limits replay.seen. Further commands count as lost.
const maxSeen = 1 << 16

// replay tells which transactions a reconnected client may have begun on an earlier connection. It replays those
// without their acknowledgements, and marks neither them nor the end of the replay. The zero value is for a first
// connection.
type replay struct {
	c *conn
	// possible is set until a command shows that the replay is over. Time cannot, because the input can be delayed.
	possible bool
	// seen has the command IDs of this connection, as long as they may be needed.
	seen map[int32]bool
	// suspects counts the open transactions that began while possible was set, and rollbacks those requested meanwhile.
	suspects  int
	rollbacks calls
}

func (r *replay) start(c *conn) {
	*r = replay{c: c, possible: true, seen: make(map[int32]bool)}
}

// observe takes note of a command before it is handled.
func (r *replay) observe(p openwire.Command) {
	if r.seen == nil {
		return
	}
	if r.possible && r.endedBefore(p) {
		r.possible = false
	}
	id := p.Head().CommandID
	// A client's own heartbeats have no number, but the .NET client numbers its echoes of ours.
	numbered := id != 0 || p.Type() != openwire.TypeKeepAliveInfo
	if !r.possible && r.suspects == 0 {
		r.seen = nil
	} else if len(r.seen) < maxSeen && numbered {
		r.seen[id] = true
	}
}

// endedBefore reports whether a client sends a command only after it has replayed all its transactions.
func (r *replay) endedBefore(p openwire.Command) bool {
	switch p := p.(type) {
	case *openwire.MessageAck, *openwire.MessagePull, *openwire.ConsumerControl, *openwire.Response:
		return true
	case *openwire.Message:
		return p.Transaction.IsZero()
	case *openwire.RemoveInfo:
		_, producer := p.Object.(openwire.ProducerID)
		return !producer
	case *openwire.KeepAliveInfo:
		// A client sends a heartbeat only after it has had nothing to write for a whole period.
		return true
	case *openwire.TransactionInfo:
		if p.Op == openwire.TxRollback {
			return r.rollbacks.add(r.c.txs.lookUp(p.Transaction)) // a replay has only those that are unanswered
		}
		return p.Op == openwire.TxCommitOnePhase || p.Op == openwire.TxRecover
	}
	return false
}

// complete reports whether all commands between two have arrived on this connection. A client numbers its commands
// through reconnects, so a lost acknowledgement leaves a gap.
func (r *replay) complete(first, last int32) bool {
	for id := first; id != last; id++ {
		if !r.seen[id] {
			return false
		}
	}
	return true
}
