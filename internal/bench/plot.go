package bench

import (
	"fmt"
	"html"
	"math"
	"strings"
)

// Point is one point of a Series.
type Point struct {
	X float64 `json:"x"`
	Y float64 `json:"y"`
}

// Series is a line, with its points from left to right. No coordinate is negative.
type Series struct {
	Name   string
	Points []Point
}

// Plot is a line chart with two named axes, which begin at 0 unless they are logarithmic.
type Plot struct {
	Title, X, Y string
	LogX, LogY  bool
	Series      []Series
}

// colours are from the palette of Okabe and Ito, which colour-blind readers can tell apart.
var colours = []string{"#0072b2", "#d55e00", "#009e73", "#cc79a7"}

// axis returns round tick marks that span the values, and a function that maps a value to a position from 0 to
// 1.
func axis(values []float64, log bool) (marks []float64, place func(float64) float64) {
	low, high := math.Inf(1), 0.0
	for _, v := range values {
		if v > 0 {
			low, high = min(low, v), max(high, v)
		}
	}
	if high == 0 {
		low, high = 1, 1
	}
	if log {
		from := math.Floor(math.Log10(low))
		to := max(math.Log10(high), from+1)
		for e := from; e <= to+1e-9; e++ {
			marks = append(marks, math.Pow(10, e))
		}
		return marks, func(v float64) float64 { return max(0, math.Log10(v)-from) / (to - from) }
	}
	step := math.Pow(10, math.Floor(math.Log10(high/6)))
	for _, factor := range []float64{2, 2.5, 2} {
		if high/step > 6 {
			step *= factor
		}
	}
	for i := 0.0; i <= math.Ceil(high/step); i++ {
		marks = append(marks, i*step)
	}
	return marks, func(v float64) float64 { return v / marks[len(marks)-1] }
}

func markText(v float64) string {
	switch {
	case v >= 1e6:
		return fmt.Sprintf("%.3gM", v/1e6)
	case v >= 1e3:
		return fmt.Sprintf("%.3gk", v/1e3)
	}
	return fmt.Sprintf("%.3g", v)
}

// SVG renders the plot as a self-contained image.
func (p Plot) SVG() string {
	const left, top, width, height = 64.0, 56.0, 550.0, 220.0
	var xs, ys []float64
	for _, s := range p.Series {
		for _, at := range s.Points {
			xs, ys = append(xs, at.X), append(ys, at.Y)
		}
	}
	xMarks, x := axis(xs, p.LogX)
	yMarks, y := axis(ys, p.LogY)
	var b strings.Builder
	text := func(x, y float64, style, words string) {
		fmt.Fprintf(&b, `<text x="%.0f" y="%.0f" %s>%s</text>`+"\n", x, y, style, html.EscapeString(words))
	}
	b.WriteString(`<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 640 320" width="640" font-family="sans-serif" font-size="12"><rect width="640" height="320" fill="#fff"/>` + "\n")
	text(left, 20, `font-size="15" font-weight="bold"`, p.Title)
	text(left+width/2, top+height+36, `text-anchor="middle"`, p.X)
	text(-top-height/2, 16, `text-anchor="middle" transform="rotate(-90)"`, p.Y)
	for _, v := range xMarks {
		fmt.Fprintf(&b, `<path d="M%.0f %gv%g" stroke="#eee"/>`, left+x(v)*width, top, height)
		text(left+x(v)*width, top+height+18, `text-anchor="middle"`, markText(v))
	}
	for _, v := range yMarks {
		fmt.Fprintf(&b, `<path d="M%g %.0fh%g" stroke="#ddd"/>`, left, top+(1-y(v))*height, width)
		text(left-8, top+(1-y(v))*height+4, `text-anchor="end"`, markText(v))
	}
	for i, s := range p.Series {
		colour, line := colours[i%len(colours)], ""
		text(left+float64(i)*width/float64(len(p.Series)), 42, `fill="`+colour+`"`, "— "+s.Name)
		for _, at := range s.Points {
			px, py := left+x(at.X)*width, top+(1-y(at.Y))*height
			line += fmt.Sprintf("%.1f,%.1f ", px, py)
			fmt.Fprintf(&b, `<circle cx="%.1f" cy="%.1f" r="2.5" fill="%s"/>`, px, py, colour)
		}
		fmt.Fprintf(&b, `<polyline points="%s" fill="none" stroke="%s" stroke-width="2"/>`+"\n", line, colour)
	}
	return b.String() + "</svg>\n"
}
