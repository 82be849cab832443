package datadir

import (
	"errors"
	"fmt"

	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/fsys"
)

// successorName is the file in which a node records that a promotion has ended its timeline.
const successorName = "SUCCESSOR"

// Successor is the timeline that a promotion has started in place of the directory's.
type Successor struct {
	Timeline uint16
	// Node is the promoted node. That node has yet to start the timeline, and any other must never serve again.
	Node uint64
}

// SetSuccessor atomically and durably records that the directory's timeline has ended.
func (d *Dir) SetSuccessor(s Successor) error {
	line := fmt.Appendf(nil, "%x %d %d\n", d.Identity().Cluster, s.Timeline, s.Node)
	return fsys.ReplaceFile(d.fs, d.path, successorName, appendChecksumLine(line))
}

// Successor returns what SetSuccessor has recorded. It returns the zero value if there is no record, or if the
// directory has since reached that timeline or become another cluster's. It returns an error if the file is unreadable,
// because the node must not serve on a guess.
func (d *Dir) Successor() (s Successor, err error) {
	lines, found, ok, err := d.readCheckedLines(successorName)
	if err != nil || !found {
		return s, err
	}
	var cluster string
	if ok = ok && len(lines) == 1; ok {
		_, err = fmt.Sscanf(lines[0], "%s %d %d", &cluster, &s.Timeline, &s.Node)
	}
	if !ok || err != nil {
		return Successor{}, fmt.Errorf("%s is unreadable, and may say that a promoted standby has replaced this node; "+
			"join again with an empty directory", d.Path(successorName))
	}
	if id := d.Identity(); cluster != fmt.Sprintf("%x", id.Cluster) || s.Timeline <= id.Timeline {
		return Successor{}, nil
	}
	return s, nil
}

// Follow moves the directory to the timeline of a promoted node, in which it has never voted. Its log and state may
// have entries that this timeline lacks, so it marks them as lost. They are moved aside when a leader's checkpoint
// replaces them. The timeline is written last, so that the node is told again after a crash.
func (d *Dir) Follow(s Successor) error {
	if err := d.keepGeneration(supersededName); err != nil {
		return err
	}
	why := fmt.Errorf("node %d was promoted and has started timeline %d, so this node's data is out of date",
		s.Node, s.Timeline)
	if err := errors.Join(d.MarkLoss(storage.LostPromise, why), d.DropFetch()); err != nil {
		return err
	}
	if err := d.SetVoters([]uint64{s.Node}); err != nil {
		return err
	}
	return d.SetCluster(d.Identity().Cluster, s.Timeline)
}
