package oncesql

import "testing"

func TestErrorClassesAgreeWithTheExamplesOfAllLanguages(t *testing.T) {
	var examples []struct {
		Name, Database, State, Text string
		Number                      int64
		Counts                      bool
	}
	if readShared(t, "sql-errors.json", &examples); len(examples) == 0 {
		t.Fatal("no examples")
	}
	byName := map[string]dialect{"postgresql": postgres, "mysql": mysql, "sqlite": sqlite}
	for _, e := range examples {
		code := errorCode{dialect: byName[e.Database], state: e.State, number: e.Number, text: e.Text}
		if code.transient() == e.Counts {
			t.Errorf("%s, %s: counts is %t, want %t", e.Database, e.Name, !e.Counts, e.Counts)
		}
	}
}
