package main

import (
	_ "embed"
	"encoding/json"
	"fmt"
	"path/filepath"
	"strings"
	"text/template"
)

const resultsFile = "results.json"

//go:embed page.md.tmpl
var pageTemplate string

// failoverTable is the result of "make bench-failover".
//
//go:embed failover.txt
var failoverTable string

// jobQueuesTable is the result of "make bench-job-queues".
//
//go:embed job-queues.txt
var jobQueuesTable string

// publish writes the results and the chart into dir, and the page beside it.
func (r *results) publish(dir string) {
	stored := string(must(json.Marshal(r)))
	write(filepath.Join(dir, resultsFile), strings.ReplaceAll(stored, `{"PerS"`, "\n"+`{"PerS"`)+"\n")
	write(filepath.Join(dir, chartFile), r.chart())
	write(filepath.Clean(dir)+".md", r.page(dir))
}

// page renders the results as Markdown, with a link to the chart in dir.
func (r *results) page(dir string) string {
	functions := template.FuncMap{
		"chart":   func() string { return filepath.Base(dir) + "/" + chartFile },
		"section": r.section,
		"losses":  r.losses,
		"join":    strings.Join,

		"failoverTable":  func() string { return failoverTable },
		"jobQueuesTable": func() string { return jobQueuesTable },
	}
	var text strings.Builder
	check(template.Must(template.New("page").Funcs(functions).Parse(pageTemplate)).Execute(&text, r))
	return text.String()
}

func (r *results) section(id string) string {
	w := workloadByID(id)
	return fmt.Sprintf("### %s\n\n%s\n%s", capitalized(w.name), w.about, r.table(w))
}

// table returns a workload's figures, with a row for each broker that was measured.
func (r *results) table(w workload) string {
	runs := r.Runs[w.id]
	if len(runs) == 0 {
		return "\nNot measured.\n"
	}
	columns := []string{"Broker"}
	for _, f := range w.figures {
		columns = append(columns, capitalized(f.label), "OncemQ's ratio")
	}
	text := heading(columns...)
	for _, name := range w.rows() {
		if len(runs[name]) > 0 {
			text += row(r.cells(w, name)...)
		}
	}
	if w.flow != nil && w.flow.rate > 0 {
		text += "\n" + r.sustained(w)
	}
	return text
}

// sustained says whether the consumers of each row have kept up with a flow of a fixed rate.
func (r *results) sustained(w workload) string {
	const percent = 95
	var slow []string
	for _, name := range w.rows() {
		if least := rate.over(r.Runs[w.id][name]).least; len(r.Runs[w.id][name]) > 0 &&
			least < float64(w.flow.rate*percent/100) {
			slow = append(slow, fmt.Sprintf("%s (%s a second in its worst round)", name, short(least)))
		}
	}
	if len(slow) > 0 {
		return "**These did not always deliver the whole flood:** " + strings.Join(slow, "; ") + ".\n"
	}
	return fmt.Sprintf("In each round, every broker delivered at least %d%% of that rate.\n", percent)
}

func (r *results) cells(w workload, name string) []string {
	runs := r.Runs[w.id]
	cells := []string{name}
	if len(runs[name]) < r.Rounds {
		cells[0] += fmt.Sprintf(" (only %d of %d rounds)", len(runs[name]), r.Rounds)
	}
	for _, f := range w.figures {
		we := f.over(runs[counterpart(name)])
		they := f.over(runs[name])
		verdict := ""
		if name == floor {
			verdict = ratio(we, they)
		} else if name != counterpart(name) {
			verdict = f.verdict(we, they)
		}
		cells = append(cells, they.String(), verdict)
	}
	return cells
}

// losses returns a table of every figure in which OncemQ is behind, or "" if there is none.
func (r *results) losses() (text string) {
	for _, w := range allWorkloads() {
		for _, f := range w.figures {
			for _, name := range w.rows() {
				we := f.over(r.Runs[w.id][counterpart(name)])
				they := f.over(r.Runs[w.id][name])
				if name != floor && f.behind(we, they) {
					text += row(capitalized(w.name)+": "+f.label, name, they.String(), we.String())
				}
			}
		}
	}
	if text == "" {
		return ""
	}
	return heading("Figure", "Winner", "The winner's", "OncemQ's") + text
}

func capitalized(s string) string { return strings.ToUpper(s[:1]) + s[1:] }

func row(cells ...string) string { return "| " + strings.Join(cells, " | ") + " |\n" }

func heading(cells ...string) string {
	return "\n" + row(cells...) + strings.Repeat("|---", len(cells)) + "|\n"
}
