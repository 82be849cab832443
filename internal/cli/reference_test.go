package cli

import (
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/config"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

var rewrite = flag.Bool("rewrite", false, "regenerate the tables in docs/reference")

const repository = "../.."

// TestReferenceIsCurrent compares the generated blocks of docs/reference with the code. The text around the blocks is
// edited by hand.
func TestReferenceIsCurrent(t *testing.T) {
	testkit.CheckoutOnly(t)
	for _, block := range []struct {
		page, name string
		generate   func(*testing.T) string
	}{
		{"settings.md", "settings", settingsTables},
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
				t.Fatalf("docs/reference/%s is out of date: run make generate-reference", block.page)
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

func settingsTables(*testing.T) (text string) {
	for _, subject := range config.Subjects() {
		text += "### " + subject.Title + "\n\n" + settingsTable(subject.Settings) + "\n"
	}
	return text
}

func settingsTable(settings []config.Setting) string {
	table := newTable("Setting", "Default", "Reloads", "Description")
	for _, s := range settings {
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
