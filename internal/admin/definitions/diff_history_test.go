package definitions

import (
	"testing"

	"github.com/oncemq/oncemq/internal/admin"
)

func TestHistoryMovesToItsNewPatternFirst(t *testing.T) {
	have := &File{Policies: map[string]admin.Settings{"a.#": {"history": 1000}}}
	want := &File{Policies: map[string]admin.Settings{"a.#": {"max-messages": 9}, "a.b": {"history": 1000}}}
	if changes, _, err := Diff(have, want, false); err != nil || len(changes) != 2 || changes[0].Name != "a.b" {
		t.Errorf("%+v, %v", changes, err)
	}
}
