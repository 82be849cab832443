package main

import (
	"fmt"
	"path/filepath"
	"strings"
)

const chartFile = "summary.svg"

// charted are the headlines that run over TLS.
var charted = headlines[:4]

// The chart's measures, in pixels.
const (
	panelWidth  = 400
	panelHeight = 200
	labelWidth  = 125
	longestBar  = 210
	barPitch    = 23
)

// Chart returns the page's first picture, unless its workloads were not measured.
func (p page) Chart() string {
	if p.median(charted[0], ours) == 0 {
		return ""
	}
	return fmt.Sprintf("\n![Rates and a quiet client's latency over TLS, for each broker](%s/%s)\n",
		filepath.Base(*out), chartFile)
}

// chart draws a panel of bars for each charted headline, as SVG.
func (r *results) chart() string {
	text := fmt.Sprintf(`<svg xmlns="http://www.w3.org/2000/svg" width="%[1]d" height="%[2]d" viewBox="0 0 %[1]d %[2]d"
font-family="sans-serif" font-size="13">
<rect width="100%%" height="100%%" fill="white"/>
`, 2*panelWidth, 2*panelHeight)
	for i, h := range charted {
		text += fmt.Sprintf("<g transform=\"translate(%d %d)\">\n%s</g>\n", i%2*panelWidth, i/2*panelHeight, r.panel(h))
	}
	return text + "</svg>\n"
}

// panel draws a bar for each contender, on a linear scale from zero.
func (r *results) panel(h headline) string {
	better := "shorter"
	if h.figure == "rate" {
		better = "longer"
	}
	text := fmt.Sprintf(`<text x="10" y="22" font-weight="bold">%s</text>
<text x="10" y="39" fill="#666">%s is better</text>
`, h.label, better)
	var highest float64
	for _, c := range contenders {
		highest = max(highest, r.median(h, c.name))
	}
	for i, c := range contenders {
		value, length := "not measured", 0.0
		if v := r.median(h, c.name); v > 0 {
			value, length = grouped(v), longestBar*v/highest
		}
		colour := "#aab0b8"
		if strings.HasPrefix(c.name, ours) {
			colour = "#3f51b5"
		}
		text += fmt.Sprintf(`<g transform="translate(%d %d)"><text x="-6" y="13" text-anchor="end">%s</text>
<rect width="%.0f" height="17" fill="%s"/><text x="%.0f" y="13">%s</text></g>
`, labelWidth, 50+i*barPitch, c.label, length, colour, length+5, value)
	}
	return text
}
