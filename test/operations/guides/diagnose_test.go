//go:build linux

package guides

import (
	"net/http"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
)

func TestDiagnosesHaveTheCallersPermissions(t *testing.T) {
	n := start(t)
	api := n.user("u")
	sh(t, `oncemq grant set u open=view,browse listed=view
		for q in open listed hidden; do oncemq queue create $q; oncemq msg send $q secret --id ID:1; done`)

	var trace adminapi.Trace
	check(api.Call(ctx, http.MethodGet, "/api/v1/trace?message-id=ID:1", nil, &trace))
	if len(trace.Messages) != 1 || trace.Messages[0].Queue != "open" ||
		len(trace.NotSearched) != 1 || trace.NotSearched[0].Queue != "listed" {
		t.Errorf("got %+v; want the message in open, listed as not searched, and no word of hidden", trace)
	}
	sh(t, `grep '"user":"u"' audit.log | grep -q /api/v1/queues/open/messages`)

	var why adminapi.Explanation
	check(api.Call(ctx, http.MethodGet, "/api/v1/queues/listed/why", nil, &why))
	if got := strings.Join(why.Reasons, "; "); got != "no consumer is attached" {
		t.Errorf("the reasons for a user without view on $cluster: %q", got)
	}
	for _, path := range []string{"hidden/why", "hidden/check", "listed/dead-letters"} {
		err := api.Call(ctx, http.MethodGet, "/api/v1/queues/"+path, nil, nil)
		if adminapi.StatusOf(err) != http.StatusForbidden {
			t.Errorf("%s: %v, want status 403", path, err)
		}
	}
}
