package main

import (
	"fmt"
	"slices"
	"strings"
)

// part is a group of measurements that can be repeated without the others.
type part struct {
	name    string
	measure func(*results)
	filters bool // -only selects among its runs; the other parts are left out with -only
}

var allParts = []part{
	{"peers", (*results).compare, true},
	{"failover", (*results).compareFailovers, true},
	{"clients", (*results).compareClients, true},
	{"shapes", (*results).compareShapes, true},
	{"tls", (*results).compareDeployed, true},
	{"distance", (*results).compareAtADistance, true},
	{"distance-jms", (*results).compareJMSAtADistance, true},
	{"storage", (*results).measureStorage, false},
	{"overload", (*results).overload, false},
	{"curves", (*results).curves, false},
	{"backlog", (*results).backlog, false},
	{"cliffs", (*results).measureCliffs, true},
}

// partNames returns the names of all parts, with commas.
func partNames() string {
	var names []string
	for _, p := range allParts {
		names = append(names, p.name)
	}
	return strings.Join(names, ",")
}

// parseParts returns the parts in a list with commas, in its order. The list "none" has no parts.
func parseParts(list string) (chosen []part, err error) {
	if list == "none" {
		return nil, nil
	}
	for name := range strings.SplitSeq(list, ",") {
		at := slices.IndexFunc(allParts, func(p part) bool { return p.name == name })
		if at < 0 {
			return nil, fmt.Errorf("there is no part %q; the parts are %s", name, partNames())
		}
		chosen = append(chosen, allParts[at])
	}
	return chosen, nil
}
