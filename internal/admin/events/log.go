// Package events is a node's log. Each record has a stable code, such as raft.role, in its attribute "event".
// The code's first word is its component. docs/reference/events.md explains each code.
//
// A record goes to standard error, to the list of recent events that the admin API shows, and to the stream
// that the node publishes on $events.#. Records of the component audit, and reloads, also go to the audit log. Each
// code is rate-limited, but both logs get every successful login and every change.
package events

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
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

// Levels has the minimum level to write, by component. The key "" applies to all other components.
type Levels map[string]slog.Level

const (
	// kept is the capacity of the list of recent events, and of the stream.
	kept = 1000
	// burst is how many records of one code are allowed in each window.
	burst  = 100
	window = 10 * time.Second
)

// unlimitedCodes are exempt from the rate limit. Only authorized users can cause them, and the audit trail must
// have them all.
var unlimitedCodes = []string{
	"audit.request", "audit.granted", "audit.heuristic", "audit.replay", "audit.transferred", "audit.corrected",
}

// audited reports whether the records of a code belong in the audit log.
func audited(code string) bool {
	switch code {
	case "config.reloaded", "config.refused", "config.insecure", "tls.renewed":
		return true
	}
	return strings.HasPrefix(code, "audit.")
}

// alwaysWritten reports whether all records of a code reach the logs. The rate limit still keeps a burst of them from
// displacing all other recent events.
func alwaysWritten(code string) bool {
	switch code {
	case "connection.ended": // the only trace of why a client was cut off
		return true
	case "transaction.unanswered": // the only trace of a possible duplicate, and one failover can cause many
		return true
	case "queue.subscription-expired": // the only trace of the deleted messages
		return true
	case "audit.refused", "audit.denied": // they need no permission, so anyone could fill the disk with them
		return false
	case "audit.browsed": // a program that polls a queue can open thousands of browsers a second
		return false
	}
	return audited(code)
}

// Log receives the records of one node. It is safe for concurrent use, and starts no goroutine.
type Log struct {
	out    slog.Handler
	stream chan Event
	names  atomic.Pointer[func() map[uint64]string]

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
	readers         map[reader]bool // who has browsed what in this window
}

type reader struct{ user, address string }

// noteReader reports whether e is a user's first browser of an address in this window. That passes the rate limit, so
// that a program which polls one queue hides no other reading.
func (r *repeat) noteReader(e Event) (isNew bool) {
	who := reader{e.Attributes["user"], e.Attributes["address"]}
	if e.Code != "audit.browsed" || r.readers[who] {
		return false
	}
	if r.readers == nil {
		r.readers = map[reader]bool{}
	}
	r.readers[who] = true
	return true
}

// Handler returns a handler that writes records of all levels to w, as JSON or as text.
func Handler(w io.Writer, asJSON bool) slog.Handler {
	opts := &slog.HandlerOptions{Level: slog.LevelDebug}
	if asJSON {
		return slog.NewJSONHandler(w, opts)
	}
	return slog.NewTextHandler(w, opts)
}

// New returns a log that writes records of level info and above to out.
func New(out slog.Handler) *Log {
	return &Log{out: out, stream: make(chan Event, kept), repeats: map[string]*repeat{}, counts: map[string]uint64{}}
}

// Logger returns a logger that writes to l.
func (l *Log) Logger() *slog.Logger { return slog.New(handler{log: l}) }

// Configure sets the levels, and keeps the map. It reopens the audit log, so that the file can be rotated; an
// empty name closes it. On error nothing has changed.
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

// Recent returns the last events that were written, oldest first, in a new slice.
func (l *Log) Recent() []Event {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.recent)
}

// Counts returns the number of records by code, including those that were not written, in a new map.
func (l *Log) Counts() map[string]uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return maps.Clone(l.counts)
}

// Stream returns a channel of the events of all levels, for one reader. Events are dropped while it is full.
func (l *Log) Stream() <-chan Event { return l.stream }

// allow applies the rate limit. omitted is the number of records of this code that were dropped since the last
// one that was allowed.
func (l *Log) allow(e Event, now time.Time) (ok bool, omitted int) {
	r := l.repeats[e.Code]
	if r == nil {
		r = &repeat{}
		l.repeats[e.Code] = r
	}
	if now.Sub(r.since) >= window {
		*r = repeat{since: now, omitted: r.omitted}
	}
	exempt := r.noteReader(e) || slices.Contains(unlimitedCodes, e.Code)
	if r.passed++; r.passed > burst && !exempt {
		r.omitted++
		return false, 0
	}
	omitted, r.omitted = r.omitted, 0
	return true, omitted
}

// record does everything for a record except writing it, which may block and so must happen outside the lock.
// It returns whether to write the record, and the audit log if the record belongs there.
func (l *Log) record(r *slog.Record, e Event) (write bool, audit *os.File) {
	l.mu.Lock()
	defer l.mu.Unlock()
	component, _, _ := strings.Cut(e.Code, ".")
	minLevel, ok := l.levels[component]
	if !ok {
		minLevel = l.levels[""]
	}
	write = r.Level >= minLevel
	l.counts[e.Code]++
	ok, omitted := l.allow(e, r.Time)
	if !ok && !alwaysWritten(e.Code) {
		return false, nil
	}
	if audited(e.Code) {
		audit = l.audit
	}
	if !ok {
		return write, audit
	}
	if omitted > 0 && !alwaysWritten(e.Code) {
		r.Add("omitted", omitted)
	}
	l.last++
	e.Number = l.last
	if write && e.Code == "audit.denied" { // a client that keeps trying must not push out all other events
		l.recent = slices.DeleteFunc(l.recent, func(old Event) bool {
			return old.Code == e.Code && maps.Equal(old.Attributes, e.Attributes)
		})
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

// writeAudit appends r to file, or to its successor if a reload has closed it in the meantime.
func (l *Log) writeAudit(ctx context.Context, file *os.File, r slog.Record) error {
	for {
		err := Handler(file, true).Handle(ctx, r)
		if !errors.Is(err, os.ErrClosed) {
			return err
		}
		l.mu.Lock()
		file = l.audit
		l.mu.Unlock()
		if file == nil {
			return err
		}
	}
}

// handler adapts a Log to slog.Handler. It ignores groups, which OncemQ does not use.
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
	var names []slog.Attr
	add := func(a slog.Attr) bool {
		text := a.Value.Resolve().String()
		if a.Value.Kind() == slog.KindDuration {
			a.Value = slog.StringValue(text) // instead of nanoseconds
		}
		r.AddAttrs(a)
		if a.Key == "event" {
			e.Code = text
		} else {
			e.Attributes[a.Key] = text
		}
		if name := h.log.nameFor(a); name != "" {
			names = append(names, slog.String(a.Key+"_name", name))
		}
		return true
	}
	for _, a := range h.attrs {
		add(a)
	}
	in.Attrs(add)
	for _, a := range names { // at the end, where they disturb no script
		add(a)
	}
	e.Code = cmp.Or(e.Code, "node.other")
	write, audit := h.log.record(&r, e)
	if audit != nil {
		if err := h.log.writeAudit(ctx, audit, r); err != nil {
			r.Add("audit-log", err) // the record then reaches at least the node's log
			write = true
		}
	}
	if !write || !h.log.out.Enabled(ctx, r.Level) {
		return nil
	}
	return h.log.out.Handle(ctx, r)
}
