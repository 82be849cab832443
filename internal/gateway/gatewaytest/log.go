package gatewaytest

import (
	"slices"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/broker/state/statetest"
)

// memoryLog implements gateway.Log over a state machine in memory. It applies records when step is called.
type memoryLog struct {
	*statetest.Node
	records  [][]byte
	barriers []func(ok bool)
	browsers []browser
	proposed int // counts records

	// stalled stops the log, as if there were no quorum: nothing is applied and no barrier ends.
	stalled  bool
	noLease  bool
	backlog  int
	capacity command.Capacity
	// beforeRecord, if set, is called before each record is applied.
	beforeRecord func()
}

type browser struct {
	*state.Browser
	done func(*command.BrowseSlice)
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
		return l.browse()
	}
	return true
}

func (l *memoryLog) browse() (moved bool) {
	list := l.browsers
	l.browsers = nil
	for _, b := range list {
		s, _ := l.Machine.Slice(b.Browser)
		if b.Wait && s.Incarnation != 0 && len(s.Messages) == 0 {
			b.After, moved = s.Next, moved || s.More
			l.browsers = append(l.browsers, b)
			continue
		}
		moved = true
		b.done(&s)
	}
	return moved
}

func (l *memoryLog) Browse(q command.Browse, done func(*command.BrowseSlice)) error {
	l.browsers = slices.DeleteFunc(l.browsers, func(b browser) bool { return b.Local == q.Local && b.Link == q.Link })
	b, err := state.NewBrowser(q)
	if err == nil && q.Limit > 0 {
		l.browsers = append(l.browsers, browser{b, done})
	}
	return err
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

func (l *memoryLog) Holds(inc command.Incarnation) bool {
	holding := l.Machine.Throttled()
	return slices.Contains(holding, inc) || inc == 0 && len(holding) > 0
}

func (l *memoryLog) Level() uint32 {
	level, _ := l.Machine.Level()
	return level
}

func (l *memoryLog) Barrier(done func(ok bool)) { l.barriers = append(l.barriers, done) }
func (l *memoryLog) Backlog() int               { return l.backlog }
func (l *memoryLog) Owes() bool                 { return l.Machine.DispatchPending() }
func (l *memoryLog) Lag() time.Duration         { return 0 }
func (l *memoryLog) Room() command.Capacity     { return l.capacity }
