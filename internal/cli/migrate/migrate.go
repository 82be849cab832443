// Package migrate translates the configuration files of ActiveMQ Artemis and HornetQ into definitions.
//
// Nothing is ignored silently. The translators take the elements and attributes that they understand, and every one
// that is left becomes a [Note]. Notes never quote a value that was not taken, because it may be a password.
package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/admin"
	"github.com/oncemq/oncemq/internal/admin/definitions"
)

// Kind says what a Note asks of its reader.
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
}

// Result is the translation of a broker's files.
type Result struct {
	Definitions *definitions.File `json:"definitions"`
	// Notes is sorted by file and line.
	Notes []Note `json:"notes"`
}

// Source gives access to the files and to the values of ${properties}.
type Source struct {
	// Read returns the bytes of a file. Its errors name the file, and wrap fs.ErrNotExist if it is missing.
	Read func(ctx context.Context, name string) ([]byte, error)
	// Property returns the value of a property, and whether it has one.
	Property func(name string) (string, bool)
}

// Artemis translates the files of one broker: broker.xml with its users and roles in properties files, or HornetQ's
// XML files. An error has one fault on each line, with its file and line.
func Artemis(ctx context.Context, source Source, files []string) (*Result, error) {
	r := &report{property: source.Property}
	users := newUsers(r)
	config := &element{}
	for _, name := range files {
		var err error
		if strings.EqualFold(filepath.Ext(name), ".properties") {
			err = users.readProperties(ctx, source, name)
		} else {
			err = loadConfiguration(ctx, source, r, config, name)
		}
		if err != nil {
			return nil, err
		}
	}
	syntax := readSyntax(r, config)
	policies := newPolicies(r)
	addresses := readAddresses(r, config, policies)
	readAddressSettings(r, config, syntax, addresses, policies)
	roles := readSecurity(r, config, syntax, addresses)
	users.readXML(config)
	file := &definitions.File{
		Queues: addresses.names(admin.KindQueue), Topics: addresses.names(admin.KindTopic),
		Policies: policies.finish(), Roles: roles.access, Users: users.finish(roles),
	}
	reportAcceptors(r, config)
	reportUntaken(r, config)
	if len(r.faults) > 0 {
		return nil, errors.Join(r.faults...)
	}
	slices.SortStableFunc(r.notes, func(a, b Note) int {
		return cmp.Or(cmp.Compare(a.File, b.File), cmp.Compare(a.Line, b.Line))
	})
	return &Result{Definitions: file, Notes: append([]Note{}, slices.Compact(r.notes)...)}, nil
}

// maxFaults limits the lines of an error.
const maxFaults = 20

// report collects what the translators have to say, and reads values for them.
type report struct {
	property func(name string) (string, bool)
	notes    []Note
	faults   []error
}

func (r *report) note(kind Kind, e *element, format string, args ...any) {
	r.notes = append(r.notes, Note{kind, e.file, e.line, e.describe(), fmt.Sprintf(format, args...)})
}

// fault records a mistake that the old broker would refuse too.
func (r *report) fault(e *element, format string, args ...any) {
	if len(r.faults) < maxFaults {
		r.faults = append(r.faults, e.errorf("%s: %s", e.describe(), fmt.Sprintf(format, args...)))
	}
}
