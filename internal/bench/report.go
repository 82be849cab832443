package bench

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"html"
	"io"
	"strings"
	"text/tabwriter"
)

// table returns a heading and a row of figures for each run, and notes for the reader. For exactly two runs, it
// adds a row with the ratios of the second to the first.
func table(runs []Result) (rows [][]string, notes []string) {
	figures := func(r Result) []float64 {
		return []float64{r.PerS, float64(r.P50), float64(r.P99), float64(r.P999), float64(r.Max), float64(r.Errors)}
	}
	rows = [][]string{{"what", "per s", "p50 us", "p99 us", "p99.9 us", "max us", "errors"}}
	for _, r := range runs {
		row := []string{r.Name}
		for _, v := range figures(r) {
			row = append(row, fmt.Sprintf("%.0f", v))
		}
		rows = append(rows, row)
		if r.PerS+1 < 0.95*float64(r.Offered) {
			notes = append(notes, fmt.Sprintf("%s didn't keep up with %d a second: its latencies grow with the length of the run.", r.Name, r.Offered))
		}
	}
	if len(runs) != 2 {
		return rows, notes
	}
	row := []string{"second / first"}
	for i, v := range figures(runs[0]) {
		row = append(row, "-")
		if v != 0 {
			row[i+1] = fmt.Sprintf("%.2f", figures(runs[1])[i]/v)
		}
	}
	if runs[0].Settings != runs[1].Settings {
		notes = append(notes, fmt.Sprintf("Their settings differ: %q and %q.", runs[0].Settings, runs[1].Settings))
	}
	return append(rows, row), notes
}

// WriteResult prints runs as a table.
func WriteResult(w io.Writer, runs ...Result) error {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	rows, notes := table(runs)
	for _, row := range rows {
		fmt.Fprintln(t, strings.Join(row, "\t"))
	}
	for _, note := range notes {
		fmt.Fprintln(t, note)
	}
	return t.Flush()
}

const (
	reportHead = `<!doctype html><html lang="en"><meta charset="utf-8"><meta name="viewport" content="width=device-width"><title>oncemq bench</title>
<style>body{font:15px sans-serif;max-width:680px;margin:2em auto;padding:0 1em}table{border-collapse:collapse;width:100%}tr:first-child{font-weight:bold}
td{padding:.3em;border-bottom:1px solid #ddd}td+td{text-align:right}svg{max-width:100%;margin-top:1em}</style><h1>oncemq bench</h1><table>`
	// reportData precedes the JSON that a report of a single run embeds.
	reportData = `<script type="application/json">`
)

// Report returns a self-contained HTML page with the table and plots of runs.
func Report(runs ...Result) []byte {
	b := bytes.NewBufferString(reportHead)
	rows, notes := table(runs)
	for _, row := range rows {
		b.WriteString("\n<tr>")
		for _, cell := range row {
			b.WriteString("<td>" + html.EscapeString(cell))
		}
	}
	b.WriteString("</table>\n")
	rates := Plot{Title: "Rate", X: "seconds", Y: "operations a second"}
	tail := Plot{Title: "Latency", X: "exceeded by one in so many operations", Y: "ms", LogX: true}
	for _, r := range runs {
		notes = append(notes, r.Name+": "+r.Settings)
		rates.Series, tail.Series = append(rates.Series, Series{r.Name, r.Rates}), append(tail.Series, Series{r.Name, r.Tail})
	}
	for _, note := range notes {
		b.WriteString("<p>" + html.EscapeString(note) + "</p>\n")
	}
	b.WriteString(rates.SVG() + tail.SVG())
	if len(runs) == 1 {
		data, _ := json.Marshal(runs[0]) // cannot fail, because all numbers are finite; Marshal escapes "<"
		fmt.Fprintf(b, "%s%s</script>\n", reportData, data)
	}
	return b.Bytes()
}

// ParseResult reads one run from its JSON or its Report.
func ParseResult(text []byte) (r Result, err error) {
	if _, data, ok := bytes.Cut(text, []byte(reportData)); ok {
		text, _, _ = bytes.Cut(data, []byte("</script>"))
	}
	if json.Unmarshal(text, &r) != nil || r.Name == "" {
		return r, errors.New(
			"not the result of a single run: create one with oncemq bench send --json, or --report FILE")
	}
	return r, nil
}
