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
	entries, err := os.ReadDir(c.args[0])
	if err != nil {
		return err
	}
	names := []string{}
	for _, e := range entries {
		_, err := time.Parse(backupNameLayout, strings.TrimSuffix(e.Name(), encryptedSuffix))
		if err == nil && e.Type().IsRegular() {
			names = append(names, e.Name())
		}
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
