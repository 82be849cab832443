package cli

import (
	_ "embed"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/cobra/doc"
)

// examples is a script that test/operations/guides runs, so every example in the help is known to work.
//
//go:embed examples.sh
var examples string

// exampleOf matches a line that is not indented, and captures the words after oncemq.
var exampleOf = regexp.MustCompile(`(?m)^(?:[a-z].*? )??oncemq ([a-z0-9 -]+).*`)

// addExamples gives each command its example lines. A noun gets the first example of each of its verbs.
func addExamples(root *cobra.Command) {
	add := func(c *cobra.Command, line string) { c.Example = strings.TrimPrefix(c.Example+"\n  "+line, "\n") }
	for _, m := range exampleOf.FindAllStringSubmatch(examples, -1) {
		c := root
		for word := range strings.FieldsSeq(m[1]) {
			if at := slices.IndexFunc(c.Commands(), func(x *cobra.Command) bool { return x.Name() == word }); at >= 0 {
				c = c.Commands()[at]
			}
		}
		if c.Example == "" && (c.Parent() != root || c.Name() == "demo" || c.Name() == "serve") {
			add(c.Parent(), m[0])
		}
		add(c, m[0])
	}
}

func manCommand() *cobra.Command {
	return local("man DIR", "Write the man pages to a directory", func(c *call) error {
		if err := os.MkdirAll(c.args[0], 0o755); err != nil {
			return err
		}
		return doc.GenManTree(c.Root(), &doc.GenManHeader{Section: "1", Source: "OncemQ " + versionText(), Manual: "OncemQ"}, c.args[0])
	})
}
