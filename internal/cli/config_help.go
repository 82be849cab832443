package cli

import (
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/oncemq/oncemq/internal/config"
)

func init() { cobra.AddTemplateFunc("flagsBySubject", flagsBySubject) }

// groupSettingsInHelp makes the help of a command that has all settings list them by subject.
func groupSettingsInHelp(c *cobra.Command) {
	c.SetUsageTemplate(strings.Replace(c.UsageTemplate(), ".LocalFlags.FlagUsages", "flagsBySubject .LocalFlags", 1))
}

// flagsBySubject returns the help for the flags that are not settings, and then that for each subject.
func flagsBySubject(flags *pflag.FlagSet) string {
	var text strings.Builder
	listed := map[string]bool{}
	for _, subject := range config.Subjects() {
		var group pflag.FlagSet
		for _, s := range subject.Settings {
			group.AddFlag(flags.Lookup(s.Name))
			listed[s.Name] = true
		}
		text.WriteString("\n" + subject.Title + ":\n" + group.FlagUsages())
	}
	var others pflag.FlagSet
	flags.VisitAll(func(f *pflag.Flag) {
		if !listed[f.Name] {
			others.AddFlag(f)
		}
	})
	return others.FlagUsages() + text.String()
}
