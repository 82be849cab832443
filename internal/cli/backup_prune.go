package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/oncemq/oncemq/internal/cluster/backup"
	"github.com/oncemq/oncemq/internal/config"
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
It deletes only backups with the names that "backup create" chooses if it is given no FILE. It also
keeps the newest one that is intact, and deletes nothing if it finds none.`, pruneBackups)
	c.Flags().Uint64("keep", 0, "keep the newest `N` backups; at least 1")
	return c
}

func pruneBackups(c *call) error {
	keep := c.number("keep")
	if keep == 0 {
		return config.Fault("keep", c.text("keep"), "no backup would be left", "1 or more")
	}
	names, err := backupsIn(c.args[0])
	if err != nil {
		return err
	}
	path := func(name string) string { return filepath.Join(c.args[0], name) }
	names = slices.DeleteFunc(names, func(name string) bool {
		foreign := !backup.Is(path(name))
		if foreign {
			c.PrintErrf("warning: %s is not a readable backup, so it is neither counted nor deleted\n", name)
		}
		return foreign
	})
	surplus := uint64(len(names)) - min(keep, uint64(len(names)))
	old, kept := slices.Clone(names[:surplus]), names[surplus:]
	if len(old) > 0 {
		good, err := c.newestGoodBackup(c.args[0], names)
		if err != nil {
			return err
		}
		if good < len(old) {
			kept = append([]string{names[good]}, kept...)
			old = slices.Delete(old, good, good+1)
		}
	}
	for _, name := range old {
		if err := backup.Remove(path(name)); err != nil {
			return err
		}
	}
	return c.printResult(object{"deleted": old, "kept": kept}, "deleted %s and kept %d",
		counted(len(old), "backup"), len(kept))
}

// newestGoodBackup returns the index of the last of the named backups that is intact, and warns of those after it.
func (c *call) newestGoodBackup(dir string, names []string) (int, error) {
	prepareTempDir(c.Command)
	for i, name := range slices.Backward(names) {
		err := backup.Check(c.Context(), filepath.Join(dir, name))
		if err == nil || c.Context().Err() != nil {
			return i, c.Context().Err()
		}
		c.PrintErrf("warning: %s: %v\n", name, err)
	}
	return 0, fmt.Errorf(`nothing was deleted, because no backup in %s is known to be intact; `+
		`run "oncemq backup create" there first`, dir)
}
