package frontend

import (
	"time"

	"github.com/oncemq/oncemq/internal/protocol/openwire"
)

const (
	// maxSeen limits replay.seen. Further commands count as lost.
	maxSeen = 1 << 16
	// If nothing proves the end of a replay, it is presumed this long after the login, or after the client's echo.
	replayLimit     = time.Minute
	replayAfterEcho = 5 * time.Second
)

// replay tells which transactions a reconnected client may have begun on an earlier connection. It replays those
// without their acknowledgements, and marks neither them nor the end of the replay. The zero value is for a first
// connection.
type replay struct {
	// possible is set until a command proves that the replay is over.
	possible bool
	// likelyUntil is when it is presumed to be over.
	likelyUntil time.Time
	// seen has the command IDs of this connection, as long as they may be needed.
	seen map[int32]bool
	// suspects counts the open transactions that began while possible was set.
	suspects int
}

func (r *replay) start(now time.Time) {
	*r = replay{possible: true, likelyUntil: now.Add(replayLimit), seen: make(map[int32]bool)}
}

// likely reports whether the current command must be taken for a replayed one.
func (r *replay) likely(now time.Time) bool { return r.possible && now.Before(r.likelyUntil) }

// observe takes note of a command before it is handled.
func (r *replay) observe(p openwire.Command, now time.Time) {
	if r.seen == nil {
		return
	}
	full := len(r.seen) >= maxSeen
	if followsReplay(p) || full && !r.likely(now) {
		r.possible = false
	}
	if !r.possible && r.suspects == 0 {
		r.seen = nil
	} else if !full && p.Type() != openwire.TypeKeepAliveInfo {
		r.seen[p.Head().CommandID] = true
	}
}

// followsReplay reports whether a client sends a command only after it has replayed all its transactions.
func followsReplay(p openwire.Command) bool {
	switch p := p.(type) {
	case *openwire.MessageAck, *openwire.MessagePull, *openwire.Response:
		return true
	case *openwire.Message:
		return p.Transaction.IsZero()
	case *openwire.TransactionInfo:
		return p.Op == openwire.TxCommitOnePhase || p.Op == openwire.TxRecover
	}
	return false
}

// onEcho handles the echo that follows the list of nodes. A client that uses the list takes it after its replay.
func (r *replay) onEcho(now time.Time, usesList bool) {
	r.possible = r.possible && !usesList
	r.likelyUntil = now.Add(replayAfterEcho)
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
