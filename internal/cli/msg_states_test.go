package cli

import (
	"path/filepath"
	"strings"
	"testing"
)

// operator runs commands against one node.
type operator struct {
	*testing.T
	admin string
}

func (o operator) run(code int, line string) string {
	o.Helper()
	out, errs := execute(o.T, code, append(strings.Fields(line), "--admin", o.admin)...)
	return out + errs
}

func (o operator) wantCount(queue, want string) {
	o.Helper()
	if got := strings.TrimSpace(o.run(exitOK, "msg count "+queue)); got != want {
		o.Fatalf("%s has %s messages, want %s", queue, got, want)
	}
}

func TestMsgCommandsFollowTheQueueRules(t *testing.T) {
	dir := t.TempDir()
	n := startNode(t, filepath.Join(dir, "n1"))
	restore := func(o operator, queue string, flags ...string) {
		o.Helper()
		file := filepath.Join(o.TempDir(), "export")
		o.run(exitOK, "msg export "+queue+" "+file)
		o.run(exitOK, "queue purge --yes "+queue+"")
		execute(o.T, exitOK, append([]string{"msg", "import", queue, file, "--url", n.url}, flags...)...)
	}
	t.Run("import restores messages with duplicate IDs", func(t *testing.T) {
		o := operator{t, n.admin}
		o.run(exitOK, "queue create orders")
		o.run(exitOK, "msg send orders pears --duplicate-id 1")
		o.run(exitOK, "msg send orders figs")
		restore(o, "orders")
		o.wantCount("orders", "2")
		restore(o, "orders", "--skip-duplicates")
		o.wantCount("orders", "1")
	})
	t.Run("move and retry stop at a full queue", func(t *testing.T) {
		o := operator{t, n.admin}
		o.run(exitOK, "policy set small max-messages=1")
		for _, line := range []string{
			"queue create small", "queue create large", "msg send large a",
			"msg send large b",
		} {
			o.run(exitOK, line)
		}
		wantText(t, "move", o.run(exitFailed, "msg move large small"), "small is too full", "1 messages were moved")
		o.run(exitOK, "policy set large max-messages=1")
		restore(o, "small") // the import moves the death annotations into the message itself
		wantText(t, "retry", o.run(exitFailed, "dlq retry small"), "large is too full")
		o.run(exitOK, "policy rm large")
		o.run(exitOK, "dlq retry small")
		o.wantCount("large", "2")
	})
	t.Run("retry says why it skips", func(t *testing.T) {
		o := operator{t, n.admin}
		o.all("queue create gone", "queue create parked", "msg send gone a", "msg move gone parked", "queue rm gone")
		wantText(t, "retry", o.run(exitOK, "dlq retry parked"), "skipping dead letters from gone", "1 skipped")
	})
	t.Run("rm takes a delayed message and recv does not", func(t *testing.T) {
		o := operator{t, n.admin}
		name := "DLQ." + strings.Repeat("n", 255) // the longest name that the broker derives
		o.run(exitOK, "queue create "+name)
		o.run(exitOK, "msg send "+name+" later --delay 1h")
		wantText(t, "recv", o.run(exitFailed, "msg recv "+name), "no message is waiting")
		o.run(exitOK, "msg rm "+name+" --limit 1 --yes")
		o.wantCount(name, "0")
	})
}
