package main

import (
	"fmt"
	"math"
	"path/filepath"
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/bench"
)

const preface = `# Benchmarks

Made by ` + "`make compare`" + ` (as root, on Debian 12); don't edit. [What the figures mean, and why targets are missed](rfc/performance.md).

Clients and all nodes share one machine and one disk, so ratios say more than rates. Messages are durable and have 1,024 bytes, all zero. Settings are the defaults but for what
the tables name. Clients connect to their queue's leader; "JMS" is Qpid JMS, the others use their broker's Go client. One broker works at a time, by turns; the others
stay started, so that JVMs stay warm, and a run begins when the machine is 90 % idle, or after 15 s. Consumers acknowledge without waiting; our Go client does it for all that has come since
its last. RabbitMQ's transactions aren't atomic, and JetStream's are batches to one stream.
`

const aboutProfiles = `One more run of each work, twice as long. The columns behind idle are percentages of all three nodes' CPU: reads are those of messages from the store, Pebble its writes,
flushes and compactions, log has the syncs, peers and connections the sockets to nodes and to clients. System calls are part of the other columns.
The command leaves all profiles in .cache/profiles.
`

// figures are what can be said of a run.
var figures = map[string]func(run) float64{
	"rate":      func(x run) float64 { return x.PerS },
	"p50":       func(x run) float64 { return float64(x.P50) / 1000 },
	"p99":       func(x run) float64 { return float64(x.P99) / 1000 },
	"gap":       func(x run) float64 { return float64(x.Max) / 1000 },
	"worst gap": func(x run) float64 { return float64(x.Max) / 1000 },
	"CPU":       func(x run) float64 { return x.CPU },
	"client":    func(x run) float64 { return x.Client },
	"idle":      func(x run) float64 { return x.Idle },
}

// target bounds ours by theirs: a rate from below, the others from above.
type target struct {
	work, figure, we, they string
	ratio                  float64
}

var targets = []target{
	{"W1", "p50", ours, rabbit, .65},
	{"W1", "p50", oursJMS, pair, 1.3},
	{"W2", "rate", ours, stream, 1.5},
	{"W2", "rate", oursJMS, pair, 1},
	{"W2", "CPU", oursJMS, pair, .9},
	{"W2", "rate", ours, ownLog, .55},
	{"W3", "rate", oursJMS, pair, 1.5},
	{"W3", "rate", ours, pair, 1.5},
	{"W3", "rate", ours, stream, 1.5},
	{"W3", "rate", ours, rabbit, 1.5},
	{"W4", "rate", ours, stream, 1.5},
	{"W4", "rate", ours, lone, 1},
	{"W4", "rate", oursJMS, lone, 1},
	{"W5/1", "rate", ours, pair, 1.4},
	{"W5/16", "rate", ours, pair, 1.5},
	{"W5/16", "rate", oursJMS, pair, 1.5},
	{"W5/16", "rate", ours, ownLog, .75},
	{"W6", "p50", ours, rabbit, .4},
	{"W6", "p99", ours, rabbit, .6},
	{"W8", "gap", ours, rabbit, 1},
	{"W8", "worst gap", ours, rabbit, 1},
	{"W8tx", "gap", oursJMS, pair, .25},
	{"W8tx", "worst gap", oursJMS, pair, .25},
}

func values(runs []run, figure string) (all []float64) {
	for _, x := range runs {
		all = append(all, figures[figure](x))
	}
	return all
}

func median(all []float64) float64 {
	all = slices.Sorted(slices.Values(all))
	return (all[(len(all)-1)/2] + all[len(all)/2]) / 2
}

func short(v float64) string {
	switch {
	case v == 0:
		return "–"
	case v < 10:
		return fmt.Sprintf("%.2f", v)
	}
	return fmt.Sprintf("%.0f", v)
}

// spread is the median with the least and the most.
func spread(all []float64) string {
	if len(all) == 1 || slices.Max(all) == 0 {
		return short(all[0])
	}
	return fmt.Sprintf("%s (%s–%s)", short(median(all)), strings.Replace(short(slices.Min(all)), "–", "0", 1), short(slices.Max(all)))
}

func row(cells ...string) string { return "| " + strings.Join(cells, " | ") + " |\n" }
func heading(cells ...string) string {
	return "\n" + row(cells...) + strings.Repeat("|---", len(cells)) + "|\n"
}

func failed(runs []run) (n int) {
	for _, x := range runs {
		n += x.Errors
	}
	return n
}

var verdicts = map[bool]string{true: "met", false: "**missed**"}

// ratios are ours by theirs, round by round.
func ratios(we, they []run, figure string) []float64 {
	all, theirs := values(we, figure), values(they, figure)
	if figure == "worst gap" {
		all, theirs = []float64{slices.Max(all)}, []float64{slices.Max(theirs)}
	}
	for i := range all {
		all[i] /= math.Max(theirs[i], 1e-9)
	}
	return all
}

// judge holds the median of the rounds' ratios against a target.
func (t target) judge(we, they []run) string {
	ratios := ratios(we, they, t.figure)
	sign, better := "≤", -1.0
	if t.figure == "rate" {
		sign, better = "≥", 1
	}
	verdict := verdicts[better*(median(ratios)-t.ratio) >= 0]
	if better*(median(ratios)-1) < 0 && t.they != ownLog {
		verdict += "; **we lose**"
	}
	if failed(we)+failed(they) > 0 {
		verdict = "**void**: operations failed"
	}
	return row(t.work+" "+t.figure, t.we, t.they, spread(ratios), fmt.Sprint(sign, " ", t.ratio), verdict)
}

func (r *results) targets() string {
	text := heading("work", "of", "against", "ratio", "target", "")
	for _, t := range targets {
		if we, they := r.Runs[t.work][t.we], r.Runs[t.work][t.they]; len(we) > 0 && len(they) > 0 {
			text += t.judge(we, they)
		}
	}
	if r.IdleMiB > 0 {
		text += row("idle memory", "a node", "", fmt.Sprintf("%.1f MiB; %.1f without the binary's pages", r.IdleMiB, r.IdleOwnMiB), "≤ 30", verdicts[r.IdleMiB <= 30])
	}
	return text
}

// pairs are the figures of bin/oncemq by those of the binary of -before, and the targets that were run.
func (r *results) pairs() string {
	text := heading("work", "of", "now", "by before")
	for _, w := range slices.Concat(works, kills) {
		for _, name := range []string{ours, oursJMS} {
			now, then := r.Runs[w.id][name], r.Runs[w.id][former+name]
			for figure := range strings.FieldsSeq(shown[w.kind()]) {
				if len(then) > 0 {
					text += row(w.id+" "+figure, name, spread(values(now, figure)), spread(ratios(now, then, figure)))
				}
			}
		}
	}
	return text + r.targets() + profiles(r.Profiles)
}

// shown are the figures that say something of a kind of work.
var shown = map[string]string{
	"W1": "rate p50 p99 CPU client idle", "W2": "rate CPU client idle", "W3": "rate p50 p99 CPU client idle", "W4": "rate CPU client idle",
	"W5": "rate p50 p99 CPU client idle", "W6": "rate p50 p99 CPU client idle", "W8": "gap", "W8tx": "gap",
}

func (r *results) table(w work) string {
	names := strings.Fields(shown[w.kind()])
	text := fmt.Sprintf("\n### %s: %s\n", w.id, w.title) + heading(slices.Concat([]string{"", "durability"}, names, []string{"errors"})...)
	for _, name := range w.on {
		if runs := r.Runs[w.id][name]; len(runs) > 0 {
			cells := []string{name, durability[name]}
			for _, figure := range names {
				cells = append(cells, spread(values(runs, figure)))
			}
			text += row(append(cells, fmt.Sprint(failed(runs)))...)
		}
	}
	return text
}

func singles(first string, runs []run) string {
	text := heading(first, "rate", "p50", "p99", "max", "CPU", "MiB", "errors")
	for _, x := range runs {
		text += row(x.Name, short(x.PerS), short(figures["p50"](x)), short(figures["p99"](x)), short(figures["gap"](x)), short(x.CPU), short(x.MiB), fmt.Sprint(x.Errors))
	}
	return text
}

// plot writes a curve's picture, and gives its part of the page.
func (c curve) plot(runs []run) string {
	p, lines := bench.Plot{Title: c.title, X: c.x, Y: "messages a second", LogX: c.run != nil, LogY: c.name == "size"}, []string{"rate"}
	if c.name == loadCurve.name {
		p.Y, p.LogY, lines = "ms", true, []string{"p50", "p99"}
	}
	for _, figure := range lines {
		s := bench.Series{Name: figure}
		for _, x := range runs {
			s.Points = append(s.Points, bench.Point{X: x.X, Y: figures[figure](x)})
		}
		p.Series = append(p.Series, s)
	}
	write(filepath.Join(*out, c.name+".svg"), p.SVG())
	return fmt.Sprintf("\n![%s](%s/%s.svg)\n", c.title, filepath.Base(*out), c.name) + singles(c.x, runs)
}

// ends are the first and the last point of each curve.
func (r *results) ends(curves ...curve) (ends []run) {
	for _, c := range curves {
		for i, x := range r.Curves[c.name] {
			if x.Name = c.name + " " + x.Name; i == 0 || i == len(c.at)-1 {
				ends = append(ends, x)
			}
		}
	}
	return ends
}

func (r *results) page() string {
	text := preface + "\nRates are operations a second, times are ms, CPU is µs of all nodes for an operation and client µs of the clients for it, idle is\nthe percentage of the machine that nobody used, MiB the most that a node has had resident.\n"
	if r.Runs != nil {
		text += fmt.Sprintf("\n## Beside the peers\n\n%s Medians of %d rounds, with the least and the most; a ratio is taken round by round.\n", r.About["peers"], len(r.Runs["W1"][ours])) + r.targets()
		for _, w := range slices.Concat(works, kills) {
			text += r.table(w)
		}
		text += "\n### Profiles\n\n" + aboutProfiles + profiles(r.Profiles)
	}
	if r.About["curves"] != "" {
		text += "\n## Curves\n\n" + r.About["curves"] + " One run for each point, with a profile.\n"
		for _, c := range slices.Concat(curves, []curve{loadCurve}) {
			text += c.plot(r.Curves[c.name])
		}
		text += "\n### Where the clients are\n" + singles("", r.Curves["nodes"]) + "\n### Profiles of the curves' ends\n" + profiles(r.ends(curves...))
	}
	if runs := r.Curves[backlogCurve.name]; runs != nil {
		text += "\n## Backlog\n\n" + r.About["backlog"] + "\n" + backlogCurve.plot(runs) + profiles(r.ends(backlogCurve))
	}
	if r.Overload != nil {
		text += "\n## Overload\n\n" + r.About["overload"] + " Each load lasts three times that, once. What is offered and gets no credit waits at its sender, which its latency shows." +
			" The bystander commits 50 times a second at the same node.\n" + singles("", r.Overload)
	}
	return text
}
