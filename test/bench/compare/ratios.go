package main

import (
	"slices"
	"strings"

	"github.com/oncemq/oncemq/test/bench/interleave"
)

// counterpart returns the row of OncemQ that a row is compared with. It has the same client if the workload has such a
// row, and otherwise the Go client.
func (w workload) counterpart(name string) string {
	_, client, _ := strings.Cut(name, ", ")
	if same := ours + ", " + client; slices.Contains(w.on, same) {
		return same
	}
	return ours
}

// rank reports how OncemQ compares. It is behind if its median is worse, and ahead only if it won every round.
func rank(we, they []run, figure string) string {
	all := ratios(we, they, figure)
	behind, ahead := interleave.Median(all) > 1, slices.Max(all) < 1
	if figure == "rate" {
		behind, ahead = interleave.Median(all) < 1, slices.Min(all) > 1
	}
	switch {
	case failed(we)+failed(they) > 0:
		return "**void**: operations failed"
	case behind:
		return "**behind**"
	case ahead:
		return "ahead"
	}
	return "level"
}

// ratioCells compares OncemQ with the broker of a row, with a cell for each figure that the page shows. The cells are
// empty for OncemQ's own rows, and if the row or its counterpart was not measured.
func (p page) ratioCells(w workload, name string) []string {
	names := strings.Fields(shown[w.kind()])
	all := make([]string, len(names))
	we, they := p.Runs[w.id][w.counterpart(name)], p.Runs[w.id][name]
	if name == w.counterpart(name) || len(we) == 0 || len(they) == 0 {
		return all
	}
	for i, figure := range names {
		all[i] = spread(ratios(we, they, figure))
		if name != ownLog {
			all[i] += " " + rank(we, they, figure)
		}
	}
	return all
}
