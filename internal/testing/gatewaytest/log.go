package gatewaytest

import (
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/testing/statetest"
)

// memoryLog implements gateway.Log over a state machine in memory. It applies records when step is called.
type memoryLog struct {
	*statetest.Node
	records  [][]byte
	barriers []func(ok bool)
	proposed int // counts records

	// stalled stops the log, as if there were no quorum: nothing is applied and no barrier ends.
	stalled  bool
	noLease  bool
	lag      time.Duration
	backlog  int
	capacity command.Capacity
	// exhausted leaves no disk space even for workers.
	exhausted bool
	// beforeRecord, if set, is called before each record is applied.
	beforeRecord func()
}

// step applies one entry or answers the reads, and reports whether there was anything to do.
func (l *memoryLog) step(deliver func([]command.Effect)) bool {
	switch {
	case l.stalled:
		return false
	case len(l.records) > 0:
		if l.beforeRecord != nil {
			l.beforeRecord()
		}
		body := l.records[0]
		l.records = l.records[1:]
		deliver(l.ApplyEncoded(body))
	case l.Due():
		deliver(l.Tick())
	case len(l.barriers) > 0:
		done := l.barriers[0]
		l.barriers = l.barriers[1:]
		done(true)
	default:
		return l.AnswerBrowsers()
	}
	return true
}

func (l *memoryLog) Propose(body []byte) bool {
	l.records = append(l.records, body)
	l.proposed++
	return true
}

func (l *memoryLog) LeaseUntil() time.Time {
	if l.noLease {
		return time.Time{}
	}
	return time.UnixMilli(l.Now).Add(time.Second)
}

func (l *memoryLog) Barrier(done func(ok bool)) { l.barriers = append(l.barriers, done) }
func (l *memoryLog) LargeBacklog() int          { return 0 }
func (l *memoryLog) Backlog() int               { return l.backlog }
func (l *memoryLog) Lag() time.Duration         { return l.lag }
func (l *memoryLog) Room() command.Capacity     { return max(l.capacity, l.Machine.Capacity()) }
func (l *memoryLog) Writable(int) bool          { return !l.exhausted }

func (l *memoryLog) RoomAt(address string) command.Capacity {
	return max(l.capacity, l.Node.RoomAt(address))
}
