package cli

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
)

// stopViewOf builds the view of the node X among voters that serve (s), are drained (d), are behind (b) or are
// down (-). L is X as a learner.
func stopViewOf(nodes string) stopView {
	v := stopView{quorum: adminapi.Quorum{MayStop: true, Why: "a majority stays"}}
	for i, state := range nodes {
		id, role, own := uint64(i+1), "voter", state == 'X' || state == 'L'
		if own {
			v.service = adminapi.NodeService{Node: id, Drained: true}
		}
		if state == 'L' {
			role = "learner"
		}
		v.cluster.Members = append(v.cluster.Members, adminapi.Member{Node: id, Role: role})
		if state != '-' {
			v.answers = append(v.answers, adminapi.Resources{Node: id, Drained: own || state == 'd', Behind: state == 'b'})
		}
	}
	return v
}

func TestNodeMayStopOnlyIfAMajorityStays(t *testing.T) {
	t.Parallel()
	for nodes, want := range map[string]bool{
		"X": true, "ssX": true, "-sX": false, "bsX": false, "ss-L": true,
		"Xds": true, "dXs": false, "Xdd": true,
		"-sssX": true, "--ssX": false, "sssdX": true, "ss-dX": false,
	} {
		if v := stopViewOf(nodes); v.majorityStays() != want {
			t.Errorf("%s: a majority stays: %v; want %v", nodes, !want, want)
		}
	}
}

func TestPrepareStopWaitsOnlyWhileOthersServe(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct{ first, then, want string }{
		{"-sX", "ssX", "a majority stays"},
		{"-dX", "ssX", "no other node serves clients"},
		{"-sX", "-bX", "no other node serves clients"},
	} {
		var polls atomic.Int64
		api := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			v := stopViewOf(tc.first)
			if polls.Load() > 0 {
				v = stopViewOf(tc.then)
			}
			var answer any = v.service
			switch r.URL.Path {
			case adminapi.Path("cluster"):
				answer = v.cluster
			case adminapi.Path("cluster", adminapi.ResourcesList):
				answer = object{adminapi.ResourcesList: v.answers}
			case adminapi.Path("node", "quorum"):
				answer = v.quorum
				polls.Add(1)
			}
			_ = json.NewEncoder(w).Encode(answer) // the command reports a broken answer
		}))
		got := operator{t, api.Listener.Addr().String()}.run(exitOK, "cluster prepare-stop --outage 0s")
		api.Close()
		wantText(t, tc.first+" and then "+tc.then, got, tc.want)
	}
}
