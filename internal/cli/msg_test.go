package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// Messages can be exported and imported, starting at any line. A missing queue, an invalid line and an invalid
// URL cause exit status 1 with advice.
func TestExportAndImportResumeAndExplainErrors(t *testing.T) {
	dir := t.TempDir()
	in := func(name string) string { return filepath.Join(dir, name) }
	n := startNode(t, in("n1"))
	c, err := oncemq.Dial(t.Context(), n.url, &oncemq.Config{})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close(t.Context())
	s, err := c.OpenSession(t.Context(), nil)
	if err != nil {
		t.Fatal(err)
	}
	sender, err := s.NewSender(t.Context(), "from", nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, text := range []string{"one", "two", "three"} {
		if err := sender.Send(t.Context(), oncemq.NewText(text)); err != nil {
			t.Fatal(err)
		}
	}
	lines := func(queue, after string) []string {
		t.Helper()
		out, errs := execute(t, exitOK, "msg", "export", queue, "--admin", n.admin, "--after", after)
		all := strings.SplitAfter(out, "\n")
		all = all[:len(all)-1]
		if len(all) > 0 {
			wantText(t, "export", errs, "messages of queue "+queue+", up to position ")
		}
		return all
	}
	if all := lines("from", "0"); len(all) != 3 || len(lines("from", "2")) != 1 {
		t.Fatalf("%d lines of three messages", len(all))
	}
	_, errs := execute(t, exitOK, "msg", "export", "from", in("f"), "--admin", n.admin)
	wantText(t, "export", errs, "3 messages of queue from, up to position 3")
	_, errs = execute(t, exitFailed, "msg", "export", "from", in("f"), "--admin", n.admin)
	wantText(t, "a file that is there", errs, in("f"), "exist")

	_, errs = execute(t, exitOK, "msg", "import", "to", in("f"), "--url", n.url)
	wantText(t, "import", errs, "committed: 3 messages, up to line 3")
	if got := lines("to", "0"); len(got) != 3 || !strings.Contains(got[0], `"queue":"to"`) {
		t.Errorf("%d messages were imported: %s", len(got), got)
	}
	_, errs = execute(t, exitOK, "msg", "import", "rest", in("f"), "--after", "2", "--url", n.url)
	wantText(t, "the rest", errs, "committed: 1 messages, up to line 3")

	text, err := os.ReadFile(in("f"))
	if err == nil {
		err = os.WriteFile(in("bad"), append(text, "no line\n"...), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	_, errs = execute(t, exitFailed, "msg", "import", "bad", in("bad"), "--url", n.url)
	wantText(t, "an invalid line", errs, in("bad")+": ", "line 4", "resume with --after 0")
	_, errs = execute(t, exitFailed, "msg", "import", "$refused", in("f"), "--after", "2", "--url", n.url)
	wantText(t, "an invalid queue name", errs, "resume with --after 2")

	_, errs = execute(t, exitFailed, "msg", "export", "none", in("left"), "--admin", n.admin)
	wantText(t, "no queue", errs, "no queue")
	if _, err := os.Stat(in("left")); !os.IsNotExist(err) {
		t.Errorf("an empty file is left, which would block the next attempt: %v", err)
	}
	_, errs = execute(t, exitFailed, "msg", "import", "to", in("none"), "--url", n.url)
	wantText(t, "no file", errs, in("none"))
	_, errs = execute(t, exitFailed, "msg", "import", "to", in("f"), "--url", "http://here")
	wantText(t, "an invalid URL", errs, "scheme")
}

func TestScheduledMessageSurvivesExportAndImport(t *testing.T) {
	n := startNode(t, filepath.Join(t.TempDir(), "n1"))
	execute(t, exitOK, "topic", "create", "t", "--admin", n.admin)
	c, err := oncemq.Dial(t.Context(), n.url, &oncemq.Config{})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = c.Close(t.Context()) }()
	s, err := c.OpenSession(t.Context(), nil)
	if err != nil {
		t.Fatal(err)
	}
	sender, err := s.NewSender(t.Context(), "t", nil)
	if err != nil {
		t.Fatal(err)
	}
	m := oncemq.NewText("reminder")
	m.DeliveryDelay = time.Hour
	m.Annotations = map[string]any{"x-opt-oncemq-publish-when-due": true}
	if err := sender.Send(t.Context(), m); err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "export")
	execute(t, exitOK, "msg", "export", "t", file, "--admin", n.admin)
	execute(t, exitOK, "topic", "create", "copy", "--admin", n.admin)
	execute(t, exitOK, "msg", "import", "copy", file, "--url", n.url)
	out, _ := execute(t, exitOK, "msg", "export", "copy", "--admin", n.admin)
	wantText(t, "a topic without subscriptions", out, "reminder", "x-opt-oncemq-publish-when-due")
}

// v0.5.0 stored and exported such messages.
func TestImportKeepsSchedulesThatANewMessageMayNotHave(t *testing.T) {
	t.Parallel()
	n := startNode(t, t.TempDir())
	file := filepath.Join(t.TempDir(), "old.jsonl")
	const lines = `{"application-properties":[["AMQ_SCHEDULED_REPEAT","3"]],"value":{"is":"a"}}
{"application-properties":[["AMQ_SCHEDULED_DELAY","5"],["_AMQ_DUPL_ID","b"]],"value":{"is":"b"}}
`
	testkit.Must(t, os.WriteFile(file, []byte(lines), 0o600))
	for _, skip := range []string{"false", "true"} {
		execute(t, exitOK, "msg", "import", "q."+skip, file, "--url", n.url, "--skip-duplicates="+skip)
		got, _ := execute(t, exitOK, "msg", "export", "q."+skip, "-", "--admin", n.admin)
		wantText(t, "the queue", got, `["AMQ_SCHEDULED_REPEAT","3"]`, `["AMQ_SCHEDULED_DELAY","5"]`)
	}
}
