package rescue

import (
	"errors"
	"fmt"
	"strings"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/cluster/offline"
	"github.com/oncemq/oncemq/internal/cluster/stored"
	"github.com/oncemq/oncemq/internal/storage/kv"
	"github.com/oncemq/oncemq/internal/storage/wal"
)

// Failure describes an entry that this binary cannot apply.
type Failure struct {
	Index uint64 `json:"index"`
	Term  uint64 `json:"term"`
	// Cause is the error or the value of the panic. Stack is empty for an error.
	Cause string `json:"cause"`
	Stack string `json:"stack,omitempty"`
	// Source names the failing command and its client if they are known, and otherwise the entry's clients. It is empty
	// if there are none, and for background work.
	Source string `json:"source,omitempty"`
	// Background is set if an entry without commands would fail in its place, so that skipping cannot help.
	Background bool `json:"background"`

	entry *wal.Entry
}

func newFailure(e *wal.Entry, err error) *Failure {
	f := &Failure{Index: e.Index, Term: e.Term, Cause: err.Error(), entry: e}
	if p, ok := errors.AsType[*stored.ApplyPanic](err); ok {
		f.Cause = fmt.Sprint(p.Value)
		f.Stack = string(p.Stack)
		f.Source = p.Command
	}
	return f
}

// String describes the failure in one line.
func (f *Failure) String() string {
	where := ""
	if f.Background {
		where = " in background work, such as a timer or a job"
	} else if f.Source != "" {
		where = " in " + f.Source
	}
	return fmt.Sprintf("entry %d of term %d fails%s: %s", f.Index, f.Term, where, f.Cause)
}

// FindFailure returns the first entry that fails and is not listed to be skipped, or nil. An error wraps
// command.ErrNewer if the directory needs a newer version.
func (d *Dir) FindFailure() (*Failure, error) {
	_, f, err := d.replay(d.log.Last(), false)
	if f == nil || f.Source != "" {
		return f, err
	}
	before, err := d.latestUpTo(f.Index-1, false)
	if err != nil {
		return nil, err
	}
	clocks, source := before.Clocks(), ""
	if header, _, err := command.DecodeEntry(f.entry.Data); err == nil && offline.HasCommands(f.entry) {
		clocks, source = header, clientsOf(f.entry, before)
	}
	tick := command.Record{Body: command.Append(nil, &command.Tick{})}
	entry := command.AppendRecord(command.AppendEntry(nil, clocks), tick)
	if _, err := stored.Apply(before.Machine, f.Index, f.Term, entry, new(kv.Batch), nil); err != nil {
		f.Background = true
	} else {
		f.Source = source
	}
	return f, nil
}

// clientsOf names the clients that may have commands in an entry, or returns "".
func clientsOf(e *wal.Entry, before *Copy) string {
	conns := map[command.ConnID]bool{}
	nodes := map[command.NodeID]bool{} // a part of a large command names only its node
	for node, c := range offline.Commands(e) {
		conns[c.Header().Conn] = true
		if part, ok := c.(*command.Part); ok && part.Last {
			nodes[node] = true
		}
	}
	var names []string
	for _, c := range before.Connections() {
		if conns[c.Conn] || nodes[c.Node] {
			names = append(names, c.Client())
		}
	}
	if len(names) == 0 {
		return ""
	}
	return "the work for " + abridge(names, " or ")
}

// abridge joins the first ten items of a list, and counts the others.
func abridge(items []string, separator string) string {
	const most = 10
	if len(items) <= most {
		return strings.Join(items, separator)
	}
	return fmt.Sprintf("%s%s%d more", strings.Join(items[:most], separator), separator, len(items)-most)
}
