package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestApplyAsksBeforeItDropsAnything(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	o := operator{t, startNode(t, filepath.Join(dir, "n1")).admin}
	o.all("queue create q", "msg send q a", "msg send q b", "policy set old max-messages=5")
	for _, tc := range []struct{ file, flags, question, after string }{
		{"policies: {q: {max-ttl: 1h}}", "", "may drop up to 2 messages from q", "max-ttl"},
		{"queues: [new]", " --prune --force", "queue q, with 2 messages", "- new"},
	} {
		file := filepath.Join(dir, "d.yaml")
		if err := os.WriteFile(file, []byte(tc.file), 0o600); err != nil {
			t.Fatal(err)
		}
		before := o.run(exitOK, "def export")
		status, screen := o.onTerminal("def apply "+file+tc.flags, "[y/N] ", "n\n")
		wantText(t, tc.file, screen, tc.question, "nothing was changed")
		if after := o.run(exitOK, "def export"); status != exitFailed || after != before {
			t.Errorf("%s, declined: status %d, and the definitions are\n%s", tc.file, status, after)
		}
		status, screen = o.onTerminal("def apply "+file+tc.flags, "[y/N] ", "y\n")
		if after := o.run(exitOK, "def export"); status != exitOK || !strings.Contains(after, tc.after) {
			t.Errorf("%s, confirmed: status %d: %s\n%s", tc.file, status, screen, after)
		}
	}
}
