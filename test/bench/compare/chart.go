package main

import (
	"fmt"
	"strings"
)

const chartFile = "summary.svg"

// panels are the parts of the chart. Each shows the first figure of a workload, for all of its rows.
var panels = []struct{ title, work string }{
	{"Pipelined sends per second", flood},
	{"Receive-send-commit per second", transfers},
	{"Single send, median in ms", singleSend},
	{"Messages drained per second", drain},
}

// The chart's measures, in pixels.
const (
	panelWidth    = 430
	panelHeight   = 215
	captionHeight = 15
	labelWidth    = 190
	longestBar    = 175
	barPitch      = 23
)

// chart draws the panels as SVG. It has its own caption, because the README shows it too.
func (r *results) chart() string {
	text := fmt.Sprintf(`<svg xmlns="http://www.w3.org/2000/svg" width="%[1]d" height="%[2]d" viewBox="0 0 %[1]d %[2]d"
font-family="sans-serif" font-size="13">
<rect width="100%%" height="100%%" fill="white"/>
`, 2*panelWidth, 2*panelHeight+captionHeight)
	for i, p := range panels {
		bars := r.panel(p.title, workloadByID(p.work))
		text += fmt.Sprintf("<g transform=\"translate(%d %d)\">\n%s</g>\n", i%2*panelWidth, i/2*panelHeight, bars)
	}
	caption := fmt.Sprintf("Medians of %d rounds on one machine, with durable messages of 1 KiB. "+
		"Rows that name no client use a Go client.", r.Rounds)
	if r.Took == 0 {
		caption = "The run has not finished."
	}
	return text + fmt.Sprintf("<text x=\"10\" y=\"%d\" fill=\"#666\">%s</text>\n</svg>\n", 2*panelHeight, caption)
}

// panel draws a bar for each row, on a linear scale from zero.
func (r *results) panel(title string, w workload) string {
	f := w.figures[0]
	better := "shorter"
	if f.moreIsBetter {
		better = "longer"
	}
	text := fmt.Sprintf(`<text x="10" y="22" font-weight="bold">%s</text>
<text x="10" y="39" fill="#666">%s is better</text>
`, title, better)
	var highest float64
	for _, name := range w.on {
		highest = max(highest, f.over(r.Runs[w.id][name]).median)
	}
	for i, name := range w.on {
		value, length := "not measured", 0.0
		if v := f.over(r.Runs[w.id][name]).median; v > 0 {
			value, length = short(v), longestBar*v/highest
		}
		colour := "#aab0b8"
		if strings.HasPrefix(name, ours) {
			colour = "#3f51b5"
		}
		text += fmt.Sprintf(`<g transform="translate(%d %d)"><text x="-6" y="13" text-anchor="end">%s</text>
<rect width="%.0f" height="17" fill="%s"/><text x="%.0f" y="13">%s</text></g>
`, labelWidth, 50+i*barPitch, name, length, colour, length+5, value)
	}
	return text
}
