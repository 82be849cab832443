package fsck

import (
	"fmt"
	"io"
	"strings"

	"github.com/oncemq/oncemq/internal/cluster/rescue"
)

// Report is the result of Check, and the output of fsck -o json.
type Report struct {
	Directory string `json:"directory"`
	// Intact is set if nothing is corrupt. Newer is set if a part was written by a newer version, so that this
	// one cannot check it.
	Intact bool `json:"intact"`
	Newer  bool `json:"newer,omitempty"`

	Node       uint64   `json:"node,omitempty"`
	Cluster    string   `json:"cluster,omitempty"`
	Timeline   uint16   `json:"timeline"`
	Generation uint32   `json:"generation"`
	SafetyOff  bool     `json:"safety_off,omitempty"`
	Voters     []uint64 `json:"voters,omitempty"` // the cluster's initial voters

	Log   *LogReport   `json:"log"`
	State *StateReport `json:"state"`

	Corruption []Corruption `json:"corruption"`
	// Failure is the entry at which this version would stop the node, although the directory is intact.
	Failure *rescue.Failure `json:"failure,omitempty"`
	// Lost lists the data that the corruption has cost, Notes other findings, and Advice what is safe to do.
	Lost   []string `json:"lost,omitempty"`
	Notes  []string `json:"notes,omitempty"`
	Advice []string `json:"advice"`
}

// Range is an inclusive range of log indexes.
type Range struct {
	First uint64 `json:"first"`
	Last  uint64 `json:"last"`
}

// LogReport is the log's part of a report.
type LogReport struct {
	Segments int   `json:"segments"`
	Bytes    int64 `json:"bytes"` // counting only complete appends
	// Pieces are the readable ranges of the log. An intact log has exactly one.
	Pieces          []Range `json:"pieces"`
	TailLost        bool    `json:"tail_lost"`
	Term            uint64  `json:"term"`
	Vote            uint64  `json:"vote"`
	Commit          uint64  `json:"commit"`
	HardStateIntact bool    `json:"hard_state_intact"`
	// LastTerm is the term of the last readable entry. Term can be higher, after elections without a winner.
	LastTerm uint64 `json:"last_term"`
}

// StateReport is the state's part of a report.
type StateReport struct {
	Applied  uint64 `json:"applied"`
	Tables   int    `json:"tables"`
	Bytes    int64  `json:"bytes"`
	Queues   int    `json:"queues"`
	Messages uint64 `json:"messages"`
	// Bodies and BodyBytes count the message bodies. Orphans is how many of them belong to no message.
	Bodies    uint64 `json:"bodies"`
	BodyBytes uint64 `json:"body_bytes"`
	Orphans   uint64 `json:"orphan_bodies"`
	Users     int    `json:"users"`
	Sessions  int    `json:"sessions"`
}

// Corruption describes one corrupt place in a file.
type Corruption struct {
	Part   string `json:"part"` // "stamp" (the identity file), "voters", "log", "state" or "bounds"
	Path   string `json:"path"`
	Offset int64  `json:"offset"`
	Bytes  int64  `json:"bytes"` // 0 if the length is not known
	What   string `json:"what"`
}

// Print writes the report as text.
func (r *Report) Print(w io.Writer) error {
	p := &printer{w: w}
	p.line("%s: node %d of cluster %s, timeline %d, generation %d", r.Directory, r.Node,
		orNone(strings.TrimLeft(r.Cluster, "0"), r.Cluster), r.Timeline, r.Generation)
	p.line("log:   %s in %d segments, %d bytes; term %d, vote %d, commit %d", entriesText(r.Log), r.Log.Segments, r.Log.Bytes, r.Log.Term, r.Log.Vote, r.Log.Commit)
	p.line("state: entry %d applied, %d tables, %d bytes; %d queues, %d messages with bodies of %d bytes, %d users, %d sessions",
		r.State.Applied, r.State.Tables, r.State.Bytes, r.State.Queues, r.State.Messages, r.State.BodyBytes, r.State.Users, r.State.Sessions)
	if n := len(r.Log.Pieces); n > 0 {
		p.line("end:   the log ends with term %d, entry %d", r.Log.LastTerm, r.Log.Pieces[n-1].Last)
	}
	if r.Failure != nil {
		p.line("BUG    %v", r.Failure)
	}
	for _, n := range r.Notes {
		p.line("note:  %s", n)
	}
	for _, d := range r.Corruption {
		p.line("CORRUPT %s", d.String())
	}
	for _, l := range r.Lost {
		p.line("lost:  %s", l)
	}
	switch {
	case r.Failure != nil:
		p.line("result: the files are intact, but this version cannot apply the log")
	case r.Intact:
		p.line("result: intact")
	case r.Newer:
		p.line("result: written by a newer version; this one can't check it")
	default:
		p.line("result: CORRUPT")
	}
	for _, a := range r.Advice {
		p.line("  - %s", a)
	}
	return p.err
}

// String describes the corruption in one line.
func (d *Corruption) String() string {
	at := ""
	switch {
	case d.Bytes > 0:
		at = fmt.Sprintf(", bytes %d to %d", d.Offset, d.Offset+d.Bytes-1)
	case d.Offset > 0:
		at = fmt.Sprintf(", from byte %d on", d.Offset)
	}
	return fmt.Sprintf("%s: %s%s: %s", d.Part, d.Path, at, d.What)
}

func orNone(part, whole string) string {
	if part == "" {
		return "none yet"
	}
	return whole
}

// entriesText describes which entries are readable.
func entriesText(l *LogReport) string {
	var parts []string
	for _, p := range l.Pieces {
		if p.Last >= p.First {
			parts = append(parts, fmt.Sprintf("%d to %d", p.First, p.Last))
		}
	}
	if len(parts) == 0 {
		return "no entries"
	}
	return "entries " + strings.Join(parts, ", ")
}

// printer writes lines, and keeps the first error.
type printer struct {
	w   io.Writer
	err error
}

func (p *printer) line(format string, args ...any) {
	if p.err == nil {
		_, p.err = fmt.Fprintf(p.w, format+"\n", args...)
	}
}
