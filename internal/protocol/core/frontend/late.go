package frontend

import (
	"math"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/protocol/core"
)

// lateAnswer opens a session in the state, and answers a commit or send whose reply was lost in a failover.
//
// While the client waits for the session to be created again, its channel is on the new socket already and the old call
// still waits. If the session's last recorded call succeeded, its reply is sent again. A client that waits for another
// call ignores it. Nothing is sent for a call that failed or never arrived: an exception ends whichever call waits, and
// could turn a commit into a reported rollback. The client then reports the outcome as unknown.
//
// It implements gateway.SessionPort.
type lateAnswer struct {
	s       *session
	options gateway.SessionOptions
	// returning is set if the client had the session on an earlier connection.
	returning bool
	// last is the highest number of the session's recorded calls, and succeeded is that call's result when the session
	// was opened.
	last      uint64
	succeeded bool
	// until is when the session is confirmed after an answer, or the zero time.
	until time.Time
}

func (l *lateAnswer) open(t ticket, returning bool) {
	l.options, l.returning = gateway.SessionOptions{Nonce: t.nonce(l.s.channel), Rollback: true}, returning
	l.s.gw.Open(l.options)
}

// number returns the number under which the log records a call, or 0 if the call has no correlation ID of its own.
//
// The IDs of blocking calls count down from -2 for the life of a session, across failovers. A client that repeats one
// could take an old answer for a new call's, so it gets a number that no call will have, and no answer after that.
func (l *lateAnswer) number(correlation int64) uint64 {
	if correlation >= core.NoCorrelation {
		return 0
	}
	if n := -uint64(correlation); n > l.last {
		l.last = n
	} else {
		l.last = math.MaxInt64
	}
	return l.last
}

func (l *lateAnswer) Channel() uint16 { return uint16(l.s.channel) }

func (l *lateAnswer) Refused(r *gateway.Refusal) { l.s.c.opener.refuse(l.s, exceptionOf(r)) }

func (l *lateAnswer) Opened(detail *command.SessionOpened) {
	s := l.s
	switch {
	case !detail.Resumed:
		s.c.opener.confirm(s)
	case !l.returning:
		// A new session has the channel of a forgotten one, and must not inherit its numbers.
		s.gw.End(gateway.SessionEnding{})
		s.gw = s.c.gw.NewSession(l)
		s.gw.Open(l.options)
	default:
		l.last, l.succeeded = detail.LastNumber, detail.LastOutcome == command.TxCommitted
		s.sender.reopened = l.onSender
		if !s.mode.autoSends || s.sender.open() != nil {
			l.onSender(nil)
		}
	}
}

// onSender takes the state of the session's earlier sends, or nil if there is none to be had.
func (l *lateAnswer) onSender(detail *command.SenderOpened) {
	s := l.s
	s.sender.reopened = nil
	if detail != nil && detail.LastNumber > l.last {
		l.last, l.succeeded = detail.LastNumber, detail.LastStored
	}
	if !l.succeeded {
		s.c.opener.confirm(s)
		return
	}
	s.c.write(s.channel, &core.OK{Correlation: -int64(l.last)})
	s.c.opener.confirmLater(s)
}
