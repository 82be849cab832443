package oncesql

import (
	"encoding/json"
	"os"
	"testing"
)

func TestErrorClassesAgreeWithTheExamplesOfAllLanguages(t *testing.T) {
	text, err := os.ReadFile("../testdata/sql-errors.json")
	if err != nil {
		t.Fatal(err)
	}
	var examples []struct {
		Name, Database, State, Text string
		Number                      int64
		Counts                      bool
	}
	if err := json.Unmarshal(text, &examples); err != nil || len(examples) == 0 {
		t.Fatalf("%d examples, %v", len(examples), err)
	}
	byName := map[string]dialect{"postgresql": postgres, "mysql": mysql, "sqlite": sqlite}
	for _, e := range examples {
		code := errorCode{dialect: byName[e.Database], state: e.State, number: e.Number, text: e.Text}
		if code.transient() == e.Counts {
			t.Errorf("%s, %s: counts is %t, want %t", e.Database, e.Name, !e.Counts, e.Counts)
		}
	}
}
