package cli

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
)

func TestOnlyTheCommandsForAnUpgradeReachAnOldNode(t *testing.T) {
	var requests atomic.Int32
	old := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodOptions {
			requests.Add(1)
		}
		http.NotFound(w, r)
	}))
	defer old.Close()
	for line, refused := range map[string]bool{
		"topic rm orders --yes": true, "queue ls": true, "def export": true, "check disk": true,
		"cluster status": false, "cluster drain": false, "check cluster": false, "backup create -": false,
	} {
		requests.Store(0)
		args := append(strings.Fields(line), "--admin", old.Listener.Addr().String())
		var said strings.Builder
		status := runWith(t.Context(), args, strings.NewReader(""), &said, &said)
		saysTooOld := strings.Contains(said.String(), "is not a node of v0.9.0 or later")
		if status == exitOK || saysTooOld != refused || (requests.Load() == 0) != refused {
			t.Errorf("%s: status %d after %d requests: %s", line, status, requests.Load(), &said)
		}
	}
}
