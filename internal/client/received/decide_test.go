package received

import (
	"encoding/json"
	"os"
	"testing"

	"github.com/oncemq/oncemq/internal/compat"
)

// The examples have the IDs of releases. Stored IDs depend on them, so they must never change.
func TestDecideAgreesWithTheExamplesOfAllLanguages(t *testing.T) {
	checkExamples(t, "identity.json")
	checkExamples(t, "identity-0.5.json")
}

func checkExamples(t *testing.T, file string) {
	text, err := os.ReadFile("../../../testdata/" + file)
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

func TestProgramOfV05KeepsTheIDOfEveryPart(t *testing.T) {
	t.Setenv(compat.Variable, "0.5")
	routed := NewUses(Place{Address: "placed", First: "orders", Here: "orders"})
	for _, content := range []string{"pears", "plums"} {
		for _, tx := range []any{nil, 1} {
			onward, _, err := routed.Send(Sending{ID: "order-1", To: "next", Checked: true}, []byte(content), tx)
			if onward.ID != "order-1" || err != nil {
				t.Errorf("%s in transaction %v: %+v, %v", content, tx, onward, err)
			}
		}
		onward, row, err := routed.AddToOutbox("order-1", "next", []byte(content))
		if onward.ID != "order-1" || row != nil || err != nil {
			t.Errorf("%s in an outbox: %+v, %v, %v", content, onward, row, err)
		}
	}
}
