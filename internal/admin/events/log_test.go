package events

import (
	"bytes"
	"go/ast"
	"go/parser"
	"go/token"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/config"
	"github.com/oncemq/oncemq/internal/testing/bubble"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

func TestRepeatsAreBoundedButChangesAreNot(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var out bytes.Buffer
		l := New(Handler(&out, false))
		if err := l.Configure(Levels{"": slog.LevelError, "audit": slog.LevelInfo}, ""); err != nil {
			t.Fatal(err)
		}
		for range 2 * kept {
			for _, code := range []string{"audit.refused", "audit.request", "raft.role"} {
				l.Logger().Info("text", "event", code)
			}
		}
		time.Sleep(window)
		l.Logger().With("event", "audit.refused").Info("text")
		for text, want := range map[string]int{"audit.refused": burst + 1, "audit.request": 2 * kept, "raft.role": 0, "omitted=1900": 1} {
			if got := strings.Count(out.String(), text); got != want {
				t.Errorf("%s %d times, want %d", text, got, want)
			}
		}
		if len(l.Recent()) != kept || l.Counts()["raft.role"] != 2*kept {
			t.Error(len(l.Recent()), l.Counts())
		}
	})
}

func TestEveryEndedConnectionIsWrittenWithoutDisplacingRecentEvents(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var out bytes.Buffer
		l := New(Handler(&out, false))
		for range kept {
			l.Logger().Info("text", "event", "connection.ended")
		}
		if lines := strings.Count(out.String(), "\n"); lines != kept || len(l.Recent()) != burst {
			t.Errorf("%d lines and %d recent events", lines, len(l.Recent()))
		}
	})
}

// Every logging call has an event code, every code has a section in events.md, and every section has a call.
func TestEveryEventHasACodeAndAPage(t *testing.T) {
	testkit.Slow(t)
	testkit.CheckoutOnly(t)
	logs, code := regexp.MustCompile(`^[\w.]*([lL]ogger|log|l\.l)(\.With\(.*\))?\.(Debug|Info|Warn|Error|Log)\(`),
		regexp.MustCompile(`"event",\s+"([\w.-]+)"`)
	used := map[string]bool{"node.other": true}
	var files []string
	for _, depth := range []string{"*", "*/*", "*/*/*", "*/*/*/*", "*/*/*/*/*"} {
		found, _ := filepath.Glob("../../../" + depth + "/*.go")
		files = append(files, found...)
	}
	for _, file := range files {
		if !regexp.MustCompile(`^(\.\./)+(internal|cmd)/`).MatchString(file) || strings.HasSuffix(file, "_test.go") {
			continue
		}
		text, _ := os.ReadFile(file)
		tree, err := parser.ParseFile(token.NewFileSet(), file, text, 0)
		if err != nil {
			t.Fatal(err)
		}
		for n := range ast.Preorder(tree) {
			if _, ok := n.(*ast.CallExpr); ok && logs.Match(text[n.Pos()-1:n.End()-1]) {
				if m := code.FindSubmatch(text[n.Pos()-1 : n.End()-1]); m != nil {
					used[string(m[1])] = true
				} else {
					t.Errorf("%s: no code in %s", file, text[n.Pos()-1:n.End()-1])
				}
			}
		}
	}
	page, _ := os.ReadFile("../../../docs/reference/events.md")
	for _, m := range regexp.MustCompile(`## ((\w+)\.\S+)`).FindAllStringSubmatch(string(page), -1) {
		if !used[m[1]] || !slices.Contains(config.Components, m[2]) {
			t.Errorf("nothing logs %s, or log-level can't name it", m[1])
		}
		delete(used, m[1])
	}
	if len(used) > 0 {
		t.Errorf("docs/reference/events.md lacks %v", used)
	}
}

func TestAuditLogKeepsEveryLoginAndChangeWhileItIsReopened(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		file := filepath.Join(t.TempDir(), "audit")
		l := New(slog.DiscardHandler)
		testkit.Must(t, l.Configure(nil, file))
		want := map[string]int{
			"audit.login": kept, "audit.user": kept, "audit.session": kept, "audit.member": kept, "audit.revoked": kept,
			"config.reloaded": kept, "tls.renewed": kept, "audit.refused": burst, "audit.denied": burst, "raft.role": 0,
			"audit.deleted": kept, "audit.browsed": burst,
		}
		var writers sync.WaitGroup
		for code := range want {
			writers.Go(func() {
				for range kept {
					l.Logger().Debug("text", "event", code)
				}
			})
		}
		for range kept {
			testkit.Must(t, l.Configure(nil, file))
		}
		writers.Wait()
		chosen := l.audit // by a writer that a rotation then overtakes
		testkit.Must(t, l.Configure(nil, file))
		testkit.Must(t, l.writeAudit(t.Context(), chosen, slog.Record{Message: "overtaken"}))
		want["overtaken"] = 1
		testkit.Must(t, l.Configure(nil, ""))
		text, err := os.ReadFile(file)
		testkit.Must(t, err)
		for code, n := range want {
			if got := strings.Count(string(text), code); got != n {
				t.Errorf("%s %d times, want %d", code, got, n)
			}
		}
	})
}

func TestHundredDenialsAreWrittenInTenSeconds(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var out bytes.Buffer
		l := New(Handler(&out, false))
		for range 1001 {
			l.Logger().Warn("text", "event", "audit.denied")
			time.Sleep(10 * time.Millisecond)
		}
		if written := strings.Count(out.String(), "audit.denied"); written != 101 || l.Counts()["audit.denied"] != 1001 {
			t.Errorf("%d are written, and the counts are %v", written, l.Counts())
		}
	})
}

func TestProgramThatPollsAQueueHidesNoOtherBrowser(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var out bytes.Buffer
		l := New(Handler(&out, false))
		for _, who := range []reader{{"poller", "jobs"}, {"poller", "wages"}, {"eve", "jobs"}} {
			for range 150 {
				l.Logger().Info("text", "event", "audit.browsed", "user", who.user, "address", who.address)
			}
		}
		for text, want := range map[string]int{"poller address=jobs": 100, "poller address=wages": 1, "eve address=jobs": 1} {
			if written := strings.Count(out.String(), text); written != want {
				t.Errorf("%q is written %d times, want %d", text, written, want)
			}
		}
	})
}

func TestRepeatedDenialIsListedOnce(t *testing.T) {
	l := New(slog.DiscardHandler)
	for _, address := range []string{"a", "b", "a", "a"} {
		l.Logger().Warn("permission denied", "event", "audit.denied", "address", address)
	}
	if all := l.Recent(); len(all) != 2 || all[0].Number != 2 || all[1].Number != 4 {
		t.Errorf("the recent events are %+v, want the second and the last", all)
	}
}
