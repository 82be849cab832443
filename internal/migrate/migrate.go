// Package migrate translates the configuration files of ActiveMQ Classic, Artemis, HornetQ and Open MQ into
// definitions.
//
// The brokers combine their rules in different ways, so no rule is translated on its own. Each old broker is an
// [oldBroker], which answers what applied to one address. [translateBroker] asks it about every declared address
// and a witness of every set of names that the rules can tell apart, writes the policies and grants that give those
// answers, and checks the result. Where no definitions can give an answer, it grants less and keeps more.
//
// Nothing is ignored silently. The report records which elements and attributes the readers have used, and every other
// one is named in a [Note]. Of those, notes quote only names and addresses, because another value may be a password.
package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/oncemq/oncemq/internal/admin/definitions"
	"github.com/oncemq/oncemq/internal/broker/command"
)

// Kind classifies a Note by what its reader must do.
type Kind string

// The kinds of notes, from the most to the least important.
const (
	// Unsupported has no equivalent in OncemQ.
	Unsupported Kind = "unsupported"
	// Changed was translated, but will not behave exactly as before.
	Changed Kind = "changed"
	// Manual has an equivalent outside the definitions file.
	Manual Kind = "manual"
	// Unneeded tunes the old broker's internals, or switches off something that OncemQ does not do.
	Unneeded Kind = "unneeded"
)

// Note reports something in a file that the definitions do not express exactly.
type Note struct {
	Kind Kind   `json:"kind"`
	File string `json:"file"`
	Line int    `json:"line"`
	// Item names the element or attribute, as in `address-setting "#": page-size-bytes`.
	Item string `json:"item"`
	// Text explains, and may be empty.
	Text string `json:"text,omitempty"`
	// Contents names the elements, attributes and options that were left out with the item, sorted.
	Contents []string `json:"contents,omitempty"`
	// Addresses has the names and patterns in OncemQ that the note concerns, sorted. A pattern other than # comes with
	// the declared addresses that it matched. It is empty for an Unneeded note, and for one on a user or a node.
	Addresses []string `json:"addresses,omitempty"`
}

// Result is the translation of a broker's files.
type Result struct {
	Definitions *definitions.File `json:"definitions"`
	// Notes is sorted by file and line.
	Notes []Note `json:"notes"`
	// Checked counts the declared addresses and witness names for which the definitions were compared with the files.
	Checked int `json:"checked"`
	// Settings are the node's settings for the old broker's LDAP login, if it had one. The notes list them too.
	Settings map[string]string `json:"settings,omitempty"`

	roles map[string][]string // the roles that represent each old one
}

// Source gives access to the files and to the values of ${properties}.
type Source struct {
	// Read returns the bytes of a file. Its errors name the file, and wrap fs.ErrNotExist if it is missing.
	Read func(ctx context.Context, name string) ([]byte, error)
	// Property returns the value of a property, and whether it has one.
	Property func(name string) (string, bool)
	// Subscriptions names the multicast queues of Artemis that are left to the subscriptions of JMS durable subscribers.
	Subscriptions []string
	// Queues and Topics name destinations of ActiveMQ Classic that its files lack. A name declares one. A wildcard says
	// that all its names are of that kind, unless a more specific one says otherwise. For Artemis, each is the name of
	// an address that clients created.
	Queues, Topics []string
}

// maxFaults limits the lines of an error.
const maxFaults = 20

// report collects the notes of the readers and translators, without repeats, and reads values for them.
type report struct {
	property func(name string) (string, bool)
	findings []finding
	found    map[finding]bool
	faults   []error
	// tracked has the roots of all that was parsed.
	tracked []*element
	// read has the elements whose value was read, and noted those that have a finding.
	read, noted map[*element]bool
}

// finding is a note whose addresses are not known yet.
type finding struct {
	kind Kind
	e    *element
	text string
}

func newReport(property func(name string) (string, bool)) *report {
	return &report{property: property, found: map[finding]bool{}, read: map[*element]bool{}, noted: map[*element]bool{}}
}

func (r *report) note(kind Kind, e *element, format string, args ...any) {
	if f := (finding{kind, e, fmt.Sprintf(format, args...)}); !r.found[f] {
		r.findings = append(r.findings, f)
		r.found[f], r.noted[e] = true, true
	}
}

// fault records a mistake that the old broker would refuse too.
func (r *report) fault(e *element, format string, args ...any) {
	err := e.errorf("%s: %s", e.describe(), fmt.Sprintf(format, args...))
	same := func(other error) bool { return other.Error() == err.Error() }
	if len(r.faults) < maxFaults && !slices.ContainsFunc(r.faults, same) {
		r.faults = append(r.faults, err)
	}
}

// finish adds the notes to a result, or returns the faults if there are any, or else err.
func (r *report) finish(old dialect, result *Result, err error) (*Result, error) {
	if err := cmp.Or(errors.Join(r.faults...), err); err != nil {
		return nil, err
	}
	for _, e := range r.tracked {
		r.reportUnused(e, old)
	}
	result.Notes = r.notes(old)
	return result, nil
}

// notes returns the findings by file and line, without repeats.
func (r *report) notes(old dialect) []Note {
	finder := addressFinder{quiet: newReport(r.property), old: old, found: map[*element][]string{}}
	notes, seen := []Note{}, map[string]bool{}
	for _, f := range r.findings {
		n := Note{Kind: f.kind, File: f.e.file, Line: f.e.line, Item: f.e.describe(), Text: f.text}
		if f.e.leftOut {
			n.Contents = slices.Compact(slices.Sorted(slices.Values(f.e.contents(nil))))
		}
		if f.kind != Unneeded {
			n.Addresses = finder.affected(f.e)
		}
		if f.e.leftOut && n.Addresses == nil && (f.kind == Unsupported || f.kind == Changed) {
			n.Addresses = []string{command.AnyWords}
		}
		if key := fmt.Sprint(n); !seen[key] {
			notes, seen[key] = append(notes, n), true
		}
	}
	slices.SortStableFunc(notes, func(a, b Note) int {
		return cmp.Or(cmp.Compare(a.File, b.File), cmp.Compare(a.Line, b.Line))
	})
	return notes
}
