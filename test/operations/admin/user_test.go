package admin

import (
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/internal/testing/certstest"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// The console shows the warnings of the two routes as they are.
func TestEveryWayToRemoveAUserSaysWhatStays(t *testing.T) {
	t.Parallel()
	ca := certstest.New(t)
	cert, key := ca.Issue("server", "127.0.0.1")
	addrs, err := localcluster.FreeAddrs(1)
	if err != nil {
		t.Fatal(err)
	}
	c := cluster.StartWith(t, localcluster.Config{Dir: t.TempDir(), Nodes: 1, Flags: []string{
		"--listen-tls", addrs[0], "--tls-cert", cert, "--tls-key", key, "--tls-client-ca", ca.File,
	}})
	node := c.Nodes[0]
	api := adminapi.Client{Addr: node.Admin}
	const rest = "topics: [t]\nqueues: [q]\nroutes: {tap: {from: t, to: q, copy: true, owner: shop}}\n"
	post := func(verb, text string) (plan adminapi.Plan) {
		c.Check(api.Call(limited(t), http.MethodPost, adminapi.Path("definitions", verb),
			adminapi.Definitions{Text: text, Prune: true}, &plan))
		return plan
	}
	post("apply", rest+"users: {shop: {grants: {t: [consume, manage], q: [send]}}}")
	run(t, c, "sub create t till --user shop")

	var removal adminapi.UserRemoval
	c.Check(api.Call(limited(t), http.MethodGet, adminapi.Path("users", "shop", "removal"), nil, &removal))
	for _, text := range []string{"t::till", ": tap.", "--inherit", "certificate for shop"} {
		wantText(t, removal.Warnings, text)
	}
	certificate := removal.Warnings[len(removal.Warnings)-1:]
	if got := post("diff", "queues: [q]").Warnings; !slices.Equal(got, certificate) {
		t.Errorf("the topic and the route go too, but the warnings are %q", got)
	}
	wantText(t, post("diff", rest).Warnings, strings.Join(removal.Warnings, " "))
	file := filepath.Join(t.TempDir(), "definitions.yaml")
	c.Check(os.WriteFile(file, []byte(rest), 0o600))
	for _, line := range []string{"user rm shop --dry-run", "def diff --prune " + file, "def apply --prune " + file} {
		wantText(t, try(t, node, line), strings.Join(removal.Warnings, "\nwarning: "))
	}
	wantText(t, try(t, node, "user add shop --no-password"), "subscriptions: 1, routes: 1")
}
