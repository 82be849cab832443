package cli

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"path/filepath"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// through returns an operator whose requests pass handle, which must call serve.
func (o operator) through(handle func(r *http.Request, serve func())) operator {
	node := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: strings.TrimPrefix(o.admin, "http://")})
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		handle(r, func() { node.ServeHTTP(w, r) })
	}))
	o.Cleanup(front.Close)
	return operator{o.T, front.Listener.Addr().String()}
}

func TestRemovalsSpareALateMessage(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	n := startNode(t, filepath.Join(t.TempDir(), "n1"))
	o := operator{t, n.admin}
	delayed := o.through(func(r *http.Request, serve func()) {
		if r.Method == http.MethodDelete || strings.HasSuffix(r.URL.Path, "/purge") {
			o.all("msg send late.q m", "msg send late.t m")
		}
		serve()
	})
	o.all("queue create late.q", "topic create late.t", "sub create late.t all")
	for _, line := range []string{
		"queue rm late.q", "queue purge late.q", "topic rm late.t", "topic purge late.t", "sub rm late.t all",
		"sub purge late.t all",
	} {
		wantText(t, line, delayed.run(exitFailed, line), "messages have arrived", "--yes")
		wantText(t, line, o.run(exitOK, "queue purge late.q --yes")+o.run(exitOK, "topic purge late.t --yes"),
			"late.q was purged: 1 ", "late.t was purged: 1 ")
	}
	wantText(t, "the count", delayed.run(exitOK, "sub purge late.t all --yes"), "with 1 message was purged")
	o.all("queue purge late.q --yes")
	wantText(t, "a prefix", o.run(exitFailed, "msg send topic://late.t m"), `write "late.t"`)
	wantText(t, "a prune", delayed.apply(exitFailed, "topics: [late.t]", "--prune"), "has risen to 1")
	o.all("queue purge late.q --yes")
	wantText(t, "a forced prune", delayed.apply(exitFailed, "topics: [late.t]", "--prune --force"),
		"has risen to 1", "--yes takes")
	wantText(t, "with --yes", delayed.run(exitOK, "queue rm late.q --yes"), "deleted: 2 messages")
}

func TestPurgeOfAnEmptyHistoryNeedsNoQuestion(t *testing.T) {
	t.Parallel()
	o := operator{t, startNode(t, filepath.Join(t.TempDir(), "n1")).admin}
	o.all("queue create q history=1h")
	wantText(t, "the purge", o.run(exitOK, "queue purge "+command.HistoryPrefix+"q"), "0 messages")
}

func TestSlipsInAnOwnerOrALifetimeAreRefused(t *testing.T) {
	t.Parallel()
	o := operator{t, startNode(t, filepath.Join(t.TempDir(), "n1")).admin}
	o.apply(exitOK, "queues: [a, b]\nusers: {team: {grants: {'#': [manage, send, consume, view]}}}", "")
	wantText(t, "lifetime", o.run(exitFailed, "token add team t --expires 0"), "must be above 0")
	asTeam := " --admin-token-file " + writeTemp(t, "token", o.run(exitOK, "token add team t"))
	for kind, flags := range map[string]string{"schedule": "--cron @daily", "route": "--from a"} {
		o.all(kind + " add x --to b --owner team " + flags + asTeam)
		wantText(t, kind, o.run(exitFailed, kind+" set x --owner="+asTeam), "nothing was changed", "manage")
		o.all(kind + " set x --owner=")
	}
}
