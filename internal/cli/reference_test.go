package cli

import (
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/oncemq/oncemq/internal/config"
)

var rewrite = flag.Bool("rewrite", false, "regenerate the tables in docs/reference")

const repository = "../.."

// TestReferenceIsCurrent compares the generated blocks of docs/reference with the code. The text around the blocks is
// edited by hand.
func TestReferenceIsCurrent(t *testing.T) {
	for _, block := range []struct {
		page, name string
		generate   func(*testing.T) string
	}{
		{"settings.md", "settings", settingsTable},
		{"commands.md", "commands", commandSections},
		{"metrics.md", "metrics", metricsTables},
		{"errors.md", "Go errors", goErrorsTable},
		{"errors.md", "rollback reasons", rollbackReasonsTable},
		{"errors.md", "AMQP conditions", conditionsTable},
		{"errors.md", "exit codes", exitCodesTable},
	} {
		t.Run(block.name, func(t *testing.T) {
			page := filepath.Join(repository, "docs/reference", block.page)
			begin, end := "<!-- begin generated: "+block.name+" -->\n", "<!-- end generated -->\n"
			before, rest, begins := strings.Cut(readText(t, page), begin)
			have, after, ends := strings.Cut(rest, end)
			if !begins || !ends {
				t.Fatalf("%s lacks the markers %q and %q", block.page, begin, end)
			}
			want := "\n" + strings.TrimSpace(block.generate(t)) + "\n\n"
			if have == want {
				return
			}
			if !*rewrite {
				t.Fatalf("docs/reference/%s is out of date: run make reference", block.page)
			}
			if err := os.WriteFile(page, []byte(before+begin+want+end+after), 0o644); err != nil {
				t.Fatal(err)
			}
		})
	}
}

func readText(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// markdownTable collects the rows of a table.
type markdownTable struct{ strings.Builder }

func newTable(columns ...string) *markdownTable {
	table := &markdownTable{}
	table.row(columns...)
	table.WriteString(strings.Repeat("|---", len(columns)) + "|\n")
	return table
}

func (m *markdownTable) row(cells ...string) {
	for _, cell := range cells {
		m.WriteString("| " + strings.ReplaceAll(cell, "|", `\|`) + " ")
	}
	m.WriteString("|\n")
}

// prose turns plain text into one line of Markdown.
func prose(text string) string {
	return strings.NewReplacer("*", `\*`, "<", "&lt;", "$", `\$`).Replace(strings.Join(strings.Fields(text), " "))
}

func inCode(text string) string {
	if text == "" {
		return ""
	}
	return "`" + text + "`"
}

func settingsTable(*testing.T) string {
	table := newTable("Setting", "Default", "Reloads", "Description")
	for _, s := range config.Settings() {
		if s.Traits&config.Hidden != 0 {
			continue
		}
		usage, byDefault := strings.ReplaceAll(s.Usage, "`", ""), inCode(s.Default)
		if text, described, ok := strings.Cut(usage, " (default: "); ok {
			usage, byDefault = text, prose(strings.TrimSuffix(described, ")"))
		}
		reloads := ""
		if s.Traits&config.Reloads != 0 {
			reloads = "yes"
		}
		table.row(inCode(s.Name), byDefault, reloads, prose(usage))
	}
	return table.String()
}

// commandSections has an index of the top-level commands, then a section for every command.
func commandSections(*testing.T) string {
	index, sections := newTable("Command", "Purpose"), &strings.Builder{}
	for _, c := range rootCommand(io.Discard).Commands() {
		index.row(fmt.Sprintf("[`%s`](#oncemq-%[1]s)", c.Name()), prose(c.Short))
		writeCommand(sections, c, "##")
	}
	return index.String() + sections.String()
}

func writeCommand(w io.Writer, c *cobra.Command, heading string) {
	if c.Hidden {
		return
	}
	fmt.Fprintf(w, "\n%s %s\n\n", heading, c.CommandPath())
	if c.Long == "" || c.Name() == "completion" || c.Parent().Name() == "completion" { // cobra's own text
		fmt.Fprintf(w, "%s.\n", prose(c.Short))
	} else {
		writeDescription(w, c.Long)
	}
	if c.Use != c.Name() {
		fmt.Fprintf(w, "\nUsage: `%s %s`\n", c.Parent().CommandPath(), c.Use)
	}
	if len(c.Aliases) > 0 {
		fmt.Fprintf(w, "\nAlias: `%s`\n", strings.Join(c.Aliases, "`, `"))
	}
	writeFlags(w, c)
	var examples []string
	for line := range strings.SplitSeq(c.Example, "\n") {
		ofVerb := func(verb *cobra.Command) bool { return strings.Contains(verb.Example, line) }
		if line != "" && !slices.ContainsFunc(c.Commands(), ofVerb) {
			examples = append(examples, strings.TrimSpace(line))
		}
	}
	if len(examples) > 0 {
		fmt.Fprintf(w, "\n```text\n%s\n```\n", strings.Join(examples, "\n"))
	}
	for _, verb := range c.Commands() {
		writeCommand(w, verb, "###")
	}
}

// writeDescription keeps indented paragraphs of a help text as they are.
func writeDescription(w io.Writer, long string) {
	var paragraphs []string
	for p := range strings.SplitSeq(long, "\n\n") {
		if strings.Contains("\n"+p, "\n  ") {
			paragraphs = append(paragraphs, "```text\n"+p+"\n```")
		} else {
			paragraphs = append(paragraphs, prose(p))
		}
	}
	fmt.Fprintln(w, strings.Join(paragraphs, "\n\n"))
}

// writeFlags leaves out the flags that the page's introduction or the settings reference describe.
func writeFlags(w io.Writer, c *cobra.Command) {
	common := func(f *pflag.Flag) bool {
		isSetting := func(s config.Setting) bool { return s.Name == f.Name && s.Usage == f.Usage }
		isTarget := func(x [2]string) bool { return x == [2]string{f.Name, f.Usage} }
		return f.Name == "output" || f.Name == "context" ||
			slices.ContainsFunc(config.Settings(), isSetting) || slices.ContainsFunc(targetFlags, isTarget)
	}
	table, rows := newTable("Flag", "Default", "Description"), 0
	c.LocalFlags().VisitAll(func(f *pflag.Flag) {
		if f.Hidden || common(f) {
			return
		}
		value, usage := pflag.UnquoteUsage(f)
		name, byDefault := strings.TrimSpace("--"+f.Name+" "+value), f.DefValue
		if f.Shorthand != "" {
			name = "-" + f.Shorthand + ", " + name
		}
		if slices.Contains([]string{"false", "0", "0s", "[]"}, byDefault) {
			byDefault = ""
		}
		table.row(inCode(name), inCode(byDefault), prose(usage))
		rows++
	})
	if rows > 0 {
		fmt.Fprint(w, "\n", table.String())
	}
}
