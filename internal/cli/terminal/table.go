package terminal

import (
	"bufio"
	"io"
	"strings"
)

// Table is text in aligned columns.
type Table struct {
	// Rows all have the same number of cells.
	Rows [][]string
	// Fit is the most columns that a line may take; 0 means no limit.
	Fit int
	// Flexible is the index of the column whose cells are elided to meet Fit, or -1. Lines that are still too long are
	// clipped.
	Flexible int
}

const (
	// gap is the space between two columns.
	gap = 2
	// narrowest is the least width of a flexible column; below that, names cannot be told apart.
	narrowest = 10
)

// Write prints the table.
func (t Table) Write(w io.Writer) error {
	widths, out := t.widths(), bufio.NewWriter(w)
	for _, row := range t.Rows {
		var line strings.Builder
		for i, text := range row {
			text = Elide(text, widths[i])
			line.WriteString(text)
			if i < len(row)-1 {
				line.WriteString(strings.Repeat(" ", widths[i]+gap-Width(text)))
			}
		}
		text := line.String()
		if t.Fit > 0 {
			text = Clip(text, t.Fit)
		}
		_, _ = out.WriteString(text + "\n") // Flush reports the error
	}
	return out.Flush()
}

func (t Table) widths() []int {
	if len(t.Rows) == 0 {
		return nil
	}
	widths := make([]int, len(t.Rows[0]))
	for _, row := range t.Rows {
		for i, text := range row {
			widths[i] = max(widths[i], Width(text))
		}
	}
	excess := gap*(len(widths)-1) - t.Fit
	for _, width := range widths {
		excess += width
	}
	if t.Fit > 0 && t.Flexible >= 0 && excess > 0 {
		width := &widths[t.Flexible]
		*width = max(*width-excess, min(*width, narrowest))
	}
	return widths
}
