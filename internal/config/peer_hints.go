package config

import (
	"fmt"
	"strconv"
	"strings"
)

// parsePeerHints reads "2=host:port,3=host:port". An empty list gives nil.
func parsePeerHints(list string) (map[uint64]string, error) {
	const allowed = `node ids as in "oncemq cluster status" with their new peer addresses, such as ` +
		"2=10.0.1.2:5673,3=10.0.1.3:5673"
	if list == "" {
		return nil, nil
	}
	hints := map[uint64]string{}
	for item := range strings.SplitSeq(list, ",") {
		id, addr, ok := strings.Cut(item, "=")
		node, err := strconv.ParseUint(strings.TrimSpace(id), 10, 64)
		switch {
		case !ok || err != nil || node == 0 || node > maxNode:
			return nil, Fault("peer-hints", list, fmt.Sprintf("%q isn't ID=ADDR", item), allowed)
		case hints[node] != "":
			return nil, Fault("peer-hints", list, fmt.Sprintf("node %d is named twice", node), allowed)
		}
		hints[node] = strings.TrimSpace(addr)
		if err := Reachable("peer-hints", hints[node]); err != nil {
			return nil, err
		}
	}
	return hints, nil
}
