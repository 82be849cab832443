package main

import (
	"strings"
	"testing"
)

func TestEveryRowHasATestOrSaysThatItHasNone(t *testing.T) {
	rows, err := conformanceRows("../../..")
	if err != nil {
		t.Fatal(err)
	}
	if len(rows) != 118+20 {
		t.Errorf("%d rows, want 138", len(rows))
	}
	for _, r := range rows {
		if untested := strings.Contains(r.text, "**Not tested**"); untested != (len(r.tests) == 0) {
			t.Errorf("row %s is listed in the comments of %d tests: %s", r.id, len(r.tests), r.text)
		}
	}
}

func TestRowsAreReadFromAComment(t *testing.T) {
	for comment, want := range map[string]string{
		"// Posting.\n//\n// Rows 85 and T9.\n":      "85 T9",
		"// Drain. Row\n// 7.\n":                     "7",
		"// Rows 42, 43, T18.\n":                     "42 43 T18",
		"// C8, checklist 24 and 50: how it ends.\n": "24 50",
		"// Rows of seats, as in row 4.\n":           "",
	} {
		if got := strings.Join(listedRows(comment), " "); got != want {
			t.Errorf("%q: rows %q, want %q", comment, got, want)
		}
	}
}
