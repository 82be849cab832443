package yamldoc

import (
	"cmp"
	"fmt"
	"io"
	"regexp"
	"strings"

	"go.yaml.in/yaml/v3"
)

// unescaped matches the characters that JSON leaves as they are, but that YAML accepts only escaped.
var unescaped = regexp.MustCompile(`[\x{7f}-\x{9f}\x{fffe}\x{ffff}]`)

// invisible matches direction overrides and the zero-width space, with which one name could pass for another.
var invisible = regexp.MustCompile(`[\x{61c}\x{200b}\x{200e}\x{200f}\x{202a}-\x{202e}\x{2066}-\x{2069}]`)

func escape(character string) string { return fmt.Sprintf(`\u%04x`, []rune(character)[0]) }

// FromJSON writes a JSON text as YAML, with its keys in the same order. Invisible characters are written as escapes.
func FromJSON(out io.Writer, text string) error {
	text = unescaped.ReplaceAllStringFunc(text, escape)
	var doc yaml.Node
	if err := yaml.Unmarshal([]byte(text), &doc); err != nil {
		return err
	}
	restyle(&doc, 0)
	var plain strings.Builder
	e := yaml.NewEncoder(&plain)
	e.SetIndent(2)
	if err := cmp.Or(e.Encode(&doc), e.Close()); err != nil {
		return err
	}
	_, err := io.WriteString(out, invisible.ReplaceAllStringFunc(plain.String(), escape))
	return err
}

// restyle selects block style for all but deeply nested lists of scalars.
func restyle(n *yaml.Node, depth int) {
	if n.Kind == yaml.ScalarNode && invisible.MatchString(n.Value) {
		return // it keeps JSON's double quotes, in which escapes are valid
	}
	if n.Kind != yaml.SequenceNode || depth < 3 || (len(n.Content) > 0 && n.Content[0].Kind != yaml.ScalarNode) {
		n.Style = 0
	}
	for _, below := range n.Content {
		restyle(below, depth+1)
	}
}
