package cli

import (
	"bytes"
	"context"
	"io"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// freezingOutput stops an import at one of its reports, so that it does no more than a killed process.
type freezingOutput struct {
	left   int  // reports until the stop
	shown  bool // the report at which it stops is still printed
	last   string
	frozen func()
	thaw   <-chan struct{}
}

func (w *freezingOutput) Write(p []byte) (int, error) {
	if !bytes.HasPrefix(p, []byte("committ")) {
		return len(p), nil
	}
	w.left--
	if w.left > 0 || w.shown {
		w.last = string(p)
	}
	if w.left == 0 {
		w.frozen()
		<-w.thaw
	}
	return len(p), nil
}

func TestKilledImportContinuesFromItsLastReport(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	n := startNode(t, filepath.Join(t.TempDir(), "n1"))
	for queue, c := range map[string]struct {
		lines, limit, report int
		shown                bool
		stored               string
	}{
		"before-a-commit":      {1001, 2000, 3, true, "1000"},
		"after-a-commit":       {1001, 2000, 2, false, "1000"},
		"between-commits":      {1001, 2000, 3, false, "1000"},
		"after-a-rollback":     {8, 5, 3, false, "0"},
		"after-a-partial-step": {8, 5, 5, false, "4"},
	} {
		t.Run(queue, func(t *testing.T) {
			o := operator{t, n.admin}
			o.all("queue create "+queue, "policy set "+queue+" max-messages="+strconv.Itoa(c.limit))
			file := writeTemp(t, "lines", strings.Repeat(`{"value":{"is":"text"}}`+"\n", c.lines))
			args := []string{"msg", "import", queue, file, "--url", n.url}
			running, stopped := context.WithCancel(t.Context())
			out := &freezingOutput{left: c.report, shown: c.shown, frozen: stopped, thaw: t.Context().Done()}
			var first sync.WaitGroup
			t.Cleanup(first.Wait)
			first.Go(func() {
				defer stopped()
				run(t.Context(), args, io.Discard, out)
			})
			<-running.Done()
			o.wantCount(queue, c.stored)
			o.all("policy rm " + queue)
			flag, words := "--after", strings.Fields(out.last)
			if strings.Contains(out.last, "--resume") {
				flag = "--resume"
			}
			execute(t, exitOK, append(args, flag, words[len(words)-1])...)
			o.wantCount(queue, strconv.Itoa(c.lines))
		})
	}
	file, unknown := writeTemp(t, "line", `{"value":{"is":"text"}}`), "0:1:"+strings.Repeat("1", 32)+"/1"
	_, errs := execute(t, exitFailed, "msg", "import", "q", file, "--url", n.url, "--resume", unknown)
	wantText(t, "a forgotten outcome", errs, "expired", "look for line 1")
}
