// Package yamldoc reads a YAML or JSON document that a person wrote. The YAML library only parses it: numbers and
// switches are read by package input, because YAML's own rules turn 10.000 into 10 and 010000 into 4096.
//
// Invariants: every error names its line and shows no Go type; time and memory are linear in the size of the text,
// whatever its aliases.
//
// Packages config and definitions and the command line call it. It must not know what the documents mean.
package yamldoc

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/oncemq/oncemq/internal/input"
)

// MaxItems limits the lines, list items and brackets of a document, and the values that its aliases add. The parser
// needs about 200 bytes for each, however short it is.
const MaxItems = 500_000

// Node is a value in a document. The zero Node is an empty value.
type Node struct{ yaml *yaml.Node }

// Entry is a key of a mapping, with its line and value.
type Entry struct {
	Key   string
	Line  int
	Value Node
}

// Parse returns the root of the one document in text, which input.Read has returned.
func Parse(text []byte) (Node, error) {
	items := 0
	for _, separator := range []string{"\n", ",", "[", "{", "- -"} {
		items += bytes.Count(text, []byte(separator))
	}
	if items > MaxItems {
		return Node{}, fmt.Errorf("it has more than the limit of %d lines and list items; make it smaller", MaxItems)
	}
	if bytes.Contains(text, noBreakSpace) {
		text = lineStart.ReplaceAllFunc(text, func(start []byte) []byte {
			return bytes.ReplaceAll(start, noBreakSpace, []byte(" "))
		})
	}
	var root Node
	for d := yaml.NewDecoder(bytes.NewReader(text)); ; {
		var doc yaml.Node
		err := d.Decode(&doc)
		switch {
		case errors.Is(err, io.EOF):
			return root, nil
		case err != nil:
			return Node{}, explain(err, text)
		case len(doc.Content) == 0 || (Node{doc.Content[0]}).IsEmpty():
			continue
		case root.yaml != nil:
			return Node{}, input.AtLine(doc.Line,
				errors.New("a second YAML document follows ---, and it would be ignored: merge the two"))
		}
		root = Node{doc.Content[0]}
		if _, err := (&checker{text: text, sizes: map[*yaml.Node]int{}}).check(root.yaml); err != nil {
			return Node{}, err
		}
	}
}

// Text that is copied from a web page has no-break spaces, which YAML takes for letters. lineStart matches the part of
// a line in which they can only be meant as spaces: the indentation, and after a dash or the colon of a key.
var (
	noBreakSpace = []byte("\u00a0")
	lineStart    = regexp.MustCompile(`(?m)^[ \x{a0}]*(-[ \x{a0}]+)*(("[^"\n\x{a0}]*"|[^\s"\x{a0}]+):[ \x{a0}]+)?`)
)

var (
	syntaxError = regexp.MustCompile(`(?s)^yaml: (?:line (\d+): )?(.*)`)
	starPattern = regexp.MustCompile(`(?m)(^[ \t]*|[{,][ \t]*)(\*[.*#]\S*?|\*):(\s|$)`)
	tabIndent   = regexp.MustCompile(`(?m)^ *\t[ \t]*[^\s#]`)
	foreignLine = regexp.MustCompile("(?m)^[ \t]*(```|//|/\\*)")
	control     = regexp.MustCompile(`[\x00-\x08\x0b\x0c\x0e-\x1f\x7f-\x84\x86-\x9f]`)
)

// explain adds a remedy to a syntax error. The parser names no line for some errors, and the start of the enclosing
// block for others, so the usual causes are looked up in the text.
func explain(err error, text []byte) error {
	lineAt := func(offset int) int { return 1 + bytes.Count(text[:offset], []byte("\n")) }
	m := syntaxError.FindStringSubmatch(err.Error())
	if m == nil {
		return err
	}
	if at := control.FindIndex(text); at != nil {
		return fmt.Errorf("line %d: it has the control character %q; remove it", lineAt(at[0]), text[at[0]:at[1]])
	}
	if at := starPattern.FindSubmatchIndex(text); at != nil {
		return fmt.Errorf("line %d: an unquoted * begins a YAML alias; put the pattern in quotes: %.100q",
			lineAt(at[4]), text[at[4]:at[5]])
	}
	if at := tabIndent.FindIndex(text); at != nil && !bytes.HasPrefix(bytes.TrimSpace(text), []byte("{")) {
		return fmt.Errorf("line %d: it is indented with a tab, which YAML forbids; use spaces", lineAt(at[0]))
	}
	if at := foreignLine.FindSubmatchIndex(text); at != nil {
		return fmt.Errorf("line %d: %s is not YAML; remove the line, or begin a comment with #",
			lineAt(at[0]), text[at[2]:at[3]])
	}
	line, _ := strconv.Atoi(m[1])
	if name, ok := strings.CutPrefix(m[2], "unknown anchor '"); ok {
		name, _, _ = strings.Cut(name, "'")
		line = lineAt(max(0, bytes.Index(text, []byte("*"+name))))
	}
	return fmt.Errorf("line %d: not valid YAML here or just below (%.200s); check the indentation and the brackets, "+
		"and put values with special characters in quotes", max(line, 1), m[2])
}

// checker finds repeated keys, misplaced merges, typographic quotes, list items that are indented too far, and aliases
// that expand without bounds.
type checker struct {
	text    []byte
	lines   [][]byte           // of text; nil until needed
	sizes   map[*yaml.Node]int // the number of values under each anchor that is complete
	aliased int
}

// check returns the number of values that n represents.
func (c *checker) check(n *yaml.Node) (size int, err error) {
	if n.Kind == yaml.AliasNode {
		size, complete := c.sizes[n.Alias]
		if c.aliased += size; !complete || c.aliased > MaxItems {
			return 0, fmt.Errorf("line %d: aliases repeat more than the limit of %d values; use fewer", n.Line, MaxItems)
		}
		return size, nil
	}
	if text := input.Trim(n.Value); n.Style == 0 && typographic.MatchString(text) {
		return 0, fmt.Errorf(`line %d: %.100q has typographic quotes; use straight ones (" or ')`, n.Line, text)
	}
	if c.swallowsItem(n) {
		return 0, fmt.Errorf("line %d: a list item below it is indented further, so YAML reads %.100q as one value; "+
			"align the dashes", n.Line, n.Value)
	}
	for _, below := range n.Content {
		more, err := c.check(below)
		if err != nil {
			return 0, err
		}
		size += more
	}
	if n.Anchor != "" {
		c.sizes[n] = size + 1
	}
	if n.Kind == yaml.MappingNode {
		err = checkKeys(n)
	}
	return size + 1, err
}

// swallowsItem reports whether an unquoted value continues on a line that begins with a dash.
func (c *checker) swallowsItem(n *yaml.Node) bool {
	at := strings.Index(n.Value, " - ")
	if at < 0 || n.Style != 0 {
		return false
	}
	if c.lines == nil {
		c.lines = bytes.Split(c.text, []byte("\n"))
	}
	if n.Line >= len(c.lines) {
		return false
	}
	// The end of the line is enough, and keeps this fast on a file that is one long line.
	line := bytes.TrimRight(c.lines[n.Line-1], " \t")
	return bytes.HasSuffix(line, []byte(n.Value[:at])) && !bytes.HasSuffix(line, []byte(n.Value))
}

var typographic = regexp.MustCompile(`^[“„‘].*[”“’]$`)

func checkKeys(mapping *yaml.Node) error {
	lines := make(map[string]int, len(mapping.Content)/2)
	for i := 0; i < len(mapping.Content); i += 2 {
		key, line := Node{mapping.Content[i]}, mapping.Content[i].Line
		name, ok := key.Text()
		if !ok {
			return fmt.Errorf("line %d: a key must be a name, not %s; put it in quotes", line, key.describe())
		}
		if before, again := lines[name]; again {
			return fmt.Errorf("line %d: %.100q is already defined on line %d; remove one, or check the indentation",
				line, name, before)
		}
		lines[name] = line
		for _, merged := range merges(key, Node{mapping.Content[i+1]}) {
			if merged.kind() != yaml.MappingNode {
				return fmt.Errorf("line %d: << merges only lines of NAME: VALUE, not %s", line, merged.describe())
			}
		}
	}
	return nil
}

// merges returns the mappings that an entry merges with <<; none for any other entry.
func merges(key, value Node) []Node {
	if key.yaml.Tag != "!!merge" {
		return nil
	}
	if items, ok := value.Items(); ok {
		return items
	}
	return []Node{value}
}
