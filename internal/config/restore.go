package config

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/oncemq/oncemq/internal/input"
)

// ParseNodes parses the ID of a restored node and the list of its new cluster's nodes. Each item of list is an
// ID, or ID=ADDR as in --peers; an empty list means a single node. The IDs are returned in ascending order. The
// error wraps ErrUsage.
func ParseNodes(node, list string) (self uint64, all []uint64, err error) {
	self, err = input.Number(input.Unpadded(node))
	if err != nil || self == 0 || self > maxNode {
		return 0, nil, Fault("node", node, "not a node id", "a whole number from 1 to 65535")
	}
	if list == "" {
		return self, []uint64{self}, nil
	}
	const allowed = "one, three or five node ids including this node's, such as 1,2,3, " +
		"or the --peers value that the nodes will use"
	for item := range strings.SplitSeq(list, ",") {
		text, _, _ := input.Assignment(item)
		id, err := strconv.ParseUint(text, 10, 64)
		switch {
		case err != nil || id == 0 || id > maxNode:
			return 0, nil, Fault("peers", list, fmt.Sprintf("%q isn't a node id", item), allowed)
		case slices.Contains(all, id):
			return 0, nil, Fault("peers", list, fmt.Sprintf("node %d is named twice", id), allowed)
		}
		all = append(all, id)
	}
	slices.Sort(all)
	if n := len(all); n != 1 && n != 3 && n != 5 {
		return 0, nil, Fault("peers", list, fmt.Sprintf("%d nodes", len(all)), allowed)
	}
	if !slices.Contains(all, self) {
		return 0, nil, Fault("peers", list, fmt.Sprintf("this node (--node %d) isn't in the list", self), allowed)
	}
	return self, all, nil
}
