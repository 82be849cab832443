package cli

import (
	"cmp"
	"encoding/json"
	"errors"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/config"
	"github.com/oncemq/oncemq/internal/node"
)

// packagedConfig is the settings file that the Debian package installs.
const packagedConfig = "/etc/oncemq/oncemq.yaml"

// configFile returns the settings file of the node that a command refers to, or "". It falls back to
// packagedConfig, except for serve or if the default data directory is in the working directory.
func configFile(c *cobra.Command) string {
	_, here := os.Stat(config.DefaultData)
	if _, err := os.Stat(packagedConfig); err == nil && here != nil && c.Name() != "serve" {
		return cmp.Or(flagOrEnv(c, "config"), packagedConfig)
	}
	return flagOrEnv(c, "config")
}

// withSettings adds --set and a flag for each setting to a command.
func withSettings(c *cobra.Command, shown bool) *cobra.Command {
	c.Flags().StringArray("set", nil, "a setting as `NAME=VALUE`; may be repeated")
	for _, s := range config.Settings() {
		if s.Traits&config.Switch != 0 {
			c.Flags().Bool(s.Name, false, s.Usage)
		} else {
			c.Flags().String(s.Name, s.Default, s.Usage)
		}
		c.Flag(s.Name).Hidden = !shown || s.Traits&config.Hidden != 0
	}
	return c
}

func sourcesOf(c *cobra.Command) config.Sources {
	s := config.Sources{File: configFile(c), Env: os.LookupEnv, Flags: map[string]string{}}
	s.Set, _ = c.Flags().GetStringArray("set") // empty if the command has no such flag
	for _, x := range config.Settings() {
		if c.Flags().Changed(x.Name) {
			s.Flags[x.Name] = flagOf(c, x.Name)
		}
	}
	return s
}

// defaultToSettings makes those flags of a command that are also settings, such as --data, default to the
// node's settings.
func defaultToSettings(c *cobra.Command) *cobra.Command {
	run := c.RunE
	c.RunE = func(c *cobra.Command, args []string) error {
		values, err := sourcesOf(c).LoadContext(c.Context())
		for _, v := range values {
			if f := c.Flag(v.Name); f != nil && v.Origin != config.FromDefault {
				err = cmp.Or(err, f.Value.Set(v.Text))
			}
		}
		if err != nil {
			return err
		}
		warn(c, values)
		return run(c, args)
	}
	return c
}

// warn prints the warnings about settings to standard error.
func warn(c *cobra.Command, values config.Values) {
	for _, text := range values.Warnings() {
		c.PrintErrln("warning:", text)
	}
}

// ignoredSettings describes the variables and settings that have no effect; see node.IgnoredSettings.
func ignoredSettings(values config.Values, cfg *config.Serve, starting bool) []string {
	return append(config.UnknownVariables(os.Environ()), node.IgnoredSettings(values, cfg, starting)...)
}

func configCommand() *cobra.Command {
	show := withSettings(local("show", "Show the settings that \"serve\" would use with the same flags", showConfig),
		false)
	show.Flags().Bool("effective", false, "include settings that have their default value")
	show.Flags().Bool("origin", false, "show where each value comes from, and whether it can be reloaded")
	return noun("config", "Check, show and reload a node's settings\nSettings come from the -c file, ONCEMQ_* "+
		"variables, --set and flags; later sources override\nearlier ones. \"oncemq serve --help\" lists them all.",
		show, secretsCommand(), chartSecretsCommand(),
		withSettings(local("check", "Validate the settings and the paths that they name", checkConfig), false),
		local("schema", "Print the JSON Schema of the settings file, for editors", func(c *call) error {
			e := json.NewEncoder(c.OutOrStdout())
			e.SetIndent("", "  ")
			return e.Encode(config.Schema())
		}),
		onNode("running", "Show the settings of a running node", func(c *call) error {
			running, err := list(c, adminapi.ListSettings())
			if err != nil {
				return err
			}
			return c.settingsTable(running, settingColumns(true))
		}),
		onNode("diff", "Compare the settings file with a running node's settings", diffConfig),
		onNode("reload", "Reload a running node's settings, like SIGHUP\nIf any setting is invalid, nothing changes.",
			func(c *call) error {
				done, err := ask(c, adminapi.ReloadSettings())
				if err != nil {
					return err
				}
				return c.printResult(done, "changed: %s\nneeds a restart: %s", cmp.Or(strings.Join(done.Changed, ", "),
					"nothing"), cmp.Or(strings.Join(done.Restart, ", "), "nothing"))
			}))
}

// settingColumns returns the columns of a table of settings. Without withOrigin, their origins need -o wide.
func settingColumns(withOrigin bool) columns {
	f := adminapi.FieldsOf[adminapi.Setting]()
	if withOrigin {
		return columnsOf(&f.Name, &f.Value, &f.Origin, &f.Reloads)
	}
	return columnsOf(&f.Name, &f.Value).andWide(&f.Origin, &f.Reloads)
}

func showConfig(c *call) error {
	values, err := sourcesOf(c.Command).LoadContext(c.Context())
	if err != nil {
		return err
	}
	warn(c.Command, values)
	omitted := func(s adminapi.Setting) bool { return s.Origin == config.FromDefault && !c.is("effective") }
	return c.settingsTable(slices.DeleteFunc(node.ShowSettings(values), omitted), settingColumns(c.is("origin")))
}

// settingsTable prints settings. JSON and YAML, which programs read, have the rows as they are.
func (c *call) settingsTable(all []adminapi.Setting, columns columns) error {
	if format := c.text("output"); format != "json" && format != "yaml" {
		all = readableSettings(all)
	}
	return c.table("settings", all, columns)
}

// readableSettings sorts by subject, and fills in the defaults. A description is in parentheses.
func readableSettings(all []adminapi.Setting) []adminapi.Setting {
	rank := map[string]int{}
	for _, subject := range config.Subjects() {
		for _, s := range subject.Settings {
			rank[s.Name] = len(rank)
		}
	}
	slices.SortStableFunc(all, func(a, b adminapi.Setting) int { return cmp.Compare(rank[a.Name], rank[b.Name]) })
	for i, s := range all {
		if s.Value != "" || s.Origin != config.FromDefault {
			continue
		}
		text, _, hasExceptions := strings.Cut(s.Default, "; ")
		if hasExceptions {
			text += ", with exceptions"
		}
		if strings.Contains(text, " ") || strings.HasPrefix(text, "--") {
			text = "(" + text + ")"
		}
		all[i].Value = text
	}
	return all
}

func checkConfig(c *call) error {
	sources := sourcesOf(c.Command)
	values, err := sources.LoadContext(c.Context())
	cfg, err2 := values.Parse()
	if err = errors.Join(err, err2); err != nil {
		return err
	}
	doubts, err := node.Check(c.Context(), cfg, quietLogger(c.Command))
	warnings := append([]string{}, slices.Concat(values.Warnings(), ignoredSettings(values, &cfg, false))...)
	warnings = append(warnings, node.MemoryWarnings(cfg.Sizes)...)
	for _, text := range doubts {
		warnings = append(warnings, withoutPrefixes(text))
	}
	for _, text := range warnings {
		c.PrintErrln("warning:", text)
	}
	if err != nil {
		return err
	}
	return c.printResult(object{"file": sources.File, "valid": true, "warnings": warnings},
		"%s: the settings are valid", cmp.Or(sources.File, "no file"))
}

func diffConfig(c *call) error {
	file, err := config.Sources{File: configFile(c.Command)}.LoadContext(c.Context())
	running, err2 := list(c, adminapi.ListSettings())
	if err = cmp.Or(err, err2); err != nil {
		return err
	}
	type difference struct {
		Name    string `json:"name"`
		Running string `json:"running"`
		File    string `json:"file"`
		Reloads bool   `json:"reloads"`
	}
	var rows []difference
	for _, s := range running {
		overridden := strings.HasPrefix(s.Origin, "--") || strings.HasPrefix(s.Origin, "$")
		if v := file.Of(s.Name); v != nil && !v.Matches(s.Value) && !overridden {
			rows = append(rows, difference{s.Name, s.Value, v.Text, s.Reloads})
		}
	}
	f := adminapi.FieldsOf[difference]()
	return c.table("settings", rows, columnsOf(&f.Name, &f.Running, &f.File, &f.Reloads))
}
