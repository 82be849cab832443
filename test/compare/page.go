package main

import (
	_ "embed"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"text/template"

	"github.com/oncemq/oncemq/internal/cli/bench"
)

//go:embed page.md.tmpl
var pageTemplate string

// explainedCommit is the measurement that the explanations in page.md.tmpl describe. They are left out of a page
// about any other, so after a new measurement, check them and change this.
const explainedCommit = "2f4c25d6"

// pageWidth is the column at which the page's prose wraps.
const pageWidth = 100

// page gives page.md.tmpl its tables.
type page struct{ *results }

// page renders the results as Markdown.
func (r *results) page() string {
	var text strings.Builder
	check(template.Must(template.New("page").Parse(pageTemplate)).Execute(&text, page{r}))
	return wrapMeasured(text.String())
}

// wrapMeasured wraps the lines that say when and where a part was measured, whose length the template cannot know.
func wrapMeasured(text string) string {
	lines := strings.Split(text, "\n")
	for i, line := range lines {
		if strings.HasPrefix(line, "Measured: ") && len(line) > pageWidth {
			at := strings.LastIndex(line[:pageWidth], " ")
			lines[i] = line[:at] + "\n" + line[at+1:]
		}
	}
	return strings.Join(lines, "\n")
}

// Explained reports whether the template's explanations apply to a part of the results.
func (p page) Explained(part string) bool {
	return strings.Contains(p.About[part], "commit "+explainedCommit)
}

func (p page) Rounds() int { return len(p.Runs[works[0].id][ours]) }

// shown are the figures that say something of a kind of work.
var shown = map[string]string{
	"W1": "rate p50 p99 CPU client idle", "W2": "rate CPU client idle",
	"W3": "rate p50 p99 CPU client idle", "W4": "rate CPU client idle",
	"W5": "rate p50 p99 CPU client idle", "W6": "rate p50 p99 CPU client idle", "W8": "gap", "W8tx": "gap",
	"S2": "rate CPU client idle", "S3": "rate p50 p99 CPU client idle", "S5": "rate p50 p99 CPU client idle",
}

// Workloads has a section for each workload: the figures of every broker, then the ratios that the summary omits.
func (p page) Workloads() (text string) {
	for _, w := range allWorks() {
		if len(p.Runs[w.id]) == 0 {
			continue
		}
		text += fmt.Sprintf("\n### %s\n\n%s\n", capitalized(w.name), w.about) + p.table(w) + p.otherRatios(w)
	}
	return text
}

func capitalized(s string) string { return strings.ToUpper(s[:1]) + s[1:] }

func (p page) table(w work) string {
	names := strings.Fields(shown[w.kind()])
	text := heading(slices.Concat([]string{"broker", "durability"}, names, []string{"errors"})...)
	for _, name := range w.on {
		if runs := p.Runs[w.id][name]; len(runs) > 0 {
			cells := []string{name, durability[name]}
			for _, figure := range names {
				cells = append(cells, spread(values(runs, figure)))
			}
			text += row(append(cells, fmt.Sprint(failed(runs)))...)
		}
	}
	return text
}

// named replaces the workload's ID, with which the name of a stored run starts, by the workload's name.
func named(runs []run) []run {
	runs = slices.Clone(runs)
	for i, x := range runs {
		id, rest, _ := strings.Cut(x.Name, ", ")
		runs[i].Name = workNamed(id).name + " (" + rest + ")"
	}
	return runs
}

func (p page) WorkloadProfiles() string { return profiles(named(p.Profiles)) }
func (p page) CurveProfiles() string    { return profiles(p.ends(curves...)) }
func (p page) BacklogProfiles() string  { return profiles(p.ends(backlogCurve)) }
func (p page) Placement() string        { return singles("workload", named(p.Curves["nodes"])) }
func (p page) OverloadTable() string    { return singles("client", p.Overload) }

func singles(first string, runs []run) string {
	text := heading(first, "rate", "p50", "p99", "max", "CPU", "MiB", "errors")
	for _, x := range runs {
		text += row(x.Name, short(x.PerS), short(figures["p50"](x)), short(figures["p99"](x)), short(figures["gap"](x)), short(x.CPU), short(x.MiB), fmt.Sprint(x.Errors))
	}
	return text
}

func allCurves() []curve { return slices.Concat(curves, []curve{loadCurve, backlogCurve}) }

// Curve is the picture and the table of the curve with that name.
func (p page) Curve(name string) string {
	all := allCurves()
	c := all[slices.IndexFunc(all, func(c curve) bool { return c.name == name })]
	return fmt.Sprintf("\n![%s](%s/%s.svg)\n", c.title, filepath.Base(*out), c.name) + singles(c.x, p.Curves[name])
}

// plot draws a curve as SVG.
func (c curve) plot(runs []run) string {
	p := bench.Plot{Title: c.title, X: c.x, Y: "messages per second", LogX: c.run != nil, LogY: c.name == "size"}
	lines := []string{"rate"}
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
	return p.SVG()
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

// publish writes the page and its pictures.
func (r *results) publish() {
	for _, c := range allCurves() {
		if runs := r.Curves[c.name]; runs != nil {
			write(filepath.Join(*out, c.name+".svg"), c.plot(runs))
		}
	}
	write(*out+".md", r.page())
}
