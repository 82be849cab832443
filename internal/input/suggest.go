package input

import (
	"fmt"
	"strings"
)

// DidYouMean returns `; did you mean "NAME"?` for the name that is nearest to what was typed, or "" if none is near.
func DidYouMean(typed string, names []string) (question string) {
	typed = typed[:min(len(typed), 256)]
	least := 2 + len(typed)/4
	for _, name := range names {
		if d := distance(strings.ToLower(typed), name); d < least {
			least, question = d, fmt.Sprintf("; did you mean %q?", name)
		}
	}
	return question
}

// distance is the Levenshtein distance, by bytes.
func distance(a, b string) int {
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		diagonal := row[0]
		row[0]++
		for j := range len(b) {
			if a[i] != b[j] {
				diagonal++
			}
			diagonal, row[j+1] = row[j+1], min(diagonal, row[j]+1, row[j+1]+1)
		}
	}
	return row[len(b)]
}
