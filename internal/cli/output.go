package cli

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/cli/terminal"
	"github.com/oncemq/oncemq/internal/config"
	"github.com/oncemq/oncemq/internal/input"
	"github.com/oncemq/oncemq/internal/input/yamldoc"
)

type object = map[string]any

// Tables treat the fields with these JSON keys differently, in any list.
var (
	nameKey          = adminapi.Key(&adminapi.FieldsOf[adminapi.Queue]().Name)
	completeSinceKey = adminapi.Key(&adminapi.FieldsOf[adminapi.QueueHistory]().CompleteSince)
)

var formats = []string{"table", "json", "yaml", "wide", "name"}

// withOutput adds --output to a command.
func withOutput(c *cobra.Command) *cobra.Command {
	format := c.Flags().StringP("output", "o", "table", "output `FORMAT`: "+strings.Join(formats, ", "))
	asJSON := c.Flags().Bool("json", false, "-o json")
	c.Flag("json").Hidden = true
	// This cannot fail, because the flag exists.
	_ = c.RegisterFlagCompletionFunc("output", cobra.FixedCompletions(formats, cobra.ShellCompDirectiveNoFileComp))
	c.PreRunE = func(*cobra.Command, []string) error {
		if *asJSON {
			*format = "json"
		}
		if *format != "text" && !slices.Contains(formats, *format) {
			return config.Fault("output", *format, "not a format", strings.Join(formats, ", "))
		}
		return nil
	}
	return c
}

// show prints v as JSON or YAML if --output asks for that, and otherwise calls text.
func show(c *cobra.Command, v any, text func(io.Writer) error) error {
	switch out := c.OutOrStdout(); flagOf(c, "output") {
	case "json":
		return json.NewEncoder(out).Encode(v)
	case "yaml":
		return writeYAML(out, v)
	default:
		return text(out)
	}
}

// writeYAML converts through JSON, so that both formats have the same keys in the same order.
func writeYAML(out io.Writer, v any) error {
	text, err := json.Marshal(v)
	return cmp.Or(err, yamldoc.FromJSON(out, terminal.Escape(string(text))))
}

func (c *call) printResult(v any, format string, args ...any) error {
	return printResult(c.Command, v, format, args...)
}

// printResult prints v as JSON or YAML if --output asks for that, and otherwise the formatted line.
func printResult(c *cobra.Command, v any, format string, args ...any) error {
	return show(c, v, func(out io.Writer) error {
		_, err := fmt.Fprintf(out, format+"\n", args...)
		return err
	})
}

// viaJSON converts v to a T by encoding and decoding it, unless v already is a T.
func viaJSON[T any](v any) (x T) {
	if x, ok := v.(T); ok {
		return x
	}
	text, _ := json.Marshal(v) // v was decoded from JSON, or is made to be encoded
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	_ = d.Decode(&x)
	return x
}

// table prints a slice of items, which JSON and YAML have under key.
func (c *call) table(key string, items any, columns columns) error {
	rows := append([]object{}, viaJSON[[]object](items)...)
	return show(c.Command, object{key: rows}, func(out io.Writer) error { return c.writeTable(out, rows, columns) })
}

func (c *call) writeTable(to io.Writer, rows []object, columns columns) error {
	names := columns.usual
	var lines [][]string
	add := func(of func(name string) string) {
		cells := make([]string, len(names))
		for i, name := range names {
			cells[i] = of(name)
		}
		lines = append(lines, cells)
	}
	if c.text("output") == "wide" {
		names = columns.all()
	}
	if c.text("output") == "name" {
		names = names[:1]
	} else {
		add(func(name string) string { return strings.ToUpper(heading(name)) })
	}
	for _, row := range rows {
		c.addUnits(row)
		add(func(name string) string { return cell(name, row[name]) })
	}
	return terminal.Table{Rows: lines, Fit: c.maxWidth, Flexible: slices.Index(names, nameKey)}.Write(to)
}

// writeWrapped prints parts with a separator between them, on as many lines as c.fit requires.
func (c *call) writeWrapped(out io.Writer, separator string, parts ...string) {
	line := ""
	for _, part := range parts {
		if line != "" && c.maxWidth > 0 && terminal.Width(line+separator+part) > c.maxWidth {
			fmt.Fprintln(out, line)
			line = ""
		}
		line = strings.TrimPrefix(line+separator+part, separator)
	}
	fmt.Fprintln(out, line)
}

// details prints one item, with one field on each line. moreLines follow in the text form.
func (c *call) details(item any, columns columns, moreLines ...string) error {
	row := viaJSON[object](item)
	return show(c.Command, item, func(out io.Writer) error {
		if c.text("output") == "name" {
			return c.writeTable(out, []object{row}, columns)
		}
		c.addUnits(row)
		w := tabwriter.NewWriter(out, 0, 8, 2, ' ', 0)
		for _, name := range columns.all() {
			fmt.Fprintf(w, "%s:\t%s\n", heading(name), cell(name, row[name]))
		}
		for _, line := range moreLines {
			fmt.Fprintln(w, line)
		}
		return w.Flush()
	})
}

func heading(name string) string { return strings.ReplaceAll(strings.TrimSuffix(name, "_s"), "_", "-") }

// cell formats a JSON value for a table.
func cell(name string, v any) string {
	var parts []string
	switch v := v.(type) {
	case bool:
		if v {
			return "yes"
		}
		return "no"
	case json.Number:
		if n, _ := v.Int64(); strings.HasSuffix(name, "_s") {
			return (time.Duration(n) * time.Second).String()
		}
		return v.String()
	case string:
		if name != nameKey && strings.HasSuffix(v, "Z") {
			if t, err := time.Parse(time.RFC3339, v); err == nil && t.IsZero() {
				return "-"
			} else if err == nil {
				if name == completeSinceKey { // an earlier time would lie in the gap
					t = t.Add(time.Second - time.Millisecond)
				}
				return input.MomentText(t)
			}
		}
		return cmp.Or(quoteIfUnsafe(v), "-")
	case []any:
		for _, x := range v {
			parts = append(parts, cell("", x))
		}
		return cmp.Or(strings.Join(parts, ","), "-")
	case object:
		for _, key := range slices.Sorted(maps.Keys(v)) {
			text := cell("", v[key])
			if on, ok := v[key].(bool); ok {
				text = strconv.FormatBool(on) // as a policy's value is typed
			}
			parts = append(parts, quoteIfUnsafe(key)+"="+text)
		}
	}
	return cmp.Or(strings.Join(parts, " "), "-")
}

// quoteIfUnsafe quotes text that has characters which a terminal could interpret. Clients choose their own
// names and message bodies.
func quoteIfUnsafe(text string) string {
	if !utf8.ValidString(text) || strings.ContainsFunc(text, func(r rune) bool { return !unicode.IsGraphic(r) }) {
		return strconv.Quote(text)
	}
	return text
}

// isTerminal reports whether w is a terminal that can be drawn on.
func isTerminal(w io.Writer) bool { return terminal.CanDraw(w) }
