package yamldoc

import (
	"cmp"
	"fmt"
	"io"
	"regexp"

	"go.yaml.in/yaml/v3"
)

// unescaped matches the characters that JSON leaves as they are, but that YAML accepts only escaped.
var unescaped = regexp.MustCompile(`[\x{7f}-\x{9f}\x{fffe}\x{ffff}]`)

// FromJSON writes a JSON text as YAML, with its keys in the same order.
func FromJSON(out io.Writer, text string) error {
	text = unescaped.ReplaceAllStringFunc(text, func(c string) string { return fmt.Sprintf(`\u%04x`, []rune(c)[0]) })
	var doc yaml.Node
	if err := yaml.Unmarshal([]byte(text), &doc); err != nil {
		return err
	}
	restyle(&doc, 0)
	e := yaml.NewEncoder(out)
	e.SetIndent(2)
	return cmp.Or(e.Encode(&doc), e.Close())
}

// restyle selects block style for all but deeply nested lists of scalars.
func restyle(n *yaml.Node, depth int) {
	if n.Kind != yaml.SequenceNode || depth < 3 || len(n.Content) > 0 && n.Content[0].Kind != yaml.ScalarNode {
		n.Style = 0
	}
	for _, below := range n.Content {
		restyle(below, depth+1)
	}
}
