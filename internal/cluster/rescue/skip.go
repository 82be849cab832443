package rescue

import (
	"errors"
	"fmt"
	"slices"

	"github.com/oncemq/oncemq/internal/cluster/offline"
	"github.com/oncemq/oncemq/internal/storage/datadir"
)

// SkipOptions configures Skip.
type SkipOptions struct {
	// Dir is the data directory of a stopped node.
	Dir string
	// Index and Term identify the entry. Index 0 means the first that fails, and Term 0 the term in this log.
	Index, Term uint64
	// Force skips the entry Index without applying the log, which may hang or run out of memory.
	Force bool
}

// SkipReport describes the entry that the node will skip.
type SkipReport struct {
	offline.SkipReport
	// Failure is how the entry fails, unless that was not tried. Next is the entry that fails after the skip, if any.
	Failure, Next *Failure `json:",omitempty"`
}

// SkipLoss says what any skip discards. Records are numbered, so those after a gap do not apply either.
const SkipLoss = "a skip discards the entry, and what clients sent through the same nodes after it"

// Skip is [offline.SkipEntry] for an entry that fails. Without Force it refuses any other entry of the log, because
// clients may have been told its result. It also returns the errors of Open.
func Skip(o SkipOptions) (report SkipReport, err error) {
	if !o.Force {
		d, err := Open(o.Dir)
		if err != nil {
			return report, err
		}
		if err := errors.Join(d.judgeSkip(&o, &report), d.Close()); err != nil {
			return report, err
		}
	}
	report.SkipReport, err = offline.SkipEntry(offline.SkipOptions{Dir: o.Dir, Index: o.Index, Term: o.Term})
	return report, err
}

// judgeSkip returns an error unless the skip is safe. It fills in o.Index and the report's failures.
func (d *Dir) judgeSkip(o *SkipOptions, report *SkipReport) error {
	term, absent := d.log.Term(o.Index)
	asked := datadir.Skip{Index: o.Index, Term: term}
	willApply := absent == nil && o.Index > d.applied && (o.Term == 0 || o.Term == term) &&
		!slices.Contains(d.skips, asked)
	if o.Index != 0 && !willApply {
		return nil // the skip changes nothing that this log has
	}
	f, err := d.FindFailure()
	switch {
	case err != nil:
		return err
	case o.Index == 0 && f == nil:
		return fmt.Errorf("no entry of this log fails, up to its last, %d; if this node lags, "+
			"give the --index and --term that the command prints on another", d.log.Last())
	case o.Index == 0 && f.Background:
		return fmt.Errorf(`%v; the next entry would fail too, so use "oncemq msg export --all" instead`, f)
	case o.Index == 0:
		o.Index = f.Index
	case f == nil || o.Index < f.Index:
		return d.refuseSkip(asked, f)
	case o.Index > f.Index:
		return fmt.Errorf("the node does not get as far as entry %d, because %v; skip that first", o.Index, f)
	}
	report.Failure = f
	d.skips = append(d.skips, datadir.Skip{Index: f.Index, Term: f.Term})
	if !f.Background {
		report.Next, err = d.FindFailure()
	}
	return err
}

// refuseSkip returns the error for an entry that applies cleanly. later is the entry that does fail, or nil.
func (d *Dir) refuseSkip(s datadir.Skip, later *Failure) error {
	kept, err := d.latestUpTo(d.log.Last(), false)
	if err != nil {
		return err
	}
	queues := kept.Queues()
	d.skips = append(d.skips, s)
	skipped, err := d.latestUpTo(kept.Applied, false)
	if err != nil {
		return err
	}
	losses := []string{SkipLoss + ", although that may have been confirmed"}
	for _, q := range queues {
		if left, exists := skipped.Queue(q.Name); !exists {
			losses = append(losses, fmt.Sprintf("%q would be gone, with %d messages", q.Name, q.Depth))
		} else if left.Depth != q.Depth {
			losses = append(losses, fmt.Sprintf("%q would have %d messages instead of %d", q.Name, left.Depth, q.Depth))
		}
	}
	instead := "no entry of this log fails"
	if later != nil {
		instead = later.String()
	}
	return fmt.Errorf("entry %d applies cleanly, so nothing was changed; %s\n%s\ngive --force to skip it anyway",
		s.Index, instead, abridge(losses, "\n"))
}
