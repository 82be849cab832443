package definitions

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
)

// clusterAt answers every request with a cluster at that feature level.
type clusterAt struct {
	adminapi.Source
	level uint32
}

func (c clusterAt) Call(_ context.Context, _, _ string, _, answer any) error {
	if cluster, ok := answer.(*adminapi.Cluster); ok {
		cluster.Level = c.level
	}
	return nil
}

func changesFor(t *testing.T, have *File, text string, prune bool) []Change {
	t.Helper()
	want, err := Parse([]byte(text))
	if err != nil {
		t.Fatal(err)
	}
	changes, _, err := Diff(have, want, prune)
	if err != nil {
		t.Fatal(err)
	}
	return changes
}

func TestFileIsRefusedBelowTheLevelThatItNeeds(t *testing.T) {
	for text, level := range map[string]uint32{
		"users: {anna: {roles: [client]}}":                                  2,
		"bridges: {b: {from: a, to: b}}":                                    4,
		"policies: {a: {stamp-sender: true, max-ttl: 1h, max-bytes: 1MiB}}": 5,
		"bridges: {b: {from: a, to: b, source_keeps_rejected: true}}":       7,
		"routes: {r: {from: a, to: b}}":                                     5,
	} {
		changes := changesFor(t, &File{}, "queues: [a, b]\n"+text, false)
		if err := Check(t.Context(), clusterAt{level: level}, changes); err != nil {
			t.Errorf("%s: %v", text, err)
		}
		err := Check(t.Context(), clusterAt{level: level - 1}, changes)
		if !strings.Contains(fmt.Sprint(err), fmt.Sprint("needs feature level ", level)) {
			t.Errorf("%s, one level lower: %v", text, err)
		}
	}
}

func TestMigratedBridgeAppliesBelowLevel7WithoutAwaitingItsTarget(t *testing.T) {
	const text = "bridges: {b: {from: a, to: 'amqp://localhost/b', await_target: true}}"
	for level, want := range map[uint32]bool{0: true, 6: false, 7: true} {
		changes := changesFor(t, &File{level: level}, text, false)
		if got := changes[0].To.(adminapi.BridgeSpec).AwaitTarget; got != want {
			t.Errorf("at level %d, await_target is %v", level, got)
		}
	}
}

func TestNameWithAStraySpaceIsRefusedBeforeAnyChange(t *testing.T) {
	for _, text := range []string{`queues: [a, " in"]`, `topics: ["out "]`, `roles: {"shop ": {}}`} {
		err := Check(t.Context(), clusterAt{level: command.Level}, changesFor(t, &File{}, text, false))
		if !strings.Contains(fmt.Sprint(err), "begins or ends with a space") {
			t.Errorf("%s: %v", text, err)
		}
	}
}
