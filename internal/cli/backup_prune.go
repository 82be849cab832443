package cli

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/oncemq/oncemq/internal/cluster/backup"
	"github.com/oncemq/oncemq/internal/config"
	"github.com/oncemq/oncemq/internal/input"
)

// backupNameLayout is the time layout of the names that "backup create" chooses. They sort by age.
const backupNameLayout = "oncemq-20060102-150405.backup"

// backupsIn returns the files in dir that have such names, oldest first.
func backupsIn(dir string) ([]string, error) {
	entries, err := os.ReadDir(dir)
	names := []string{}
	for _, e := range entries {
		if _, ok := timeInBackupName(e.Name()); ok && e.Type().IsRegular() {
			names = append(names, e.Name())
		}
	}
	return names, err
}

func timeInBackupName(name string) (time.Time, bool) {
	at, err := time.Parse(backupNameLayout, strings.TrimSuffix(name, encryptedSuffix))
	return at, err == nil
}

// nextBackupName returns a name with the time now, or the first that sorts after all backups in dir. Otherwise a wrong
// clock or a change of the time zone would make "backup prune" delete the newest backup.
func nextBackupName(c *cobra.Command, dir string, now time.Time) string {
	name := now.Format(backupNameLayout)
	names, _ := backupsIn(dir) // nobody can prune a directory that cannot be listed
	if len(names) == 0 || name > names[len(names)-1] {
		return name
	}
	newest := names[len(names)-1]
	at, _ := timeInBackupName(newest)
	if !strings.HasPrefix(newest, name) {
		c.PrintErrf("warning: %s is dated after this machine's time, so the new backup gets a later date too; "+
			"correct the clock, or the names\n", newest)
	}
	return at.Add(time.Second).Format(backupNameLayout)
}

func pruneBackupsCommand() *cobra.Command {
	c := local("prune DIR", `Delete all but the newest backups in a directory
It deletes only backups with the names that "backup create" chooses if it is given no FILE. It counts
each cluster's backups separately, and also keeps the newest one of each that is intact. It keeps all
backups that name no cluster, unless you give --one-cluster.`, pruneBackups)
	c.Flags().Uint64("keep", 0, "keep the newest `N` backups of each cluster; at least 1")
	c.Flags().Bool("one-cluster", false, "count all backups as one cluster's, also those that name none or another")
	return c
}

func pruneBackups(c *call) error {
	keep := c.number("keep")
	if keep == 0 {
		return config.Fault("keep", c.text("keep"), "no backup would be left", "1 or more")
	}
	dir := c.args[0]
	names, err := backupsIn(dir)
	if err != nil {
		return err
	}
	kept, byOrigin := c.groupBackups(dir, names)
	if c.is("one-cluster") && len(kept) > 0 {
		byOrigin = map[string][]string{"this cluster": kept}
	}
	old := []string{}
	for _, origin := range slices.Sorted(maps.Keys(byOrigin)) {
		own := byOrigin[origin]
		if origin == "" { // each of these may be another cluster's last backup
			c.PrintErrf("warning: keeping %s of an unknown cluster, up to %s; add --one-cluster if no other cluster "+
				"uses this directory\n", input.Counted(len(own), "backup"), own[len(own)-1])
			continue
		}
		count := uint64(len(own))
		surplus, err := c.surplusBackups(dir, own, own[count-min(keep, count)])
		if err != nil {
			return fmt.Errorf("nothing was deleted, because of the backups of %s: %w", origin, err)
		}
		old = append(old, surplus...)
		if len(byOrigin) > 1 {
			c.PrintErrf("note: keeping %s of %s, up to %s\n",
				input.Counted(len(own)-len(surplus), "backup"), origin, own[len(own)-1])
		}
	}
	slices.Sort(old)
	for _, name := range old {
		if err := backup.Remove(filepath.Join(dir, name)); err != nil {
			return err
		}
	}
	kept = slices.DeleteFunc(kept, func(name string) bool { return slices.Contains(old, name) })
	return c.printResult(object{"deleted": old, "kept": kept}, "deleted %s and kept %d",
		input.Counted(len(old), "backup"), len(kept))
}

// groupBackups returns those of the named files that are backups, both as one list and by their [backup.Origin].
func (c *call) groupBackups(dir string, names []string) (all []string, byOrigin map[string][]string) {
	all = []string{}
	byOrigin = map[string][]string{}
	for _, name := range names {
		origin, err := backup.Origin(filepath.Join(dir, name))
		if err != nil {
			c.PrintErrf("warning: %s is neither counted nor deleted: %v\n", name, err)
			continue
		}
		all = append(all, name)
		byOrigin[origin] = append(byOrigin[origin], name)
	}
	return all, byOrigin
}

// surplusBackups returns those of one cluster's backups that sort before firstKept, except for its best one.
func (c *call) surplusBackups(dir string, names []string, firstKept string) ([]string, error) {
	if names[0] >= firstKept {
		return nil, nil
	}
	best, err := c.bestBackup(dir, names)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return name >= firstKept || name == best }), nil
}

// bestBackup returns the last of the named backups that is intact, or else the last that cannot be checked. It warns
// of each one that it passes over.
func (c *call) bestBackup(dir string, names []string) (string, error) {
	prepareTempDir(c.Command)
	unchecked := ""
	for _, name := range slices.Backward(names) {
		err := backup.Check(c.Context(), filepath.Join(dir, name))
		if err == nil || c.Context().Err() != nil {
			return name, c.Context().Err()
		}
		c.PrintErrf("warning: %s: %v\n", name, err)
		if errors.Is(err, backup.ErrUnchecked) {
			unchecked = cmp.Or(unchecked, name)
		}
	}
	if unchecked == "" {
		return "", errors.New(`none is intact; run "oncemq backup create" in that directory, or delete them by hand`)
	}
	return unchecked, nil
}
