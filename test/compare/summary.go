package main

import "slices"

// comparison is one figure of one workload, measured on OncemQ and on another broker.
type comparison struct{ work, figure, we, they string }

// headlines are the rows of the page's summary. Both sides of each use the same kind of client.
var headlines = []comparison{
	{"W1", "p50", ours, rabbit},
	{"W1", "p99", ours, rabbit},
	{"W1", "p50", oursJMS, pair},
	{"W1", "p99", oursJMS, pair},
	{"W1", "p50", ours, kafkaSynced},
	{"W2", "rate", ours, stream},
	{"W2", "rate", ours, rabbit},
	{"W2", "rate", ours, kafkaSynced},
	{"W2", "rate", oursCore, pairCore},
	{"W2", "rate", oursJMS, pair},
	{"W3", "rate", ours, stream},
	{"W3", "rate", ours, rabbit},
	{"W3", "rate", oursJMS, pair},
	{"W3", "rate", ours, kafkaSynced},
	{"W3", "rate", oursCore, pairCore},
	{"W3", "rate", oursOpenMQ, openMQ},
	{"W4", "rate", ours, stream},
	{"W4", "rate", ours, rabbit},
	{"W4", "rate", ours, kafkaSynced},
	{"W4", "rate", oursCore, pairCore},
	{"W4", "rate", oursJMS, lone},
	{"W5/1", "rate", oursJMS, pair},
	{"W5/16", "rate", oursJMS, pair},
	{"W5/16", "rate", ours, rabbit},
	{"W5/16", "rate", ours, kafkaSynced},
	{"W5/16", "rate", oursCore, pairCore},
	{"W5/16", "rate", oursOpenMQ, openMQ},
	{"W6", "p50", ours, rabbit},
	{"W6", "p99", ours, rabbit},
	{"W8", "gap", ours, rabbit},
	{"W8tx", "gap", oursJMS, pair},
}

// standing says how OncemQ did. It is behind if its median is worse, and ahead only if it won every round.
func standing(we, they []run, figure string) string {
	all := ratios(we, they, figure)
	behind, ahead := median(all) > 1, slices.Max(all) < 1
	if figure == "rate" {
		behind, ahead = median(all) < 1, slices.Min(all) > 1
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

// Summary is the table of the headlines that were measured.
func (p page) Summary() string {
	text := heading("workload", "figure", "OncemQ", "other broker", "its figure", "ratio", "OncemQ is")
	for _, c := range headlines {
		we, they := p.Runs[c.work][c.we], p.Runs[c.work][c.they]
		if len(we) == 0 || len(they) == 0 {
			continue
		}
		unit := " ms"
		if c.figure == "rate" {
			unit = "/s"
		}
		typical := func(runs []run) string { return short(median(values(runs, c.figure))) + unit }
		text += row(capitalized(workNamed(c.work).name), c.figure, typical(we), c.they, typical(they),
			spread(ratios(we, they, c.figure)), standing(we, they, c.figure))
	}
	return text
}

// otherRatios is the table of a workload's comparisons that are no headlines, or empty if it has none.
func (p page) otherRatios(w work) (rows string) {
	for _, t := range targets {
		we, they := p.Runs[w.id][t.we], p.Runs[w.id][t.they]
		headline := slices.Contains(headlines, comparison{t.work, t.figure, t.we, t.they})
		if t.work == w.id && !headline && len(we) > 0 && len(they) > 0 {
			rows += row(t.figure, t.we, t.they, spread(ratios(we, they, t.figure)))
		}
	}
	if rows == "" {
		return ""
	}
	return heading("figure", "of", "divided by", "ratio") + rows
}
