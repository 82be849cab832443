package node

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/oncemq/oncemq/internal/cluster/forming"
	"github.com/oncemq/oncemq/internal/cluster/stored"
	"github.com/oncemq/oncemq/internal/config"
	"github.com/oncemq/oncemq/internal/security/certs"
	"github.com/oncemq/oncemq/internal/storage/datadir"
)

// loadFormingState returns the state of a node that is not running, and cleans up after an interrupted join or
// discard. Busy means that the creation of a cluster was interrupted. Any directory that is not certainly empty or new
// is a Member's.
func loadFormingState(cfg *config.Serve) (forming.State, error) {
	in := func(name string) string { return filepath.Join(cfg.Data, name) }
	text, err := os.ReadFile(in(formingMarker))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", err
	}
	saved := forming.State(strings.TrimSpace(string(text)))
	if saved == forming.Empty {
		if err := discardData(cfg.Data); err != nil {
			return "", err
		}
	}
	owner, err := stored.ReadOwnerForStart(cfg.Data)
	creating, err2 := exists(in(initMarker))
	joining, err3 := exists(in(joinMarker))
	err = errors.Join(err, err2, err3)
	switch {
	case err != nil:
		return "", err
	case creating && saved == forming.Voter:
		return forming.Busy, nil
	case owner == stored.Owner{} && !creating && cfg.Members != nil:
		if joining { // the node never ran, so the cluster can replace it like any empty node
			err = errors.Join(os.RemoveAll(in(pkiName)), os.Remove(in(joinMarker)))
		}
		if !certs.Directory(in(pkiName)).Exists() {
			return forming.Empty, err
		}
	case (saved == forming.Learner || saved == forming.Voter) && cfg.Listed() >= 0 && owner.Timeline == 0:
		return saved, nil
	}
	return forming.Member, forgetForming(cfg.Data)
}

// forgetForming removes the marker from the directory of a node that is about to serve clients.
func forgetForming(data string) error {
	if found, err := exists(filepath.Join(data, formingMarker)); !found {
		return err
	}
	return saveFormingState(data, forming.Member)
}

// discardData moves a node's data and certificates aside. The marker goes last, so that a crash repeats the move.
func discardData(data string) error {
	if err := datadir.SetAside(nil, data, pkiName, joinMarker); err != nil {
		return fmt.Errorf("moving aside the data of a cluster that never opened: %w", err)
	}
	return forgetForming(data)
}

// observeEmpty returns the view of a node that has started empty. A directory that cannot be read may have data.
func (f *formation) observeEmpty() forming.View {
	empty, err := datadir.Empty(nil, f.cfg.Data)
	return forming.View{Swapped: err != nil || !empty}
}

// checkCertified refuses data without peer certificates if other members are listed. Such a node has no peer listener,
// so it would serve beside them unnoticed.
func checkCertified(cfg *config.Serve) error {
	if len(cfg.Members) < 2 || certs.Directory(filepath.Join(cfg.Data, pkiName)).Exists() {
		return nil
	}
	return fmt.Errorf(`%w: %s has the data of a node that ran without --members; run "oncemq cluster init" on the one `+
		"member whose data the cluster should keep, and move the data directories of the others away",
		config.ErrUsage, cfg.Data)
}
