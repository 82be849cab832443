package mutant

import (
	"go/parser"
	"go/token"
	"testing"
)

func TestEveryMutantHasEditsThatFit(t *testing.T) {
	for _, d := range defined {
		if len(d.edits) == 0 {
			t.Errorf("mutant %s has no edit", d.name)
		}
	}
	files, err := Overlay("../../..")
	if err != nil {
		t.Fatal(err)
	}
	for path, text := range files {
		if _, err := parser.ParseFile(token.NewFileSet(), path, text, parser.SkipObjectResolution); err != nil {
			t.Errorf("an edit breaks the syntax: %v", err)
		}
	}
}

func TestMutantsCanBeEnabledOnlyWithTheOverlay(t *testing.T) {
	if Set(NoSync) != Enabled || On(NoSync) != Enabled || On(HalfCommit) {
		t.Errorf("with the overlay %v: %s is on: %v, %s: %v", Enabled, NoSync, On(NoSync), HalfCommit, On(HalfCommit))
	}
	if Set("no-such-bug") || On("no-such-bug") {
		t.Error("an undefined mutant was enabled")
	}
	if Set("") != Enabled || On(NoSync) {
		t.Error("the mutant cannot be disabled")
	}
}
