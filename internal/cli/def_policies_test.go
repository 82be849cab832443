package cli

import (
	"os"
	"path/filepath"
	"testing"
)

func TestNoStepOfApplyDropsWhatTheFileKeeps(t *testing.T) {
	t.Parallel()
	o := operator{t, startNode(t, filepath.Join(t.TempDir(), "n1")).admin}
	file := filepath.Join(t.TempDir(), "definitions.yaml")
	apply := func(code int, text string) {
		t.Helper()
		o.must(os.WriteFile(file, []byte(text), 0o600))
		o.run(code, "def apply --prune --force --yes "+file)
		o.wantCount("a.q", "2")
	}
	o.all("policy set a.# history=7d", "queue create a.q", "msg send a.q one", "msg send a.q two")
	apply(1, "queues: [other]") // the removal would write the first records
	o.all("msg send a.q three", "msg recv a.q")
	apply(1, "queues: [a.q, other]")
	o.run(1, "queue info other")
	for _, policies := range []string{
		`"a.#": {history: 0}, a.q: {history: 7d}`,
		`"#": {history: 7d}`,
		`"#": {max-messages: 9}, "a.#": {history: 7d}`,
		`"a.#": {history: 7d, history-bytes: 1}, a.q: {history-bytes: 0}`,
		`"a.#": {history: 7d}`,
		`"a.#": {history: 7d, when-full: ring, max-messages: 1}, a.q: {max-messages: 9}`,
	} {
		apply(0, "{queues: [a.q], policies: {"+policies+"}}")
		o.wantCount("$history.a.q", "1")
	}
	apply(1, `{queues: [a.q], policies: {a.q: {history: 7d}}}`) // the ring would be pruned too late
	apply(0, `{queues: [a.q], policies: {a.q: {history: 0, max-messages: 9}}}`)
}
