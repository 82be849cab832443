package adminapi

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Names has the names of members by their IDs. IDs follow the order of joining, so node 3 need not be mq3.
type Names map[uint64]string

// Names returns the names of the members.
func (c *Cluster) Names() Names {
	names := Names{}
	for i := range c.Members {
		names[c.Members[i].Node] = c.Members[i].Name
	}
	return names
}

// Of returns the name of a node, or "node ID" if that is unknown.
func (n Names) Of(node uint64) string { return cmp.Or(n[node], fmt.Sprint("node ", node)) }

// Legend returns a text such as " (node 3 is mq2)". It leaves out repeats, unknown nodes, and those with the default
// name, which only repeats the ID. It is empty if none is left.
func (n Names) Legend(nodes ...uint64) string {
	var items []string
	for _, node := range nodes {
		name := n[node]
		item := fmt.Sprintf("node %d is %s", node, name)
		if name != "" && name != fmt.Sprint("node-", node) && !slices.Contains(items, item) {
			items = append(items, item)
		}
	}
	if len(items) == 0 {
		return ""
	}
	return " (" + strings.Join(items, ", ") + ")"
}

var nodeMention = regexp.MustCompile(`\b(?:node|leader) (\d+)\b`)

// Explain appends the legend of the nodes that text mentions as "node ID" or "leader ID". The names come last, because
// scripts match the lines that earlier releases printed.
func (n Names) Explain(text string) string {
	var nodes []uint64
	for _, match := range nodeMention.FindAllStringSubmatch(text, -1) {
		node, _ := strconv.ParseUint(match[1], 10, 64) // one that is too large names no member
		nodes = append(nodes, node)
	}
	return text + n.Legend(nodes...)
}
