package received

import (
	"encoding/json"
	"os"
	"testing"
)

// The examples have the IDs of releases. Stored IDs depend on them, so they must never change.
func TestDecideAgreesWithTheExamplesOfAllLanguages(t *testing.T) {
	text, err := os.ReadFile("../../../testdata/identity.json")
	if err != nil {
		t.Fatal(err)
	}
	var examples []struct {
		Sending
		Name string
		Want Onward
	}
	if err := json.Unmarshal(text, &examples); err != nil || len(examples) == 0 {
		t.Fatalf("%d examples, %v", len(examples), err)
	}
	for _, example := range examples {
		if got, err := Decide(example.Sending); got != example.Want || err != nil {
			t.Errorf("%s: %+v, %v; want %+v", example.Name, got, err, example.Want)
		}
	}
}
