package yamldoc

import (
	"fmt"

	"go.yaml.in/yaml/v3"

	"github.com/oncemq/oncemq/internal/input"
)

// target returns the value itself if n is an alias.
func (n Node) target() *yaml.Node {
	switch {
	case n.yaml == nil:
		return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!null", Line: 1}
	case n.yaml.Kind == yaml.AliasNode:
		return n.yaml.Alias
	}
	return n.yaml
}

func (n Node) kind() yaml.Kind { return n.target().Kind }

// Line returns the line on which the value begins, counted from 1.
func (n Node) Line() int { return n.target().Line }

// IsEmpty reports whether the value is missing, null or ~.
func (n Node) IsEmpty() bool { return n.target().Tag == "!!null" }

// Text returns a single value as it was written, without its quotes. ok is false for a list or a mapping.
func (n Node) Text() (text string, ok bool) {
	v := n.target()
	switch {
	case v.Kind != yaml.ScalarNode:
		return "", false
	case v.Tag == "!!binary":
		err := v.Decode(&text)
		return text, err == nil
	case v.Style == 0:
		return input.Trim(v.Value), true // YAML itself trims only ASCII spaces
	}
	return v.Value, true
}

// Items returns the items of a list. ok is false for any other value.
func (n Node) Items() (items []Node, ok bool) {
	if n.kind() != yaml.SequenceNode {
		return nil, false
	}
	for _, item := range n.target().Content {
		items = append(items, Node{item})
	}
	return items, true
}

// Entries returns the entries of a mapping in their order, followed by those merged with <<. An empty value has
// none. ok is false for any other value.
func (n Node) Entries() (entries []Entry, ok bool) {
	if n.kind() != yaml.MappingNode {
		return nil, n.IsEmpty()
	}
	var merged []Node
	content := n.target().Content
	for i := 0; i < len(content); i += 2 {
		key, value := Node{content[i]}, Node{content[i+1]}
		if more := merges(key, value); more != nil {
			merged = more
			continue
		}
		name, _ := key.Text()
		entries = append(entries, Entry{name, content[i].Line, value})
	}
	if merged == nil {
		return entries, true
	}
	seen := map[string]bool{}
	for _, e := range entries {
		seen[e.Key] = true
	}
	for _, mapping := range merged {
		more, _ := mapping.Entries()
		for _, e := range more {
			if !seen[e.Key] {
				entries, seen[e.Key] = append(entries, e), true
			}
		}
	}
	return entries, true
}

// LineOf returns the line of the key or list item that path leads to. If the path ends early, it returns the line of
// the last part that exists.
func (n Node) LineOf(path ...string) int {
	line := n.Line()
	for _, part := range path {
		entries, _ := n.Entries()
		items, _ := n.Items()
		for _, item := range items {
			text, _ := item.Text()
			entries = append(entries, Entry{text, item.Line(), Node{}})
		}
		n = Node{}
		for _, e := range entries {
			if e.Key == part {
				n, line = e.Value, e.Line
			}
		}
	}
	return line
}

// describe names a value in an error.
func (n Node) describe() string {
	if text, ok := n.Text(); ok {
		return fmt.Sprintf("%.60q", text)
	}
	if n.kind() == yaml.SequenceNode {
		return "a list"
	}
	return "NAME: VALUE pairs"
}
