package cli

import (
	"bufio"
	"bytes"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// onTerminal runs a command on a pseudo-terminal. Once the screen shows prompt, it types keys; with no prompt it types
// nothing. It returns the exit status and the screen.
func (o operator) onTerminal(line, prompt, keys string) (status int, screen string) {
	o.Helper()
	keyboard, name := pty(o.T)
	tty, err := os.OpenFile(name, os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		o.Fatal(err)
	}
	if err := keyboard.SetReadDeadline(time.Now().Add(testkit.Patience)); err != nil {
		o.Fatal(err)
	}
	done := make(chan int, 1)
	go func() {
		done <- runWith(o.Context(), append(strings.Fields(line), "--admin", o.admin), tty, tty, tty)
		_ = tty.Close() // ends the loop below
	}()
	var shown []byte
	for r := bufio.NewReader(keyboard); ; {
		b, err := r.ReadByte()
		if os.IsTimeout(err) {
			o.Fatalf("%s did not end; the screen shows %q", line, shown)
		} else if err != nil {
			break
		}
		if shown = append(shown, b); prompt != "" && bytes.HasSuffix(shown, []byte(prompt)) {
			if _, err := keyboard.WriteString(keys); err != nil {
				o.Fatal(err)
			}
			prompt = ""
		}
	}
	return <-done, string(shown)
}

func TestDestructiveCommandsAskOnATerminalAndFailInAScript(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	o := operator{t, startNode(t, filepath.Join(t.TempDir(), "n1")).admin}
	fill := func() {
		o.all("queue create q", "queue purge q --yes", "msg send q a -p n=1", "msg send q b -p n=2",
			"topic create t", "sub create t s", "topic purge t --yes", "msg send t a")
	}
	stored := o.depths
	o.all("policy set work dead-letter-address=q")
	for _, tc := range []struct{ line, question string }{
		{"queue rm q", "Delete queue q with 2 messages?"},
		{"queue purge q", "Remove 2 messages from queue q?"},
		{"dlq purge q", "Remove 2 messages from queue q?"},
		{"msg rm q --selector n=2", "Remove 1 message from queue q?"},
		{"topic rm t", "Delete topic t with 1 subscription and 1 message?"},
		{"topic purge t", "Remove up to 1 message from topic t and its 1 subscription?"},
		{"sub rm t s", `Delete subscription "s" of topic t with 1 message?`},
		{"sub purge t s", `Remove 1 message from subscription "s" of topic t?`},
		{"queue update q max-messages=1 when-full=ring", "may drop up to 1 message from q"},
		{"policy set q last-value-key=none max-messages=1 when-full=ring", "may drop up to 2 messages from q"},
		{"def apply --prune --force " + writeTemp(t, "d.yaml", "topics: [t]"), "queue q, with 2 messages"},
	} {
		for _, answer := range []string{"y\n", "--yes"} {
			fill()
			before := stored()
			if answer != "--yes" {
				wantText(t, tc.line, o.run(exitFailed, tc.line), tc.question, "--yes")
				status, screen := o.onTerminal(tc.line, "[y/N] ", "\n")
				wantText(t, tc.line, screen, tc.question, "nothing was changed")
				if status != exitFailed || stored() != before {
					t.Errorf("%s, declined: status %d; had %s, has %s", tc.line, status, before, stored())
				}
			}
			line, prompt := tc.line, "[y/N] "
			if answer == "--yes" {
				line, prompt = line+" --yes", ""
			}
			if status, screen := o.onTerminal(line, prompt, answer); status != exitOK || stored() == before {
				t.Errorf("%s, confirmed: status %d, nothing was removed; the screen shows %q", line, status, screen)
			}
			o.all("policy set q max-failures=5")
		}
	}
	o.all("queue create empty", "queue purge empty", "queue rm empty", "queue create empty",
		"topic create quiet", "sub create quiet a", "sub create quiet b", "sub rm quiet a", "topic rm quiet")
	fill()
	for _, line := range []string{"queue rm q --dry-run", "queue purge empty", "queue rm empty"} {
		if status, screen := o.onTerminal(line, "", ""); status != exitOK {
			t.Errorf("%s drops nothing, but ended with status %d: %q", line, status, screen)
		}
	}
}

// depths returns the names and depths of all addresses.
func (o operator) depths() string {
	o.Helper()
	var page struct{ Queues []map[string]any }
	path := adminapi.Path("queues") + "?fields=name,depth,subscriptions"
	if err := adminapi.Call(o.Context(), o.admin, http.MethodGet, path, nil, &page); err != nil {
		o.Fatal(err)
	}
	return fmt.Sprint(page)
}

func TestQEndsTop(t *testing.T) {
	t.Setenv("TERM", "xterm")
	o := operator{t, startNode(t, filepath.Join(t.TempDir(), "n1")).admin}
	for _, key := range []string{"q", "\x03"} {
		if status, screen := o.onTerminal("top --every 10ms", "AGE", key); status != exitOK {
			t.Errorf("key %q: status %d, screen %q", key, status, screen)
		}
	}
}

func TestUserRemovalListsWhatStaysAndAsks(t *testing.T) {
	t.Parallel()
	o := operator{t, startNode(t, filepath.Join(t.TempDir(), "n1")).admin}
	o.all("user add root --no-password --role admin", "token add root t", "user add spare --no-password --role admin",
		"user add shop --no-password --role client", "topic create t", "sub create t till --user shop", "msg send t a")
	for user, warnings := range map[string][]string{
		"shop": {"t::till (depth 1)", "A new user named shop is refused"}, "root": {"the last administrator"},
	} {
		status, screen := o.onTerminal("user rm "+user, "[y/N] ", "n\n")
		wantText(t, user, screen, warnings...)
		if status != exitFailed {
			t.Errorf("%s, declined: status %d", user, status)
		}
		o.all("user info " + user)
	}
	if status, screen := o.onTerminal("user rm spare", "", ""); status != exitOK || strings.Contains(screen, "warning") {
		t.Errorf("a user that leaves nothing behind: status %d, %q", status, screen)
	}
	out, errs := execute(t, exitOK, "user", "rm", "shop", "--admin", o.admin)
	wantText(t, "in a script", errs, "t::till")
	if out != "user shop was deleted\n" {
		t.Errorf("a script got %q", out)
	}
	if status, screen := o.onTerminal("user rm root", "[y/N] ", "y\n"); status != exitOK {
		t.Errorf("confirmed: status %d, %q", status, screen)
	}
	o.run(exitFailed, "user info root")
}

func TestRemovalBySelectorSparesAMessageThatArrivesAfterItsCount(t *testing.T) {
	t.Parallel()
	o := operator{t, startNode(t, filepath.Join(t.TempDir(), "n1")).admin}
	o.all("queue create q", "msg send q other -p n=2")
	busy := o.through(func(r *http.Request, serve func()) {
		serve()
		if r.URL.Query().Has("selector") {
			o.all("msg send q late -p n=1")
		}
	})
	wantText(t, "a script", busy.run(exitOK, "msg rm q --selector n=1"), "0 messages were removed")
	_, screen := busy.onTerminal("msg rm q --selector n=1", "[y/N] ", "y\n")
	wantText(t, "a terminal", screen, "Remove 1 message from", "1 messages were removed")
	wantText(t, "the rest", o.run(exitOK, "queue purge q --dry-run"), "2 messages")
}

func TestPoliciesHaveUnitsOnlyOnATerminal(t *testing.T) {
	t.Setenv("TERM", "xterm")
	o := operator{t, startNode(t, filepath.Join(t.TempDir(), "n1")).admin}
	o.all("queue create q max-ttl=7d max-bytes=10MiB max-messages=1000")
	for _, line := range []string{"policy ls", "policy info q", "policy test q", "queue why q"} {
		_, screen := o.onTerminal(line, "", "")
		for _, want := range []string{"7d", "10MiB", "1000"} {
			if !strings.Contains(screen, want) {
				t.Errorf("%s lacks %s on a terminal:\n%s", line, want, screen)
			}
		}
		var piped bytes.Buffer
		runWith(t.Context(), append(strings.Fields(line), "--admin", o.admin), nil, &piped, &piped)
		if !strings.Contains(piped.String(), "604800000") || !strings.Contains(piped.String(), "10485760") {
			t.Errorf("%s has no plain numbers in a pipe:\n%s", line, &piped)
		}
	}
}
