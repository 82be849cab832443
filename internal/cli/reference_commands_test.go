package cli

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/oncemq/oncemq/internal/config"
)

// commandPage writes the generated part of docs/reference/commands.md. It describes each flag and prints each
// paragraph once, where --help repeats them for every command.
type commandPage struct {
	strings.Builder
	// shared has, by flag name, the description that the most commands use, if several do.
	shared map[string]string
	// described maps each paragraph of help text, and each description of a flag, to the first command that has it.
	described map[string]*cobra.Command
}

// listFlags are the shared flags of every list command. The page's introduction names them.
var listFlags = []string{"`--every`", "`--limit`", "`--sort`", "`--watch`", "`--where`"}

// commandSections returns the list of shared flags, an index, and a section for every command.
func commandSections(*testing.T) string {
	root := rootCommand(io.Discard)
	p := &commandPage{shared: sharedFlags(root), described: map[string]*cobra.Command{}}
	p.WriteString("## Shared flags\n\nA command that lists one of these flags by name alone has it with this meaning.\n\n")
	for _, name := range slices.Sorted(maps.Keys(p.shared)) {
		fmt.Fprintf(p, "- %s\n", p.shared[name])
	}
	p.WriteString("\n## Index\n\n")
	for _, group := range append(root.Groups(), &cobra.Group{Title: "Other:"}) {
		var links []string
		for _, c := range root.Commands() {
			if c.GroupID == group.ID {
				links = append(links, commandLink(c))
			}
		}
		fmt.Fprintf(p, "- %s %s\n", group.Title, strings.Join(links, ", "))
	}
	for _, c := range root.Commands() {
		p.writeCommand(c, "##")
	}
	return p.String()
}

func sharedFlags(root *cobra.Command) map[string]string {
	uses, shared := map[string]int{}, map[string]string{}
	for pending := []*cobra.Command{root}; len(pending) > 0; pending = append(pending[1:], pending[0].Commands()...) {
		for _, f := range ownFlags(pending[0]) {
			text := describeFlag(f)
			if uses[text]++; uses[text] > max(1, uses[shared[f.Name]]) {
				shared[f.Name] = text
			}
		}
	}
	return shared
}

// ownFlags leaves out the flags that the page's introduction or the settings reference describe.
func ownFlags(c *cobra.Command) (own []*pflag.Flag) {
	c.LocalFlags().VisitAll(func(f *pflag.Flag) {
		isSetting := func(s config.Setting) bool { return s.Name == f.Name && s.Usage == f.Usage }
		isGeneral := slices.Contains([]string{"output", "context", "keep-spaces"}, f.Name)
		if !f.Hidden && !isGeneral && !slices.ContainsFunc(config.Settings(), isSetting) &&
			!slices.Contains(targetFlags, [2]string{f.Name, f.Usage}) {
			own = append(own, f)
		}
	})
	return own
}

func describeFlag(f *pflag.Flag) string {
	value, usage := pflag.UnquoteUsage(f)
	name := strings.TrimSpace("--" + f.Name + " " + value)
	if f.Shorthand != "" {
		name = "-" + f.Shorthand + ", " + name
	}
	if slices.Contains([]string{"", "false", "0", "0s", "[]"}, f.DefValue) {
		return inCode(name) + ": " + prose(usage)
	}
	return fmt.Sprintf("%s: %s (default: %s)", inCode(name), prose(usage), inCode(f.DefValue))
}

func (p *commandPage) writeCommand(c *cobra.Command, heading string) {
	if c.Hidden {
		return
	}
	fmt.Fprintf(p, "\n%s `%s`\n", heading, commandTitle(c))
	p.writeDescription(c)
	p.writeFlags(c)
	for _, verb := range c.Commands() {
		p.writeCommand(verb, "###")
	}
}

// writeFlags describes the flags that are new on the page, and only names the others.
func (p *commandPage) writeFlags(c *cobra.Command) {
	var shared, own []string
	borrowed := map[string][]string{} // by the link to the command that describes them
	for _, f := range ownFlags(c) {
		text, name := describeFlag(f), inCode("--"+f.Name)
		switch first := p.described[text]; {
		case text == p.shared[f.Name]:
			shared = append(shared, name)
		case first != nil:
			link := commandLink(first)
			borrowed[link] = append(borrowed[link], name)
		default:
			p.described[text] = c
			own = append(own, "- "+text+"\n")
		}
	}
	var groups []string
	if len(shared) > 0 {
		groups = append(groups, strings.Join(foldListFlags(shared), ", "))
	}
	for _, link := range slices.Sorted(maps.Keys(borrowed)) {
		groups = append(groups, strings.Join(borrowed[link], ", ")+" as in "+link)
	}
	if len(groups) > 0 {
		fmt.Fprintf(p, "\nFlags: %s.\n", strings.Join(groups, "; "))
	}
	if len(own) > 0 {
		fmt.Fprint(p, "\n", strings.Join(own, ""))
	}
}

// foldListFlags replaces listFlags by one link, if names has all of them.
func foldListFlags(names []string) []string {
	others := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return slices.Contains(listFlags, name) })
	if len(names)-len(others) < len(listFlags) {
		return names
	}
	return append(others, "[list flags](#common-flags)")
}

// commandTitle returns the words of a command and its arguments.
func commandTitle(c *cobra.Command) string {
	return strings.TrimPrefix(c.Parent().CommandPath()+" "+c.Use, "oncemq ")
}

func commandLink(c *cobra.Command) string {
	anchor := regexp.MustCompile(`[^a-z0-9 -]`).ReplaceAllString(strings.ToLower(commandTitle(c)), "")
	name := strings.TrimPrefix(c.CommandPath(), "oncemq ")
	return fmt.Sprintf("[`%s`](#%s)", name, strings.ReplaceAll(anchor, " ", "-"))
}

// writeDescription keeps indented paragraphs as they are, and refers back to paragraphs that were already printed.
func (p *commandPage) writeDescription(c *cobra.Command) {
	text := cmp.Or(c.Long, c.Short+".")
	if c.Name() == "completion" || c.Parent().Name() == "completion" { // cobra's own text is long
		text = c.Short + "."
	}
	text = strings.TrimSpace(strings.TrimSuffix(text, listHelp)) // the page's introduction has it
	for i, paragraph := range strings.Split(text, "\n\n") {
		switch first := p.described[paragraph]; {
		case i > 0 && first == c.Parent():
		case i > 0 && first != nil:
			fmt.Fprintf(p, "\nSee also %s.\n", commandLink(first))
		case strings.Contains("\n"+paragraph, "\n  "):
			fmt.Fprintf(p, "\n```text\n%s\n```\n", paragraph)
		default:
			fmt.Fprintf(p, "\n%s\n", prose(paragraph))
		}
		p.described[paragraph] = cmp.Or(p.described[paragraph], c)
	}
}
