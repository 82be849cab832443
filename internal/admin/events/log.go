// Package events is a node's log. Each record has a stable code as its attribute "event", such as raft.role, whose
// first word is its component; docs/reference/events.md
// says of each what it means. A record goes to standard error, to the last ones that the admin API shows, to whoever publishes them on $events.#, and, where its
// component is audit, to the audit log. Repeats are bounded, but for those that tell of changes.
package events

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"time"
)

// Event is one record.
type Event struct {
	// Number counts the events of this process, from 1.
	Number     uint64            `json:"number"`
	Time       time.Time         `json:"time"`
	Level      string            `json:"level"`
	Code       string            `json:"event"`
	Text       string            `json:"text"`
	Attributes map[string]string `json:"attributes"`
}

// Levels are the least that are written, by component; "" stands for all others.
type Levels map[string]slog.Level

const (
	// kept is how many events are remembered, and may wait to be published.
	kept = 1000
	// burst is how many records of one code pass within each window.
	burst  = 100
	window = 10 * time.Second
)

// unbounded are the codes that only somebody with a right can cause, and of which none may be missing.
var unbounded = []string{"audit.request", "audit.granted", "audit.heuristic"}

// Log takes the records of one node. It is safe for concurrent use, and starts no goroutine.
type Log struct {
	out    slog.Handler
	stream chan Event

	mu      sync.Mutex
	levels  Levels
	audit   *os.File
	last    uint64
	recent  []Event
	repeats map[string]*repeat
	counts  map[string]uint64
}

type repeat struct {
	since           time.Time
	passed, omitted int
}

// Handler writes records of all levels to w, as JSON or as text.
func Handler(w io.Writer, asJSON bool) slog.Handler {
	opts := &slog.HandlerOptions{Level: slog.LevelDebug}
	if asJSON {
		return slog.NewJSONHandler(w, opts)
	}
	return slog.NewTextHandler(w, opts)
}

// New is a log that writes to out from level info on.
func New(out slog.Handler) *Log {
	return &Log{out: out, stream: make(chan Event, kept), repeats: map[string]*repeat{}, counts: map[string]uint64{}}
}

// Logger gives records to l.
func (l *Log) Logger() *slog.Logger { return slog.New(handler{log: l}) }

// Configure sets the levels, which it keeps, and opens the audit log anew, for after its rotation; an empty name closes it. With an error nothing has changed.
func (l *Log) Configure(levels Levels, auditFile string) (err error) {
	var audit *os.File
	if auditFile != "" {
		if audit, err = os.OpenFile(auditFile, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600); err != nil {
			return fmt.Errorf("audit-log: %w", err)
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.audit != nil {
		l.audit.Close()
	}
	l.levels, l.audit = levels, audit
	return nil
}

// Recent are the last events that were written, the oldest first, in a new slice.
func (l *Log) Recent() []Event {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.recent)
}

// Counts is how many there were of each code, whether written or not, in a new map.
func (l *Log) Counts() map[string]uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return maps.Clone(l.counts)
}

// Stream has the events of all levels, for one reader; those that find no room are dropped.
func (l *Log) Stream() <-chan Event { return l.stream }

// passes bounds repeats; omitted is how many didn't since the last one that did.
func (l *Log) passes(code string, now time.Time) (ok bool, omitted int) {
	r := l.repeats[code]
	if r == nil {
		r = &repeat{}
		l.repeats[code] = r
	}
	if now.Sub(r.since) >= window {
		r.since, r.passed = now, 0
	}
	if r.passed++; r.passed > burst && !slices.Contains(unbounded, code) {
		r.omitted++
		return false, 0
	}
	omitted, r.omitted = r.omitted, 0
	return true, omitted
}

// take does all with a record but to write it, which may block: it says whether that is wanted, and to which audit log.
func (l *Log) take(r *slog.Record, e Event) (write bool, audit *os.File) {
	l.mu.Lock()
	defer l.mu.Unlock()
	component, _, _ := strings.Cut(e.Code, ".")
	least, ok := l.levels[component]
	if !ok {
		least = l.levels[""]
	}
	write = r.Level >= least
	l.counts[e.Code]++
	ok, omitted := l.passes(e.Code, r.Time)
	if !ok {
		return false, nil
	}
	if omitted > 0 {
		r.Add("omitted", omitted)
	}
	l.last++
	e.Number = l.last
	if component == "audit" {
		audit = l.audit
	}
	if write {
		l.recent = append(l.recent[max(0, len(l.recent)-kept+1):], e)
	}
	select {
	case l.stream <- e:
	default:
	}
	return write, audit
}

// handler is a Log with attributes. Groups aren't used here.
type handler struct {
	log   *Log
	attrs []slog.Attr
}

func (handler) Enabled(context.Context, slog.Level) bool { return true }
func (h handler) WithGroup(string) slog.Handler          { return h }

func (h handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return handler{h.log, slices.Concat(h.attrs, attrs)}
}

func (h handler) Handle(ctx context.Context, in slog.Record) error {
	r := slog.NewRecord(in.Time, in.Level, in.Message, in.PC)
	e := Event{Time: r.Time.UTC(), Level: r.Level.String(), Text: r.Message, Attributes: map[string]string{}}
	add := func(a slog.Attr) bool {
		text := a.Value.Resolve().String()
		if a.Value.Kind() == slog.KindDuration {
			a.Value = slog.StringValue(text) // not nanoseconds
		}
		if r.AddAttrs(a); a.Key == "event" {
			e.Code = text
		} else {
			e.Attributes[a.Key] = text
		}
		return true
	}
	for _, a := range h.attrs {
		add(a)
	}
	in.Attrs(add)
	e.Code = cmp.Or(e.Code, "node.other")
	write, audit := h.log.take(&r, e)
	if audit != nil {
		if err := Handler(audit, true).Handle(ctx, r); err != nil {
			r.Add("audit-log", err) // it stands in the other log at least
			write = true
		}
	}
	if !write || !h.log.out.Enabled(ctx, r.Level) {
		return nil
	}
	return h.log.out.Handle(ctx, r)
}
