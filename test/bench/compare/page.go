package main

import (
	_ "embed"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"text/template"
	"time"

	"github.com/oncemq/oncemq/internal/cli/bench"
)

//go:embed page.md.tmpl
var pageTemplate string

// explained is the commit of the measurement that the explanations in page.md.tmpl describe. The page leaves them out
// for any other. After a new measurement, check the explanations and update the commit.
const explained = "95b47ebd"

// page provides the methods that page.md.tmpl calls.
type page struct{ *results }

// page renders the results as Markdown.
func (r *results) page() string {
	var text strings.Builder
	check(template.Must(template.New("page").Parse(pageTemplate)).Execute(&text, page{r}))
	return text.String()
}

// Measured lists when and where the parts were measured. Parts with the same description share an item.
func (p page) Measured() (text string) {
	var descriptions []string
	names := map[string][]string{}
	for _, part := range allParts {
		if description := p.About[part.name]; description != "" {
			if names[description] == nil {
				descriptions = append(descriptions, description)
			}
			names[description] = append(names[description], "`"+part.name+"`")
		}
	}
	for _, description := range descriptions {
		text += fmt.Sprintf("- %s:\n  %s\n", strings.Join(names[description], ", "), description)
	}
	return text
}

// Explained reports whether the template's explanations apply to a part of the results.
func (p page) Explained(part string) bool {
	return strings.Contains(p.About[part], "commit "+explained)
}

// RunTime returns how long each run of a part took, such as "30 s".
func (p page) RunTime(part string) string {
	_, text, _ := strings.Cut(p.About[part], "runs of ")
	text, _, _ = strings.Cut(text, " ")
	d, err := time.ParseDuration(strings.TrimSuffix(text, "."))
	if err != nil {
		return "an unknown time"
	}
	return fmt.Sprint(d.Seconds(), " s")
}

func (p page) Rounds() int { return len(p.Runs[workloads[0].id][ours]) }

// shown has the figures that the page shows for each kind of workload.
var shown = map[string]string{
	"W1": "p50 p99", "W2": "rate", "W3": "rate", "W4": "rate", "W5": "rate", "W6": "p50 p99",
	"W8": "gap", "W8tx": "gap", "Q2": "rate p50 p99", "S3": "rate", "S5": "rate",
	sharedConnection: "rate CPU", connectionPerSend: "rate CPU", durableTopic: "rate CPU", messageGroups: "rate CPU",
	inSelectors: "rate CPU", manyQueues: "rate CPU",
}

// Workloads returns the sections of the workloads that run without a delay between the nodes.
func (p page) Workloads() string {
	return p.sections(slices.Concat(deployed, workloads, kills))
}

// Shapes returns the sections of the workloads that resemble applications.
func (p page) Shapes() string { return p.sections(shapes) }

// sections returns a section for each workload, with a row for each broker.
func (p page) sections(works []workload) (text string) {
	for _, w := range works {
		if len(p.Runs[w.id]) == 0 {
			continue
		}
		names := strings.Fields(shown[w.kind()])
		text += fmt.Sprintf("\n### %s\n\n%s\n", capitalized(w.name), w.about)
		columns := append([]string{"broker"}, names...)
		for _, figure := range names {
			columns = append(columns, figure+" ratio")
		}
		text += heading(columns...)
		for _, name := range w.on {
			if runs := p.Runs[w.id][name]; len(runs) > 0 && !p.superseded(w, name) {
				text += row(append(cells(name, runs, names), p.ratioCells(w, name)...)...)
			}
		}
	}
	return text
}

// longForms maps a short workload to the one that measures the same for longer, and over TLS.
var longForms = map[string]string{"W2": "Q2/tls", "W3": "S3/tls", "W5/16": "S5/tls"}

// superseded reports whether the page has a long form of a row. OncemQ's row stays while another is compared with it.
func (p page) superseded(w workload, name string) bool {
	long := p.Runs[longForms[w.id]]
	needed := slices.ContainsFunc(w.on, func(other string) bool {
		return w.counterpart(other) == name && len(long[other]) == 0
	})
	return len(long[name]) > 0 && !needed
}

func capitalized(s string) string { return strings.ToUpper(s[:1]) + s[1:] }

// cells returns a row's label, followed by the named figures of its runs. The label reports failed operations.
func cells(label string, runs []run, names []string) []string {
	if n := failed(runs); n > 0 {
		label += fmt.Sprintf(" (**%d operations failed**)", n)
	}
	all := []string{label}
	for _, figure := range names {
		all = append(all, spread(values(runs, figure)))
	}
	return all
}

// named returns the runs with readable names. A stored run's name starts with its workload's ID, which named
// replaces with the workload's name.
func named(runs []run) []run {
	runs = slices.Clone(runs)
	for i, x := range runs {
		id, rest, _ := strings.Cut(x.Name, ", ")
		runs[i].Name = workloadByID(id).name + " (" + rest + ")"
	}
	return runs
}

func (p page) Placement() string     { return singles("workload", named(p.Curves["nodes"]), "rate", "p50") }
func (p page) OverloadTable() string { return singles("client", p.Overload, "rate", "p50", "p99") }

// singles returns a table with a row for each run. first is the heading of the runs' names.
func singles(first string, runs []run, names ...string) string {
	text := heading(append([]string{first}, names...)...)
	for _, x := range runs {
		text += row(cells(x.Name, []run{x}, names)...)
	}
	return text
}

// details returns the tables that the page leaves out: every figure of the workloads and curves, and the profiles.
func (r *results) details() (text string) {
	names := []string{"rate", "p50", "p99", "max", "CPU", "busiest", "client", "idle", "MiB"}
	for _, w := range allWorkloads() {
		text += heading(append([]string{w.name}, names...)...)
		for _, name := range w.on {
			if runs := r.Runs[w.id][name]; len(runs) > 0 {
				text += row(cells(name, runs, names)...)
			}
		}
	}
	for _, c := range allCurves() {
		text += singles(c.x, r.Curves[c.name], names...)
	}
	text += singles("placement", named(r.Curves["nodes"]), names...) + singles("overload", r.Overload, names...)
	return text + profiles(append(named(r.Profiles), r.endpoints(allCurves()...)...))
}

func allCurves() []curve { return slices.Concat(curves, []curve{loadCurve, backlogCurve}) }

// Curve returns the picture of the curve with that name.
func (p page) Curve(name string) string {
	all := allCurves()
	c := all[slices.IndexFunc(all, func(c curve) bool { return c.name == name })]
	return fmt.Sprintf("\n![%s](%s/%s.svg)\n", c.title, filepath.Base(*out), c.name)
}

// plot draws a curve as SVG.
func (c curve) plot(runs []run) string {
	p := bench.Plot{Title: c.title, X: c.x, Y: "messages per second", LogX: c.run != nil, LogY: c.name == "size"}
	lines := []string{"rate"}
	if c.name == loadCurve.name {
		p.Y = "ms"
		p.LogY = true
		lines = []string{"p50", "p99"}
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

// endpoints returns the first and the last point of each curve.
func (r *results) endpoints(curves ...curve) (ends []run) {
	for _, c := range curves {
		for i, x := range r.Curves[c.name] {
			x.Name = c.name + " " + x.Name
			if i == 0 || i == len(c.at)-1 {
				ends = append(ends, x)
			}
		}
	}
	return ends
}

// publish writes the page and its pictures. For the manual's own page, it also writes the README's figures.
func (r *results) publish() {
	for _, c := range allCurves() {
		if runs := r.Curves[c.name]; runs != nil {
			write(filepath.Join(*out, c.name+".svg"), c.plot(runs))
		}
	}
	write(filepath.Join(*out, chartFile), r.chart())
	write(*out+".md", r.page())
	if filepath.Clean(*out) == manualPage {
		write("README.md", must(r.readme(read("README.md"))))
	}
}
