package cli

import (
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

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
It deletes only files with the names that "backup create" chooses if it is given no FILE.`, pruneBackups)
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
	old := names[:uint64(len(names))-min(keep, uint64(len(names)))]
	for _, name := range old {
		if err := os.Remove(filepath.Join(c.args[0], name)); err != nil {
			return err
		}
	}
	return c.printResult(object{"deleted": old, "kept": names[len(old):]}, "deleted %s and kept %d",
		counted(len(old), "backup"), len(names)-len(old))
}
