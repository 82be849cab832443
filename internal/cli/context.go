package cli

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"go.yaml.in/yaml/v3"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/config"
	"github.com/oncemq/oncemq/internal/input"
	"github.com/oncemq/oncemq/internal/security/certs"
)

// contexts is the user's contexts file. It holds the names of files with secrets, but never a secret.
type contexts struct {
	Selected string
	Contexts map[string]target
	file     string
}

func readContexts(c *cobra.Command) (*contexts, error) {
	all := &contexts{}
	dir, err := os.UserConfigDir()
	if err != nil {
		return all, nil // there is no configuration directory, as in a container
	}
	all.file = filepath.Join(dir, "oncemq", "contexts.yaml")
	text, err := input.ReadFile(commandContext(c), all.file, input.MaxSettings)
	if errors.Is(err, fs.ErrNotExist) {
		return all, nil
	} else if err != nil {
		return all, fmt.Errorf("the contexts file: %w", err)
	}
	if err = config.ReadYAML(text, all); err != nil {
		return all, fmt.Errorf("the contexts file: %s: %w", all.file, err)
	}
	return all, nil
}

// resolved returns a copy of a context for use. Its values are cleaned, and a relative path is relative to the
// contexts file.
func (all *contexts) resolved(t target) target {
	clean := target{}
	for _, f := range slices.Concat(targetFlags, loginFlags) {
		value := t[f[0]]
		clean[f[0]] = input.Clean(value)
		if value == "" || value == "-" || !strings.Contains(f[1], "`FILE`") {
			continue
		}
		if path, err := input.Path(value); err == nil { // opening the file reports an error
			if !filepath.IsAbs(path) {
				path = filepath.Join(filepath.Dir(all.file), path)
			}
			clean[f[0]] = path
		}
	}
	return clean
}

func (all *contexts) named(name string) (target, error) {
	if t := all.Contexts[name]; t != nil {
		return t, nil
	}
	return nil, fmt.Errorf("%w: there is no context %q; see oncemq context ls", config.ErrUsage, name)
}

func (all *contexts) row(name string) object {
	row := viaJSON[object](all.Contexts[name])
	row["name"], row["selected"] = name, name == all.Selected
	return row
}

// save writes the file, and prints what was done.
func (all *contexts) save(c *call, done string) error {
	if all.file == "" {
		return errors.New("cannot save contexts: set $XDG_CONFIG_HOME or $HOME")
	}
	text, err := yaml.Marshal(all)
	if err = cmp.Or(err, os.MkdirAll(filepath.Dir(all.file), 0o700)); err == nil {
		err = certs.WriteFile(all.file, text)
	}
	if err != nil {
		return err
	}
	return c.printResult(object{"name": c.args[0]}, "context %s %s", c.args[0], done)
}

const aboutFailover = `A context can list several nodes. A command uses the first that is ready, and moves to another if
that one fails. It never repeats a request that must not be applied twice. Commands about one node,
such as "cluster drain" and "check ready", use the first node listed; select another with --admin.`

// contextColumns are named after the flags that a context stands for.
var contextColumns = columns{
	usual: []string{"name", "selected", "admin"},
	wide: []string{
		"admin-token-file", "admin-ca", "admin-cert", "admin-key", "admin-user", "admin-user-password-file",
		"url", "user", "password-file", "ca",
	},
}

func contextCommand() *cobra.Command {
	verb := func(use, about string, run func(*call, *contexts) error) *cobra.Command {
		return local(use, about, func(c *call) error {
			all, err := readContexts(c.Command)
			if err == nil && len(c.args) > 0 && c.Name() != "add" {
				_, err = all.named(c.args[0])
			}
			if err != nil {
				return err
			}
			return run(c, all)
		})
	}
	add := verb("add NAME", `Save these connection flags as a context, replacing one of the same name
List every node in --admin, so that commands fail over. "msg import" and "bench" connect over AMQP:
they use --url, --user, --password-file and --ca, and ask the admin API if there is no --url.`, addContext)
	for _, f := range slices.Concat(targetFlags, loginFlags) {
		add.Flags().String(f[0], "", f[1])
	}
	return noun("context", "Manage named connection profiles\nWithout a context, "+
		"commands connect to the local node: the one that -c describes, or else the\n"+
		"one with the default settings.\n\n"+aboutFailover,
		add,
		verb("ls", "List the contexts", func(c *call, all *contexts) error {
			var rows []object
			for _, name := range slices.Sorted(maps.Keys(all.Contexts)) {
				rows = append(rows, all.row(name))
			}
			return c.table("contexts", rows, contextColumns)
		}),
		verb("show NAME", "Show a context",
			func(c *call, all *contexts) error { return c.details(all.row(c.args[0]), contextColumns) }),
		verb("select NAME", "Use a context by default; --admin, --context and -c override it",
			func(c *call, all *contexts) error {
				all.Selected = c.args[0]
				return all.save(c, "is selected")
			}),
		verb("rm NAME", "Delete a context", func(c *call, all *contexts) error {
			delete(all.Contexts, c.args[0])
			if all.Selected == c.args[0] {
				all.Selected = ""
			}
			return all.save(c, "was deleted")
		}))
}

func addContext(c *call, all *contexts) (err error) {
	t := target{"admin": cmp.Or(c.text("admin"), config.DefaultAdmin)}
	addrs, err := adminAddresses(t["admin"])
	if err != nil {
		return err
	}
	if strings.Contains(c.text("url"), "@") {
		return config.Fault("url", "…", "a context never stores a password",
			"addresses without credentials, and --user with --password-file")
	}
	for _, f := range slices.Concat(targetFlags[1:], loginFlags) {
		value := c.text(f[0])
		if value != "" && strings.Contains(f[1], "`FILE`") {
			if _, err = os.Stat(value); err == nil {
				value, err = filepath.Abs(value)
			}
			if err != nil {
				return config.Fault(f[0], c.text(f[0]), err.Error(), "a file")
			}
		}
		if value != "" {
			t[f[0]] = value
		}
	}
	if token,
		err := tokenIn(c.Command, t["admin-token-file"]); err == nil && len(addrs) > 1 && adminapi.IsNodeToken(token) {
		notice(c.ErrOrStderr(), "only one node accepts the token in %s, so this context cannot fail over; "+
			"create a token for all nodes with \"oncemq token add\"", t["admin-token-file"])
	}
	if all.Contexts == nil {
		all.Contexts = map[string]target{}
	}
	all.Contexts[c.args[0]] = t
	return all.save(c, "was saved")
}
