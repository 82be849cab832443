package oncesql

import (
	"encoding/hex"
	"encoding/json"
	"os"
	"testing"
)

func TestBodiesHaveTheHashesOfAllLanguages(t *testing.T) {
	text, err := os.ReadFile("../testdata/body-hashes.json")
	if err != nil {
		t.Fatal(err)
	}
	var examples []struct {
		Name, Hash string
		Messages   []string
	}
	if err := json.Unmarshal(text, &examples); err != nil || len(examples) == 0 {
		t.Fatalf("%d examples: %v", len(examples), err)
	}
	for _, example := range examples {
		for _, encoded := range example.Messages {
			sections, err := hex.DecodeString(encoded)
			if got := bodyHash(sections); got != example.Hash || err != nil {
				t.Errorf("%s: %s has the hash %s, want %s (%v)", example.Name, encoded, got, example.Hash, err)
			}
		}
	}
}
