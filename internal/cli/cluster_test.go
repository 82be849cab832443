package cli

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
)

func TestRemovalWarnsIfTheRestHasNoMajority(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		up, remove string // up has u or d for each node
		warns      string
	}{
		{"uud", "1 2", "down: c;"},
		{"uud", "2 3", ""},
		{"uuudd", "1 2", "down: d, e;"},
		{"uuudd", "1", ""},
		{"uuudd", "1 4", ""},
		{"uuuddd", "1", "down: d, e, f;"},
	} {
		var cl adminapi.Cluster
		for i, state := range tc.up {
			cl.Members = append(cl.Members, adminapi.Member{Node: uint64(i + 1), Name: "abcdef"[i : i+1], Up: state == 'u'})
		}
		api := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			var answer any = cl
			if r.Method == http.MethodPost {
				answer = adminapi.Leaving{}
			}
			_ = json.NewEncoder(w).Encode(answer) // the command reports a broken answer
		}))
		got := operator{t, api.Listener.Addr().String()}.run(exitOK, "cluster remove "+tc.remove)
		api.Close()
		if strings.Contains(got, "warning") != (tc.warns != "") || !strings.Contains(got, tc.warns) {
			t.Errorf("%s without %s: %q; want the warning %q", tc.up, tc.remove, got, tc.warns)
		}
	}
}

func TestInitSuggestsTheSettingsFileThatItUsed(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "mq1.yaml")
	if err := os.WriteFile(file, []byte("data: mq1\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	out, _ := execute(t, exitOK, "cluster", "init", "-c", file)
	wantText(t, "init", out, "Next: oncemq serve -c "+file+",")
}

func TestStatusNamesASlowPeerWithoutFailingThisNodesCheck(t *testing.T) {
	t.Parallel()
	const alarm = "node 2 is much slower than the others"
	api := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_ = json.NewEncoder(w).Encode(object{"peer_alarms": []string{alarm}}) // the command reports a broken answer
	}))
	defer api.Close()
	o := operator{t, api.Listener.Addr().String()}
	wantText(t, "status", o.run(exitOK, "status"), alarm)
	wantText(t, "check", o.run(exitOK, "check node"), "no alarm")
}

func TestFinalizeFailsIfAnOldNodeAnswersAmongNewOnes(t *testing.T) {
	t.Parallel()
	for newest, want := range map[uint32]int{command.Level: exitFailed, command.Level - 1: exitOK} {
		const old = command.Level - 1
		api := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			var answer any = adminapi.Cluster{Level: old, Members: []adminapi.Member{
				{Node: 1, Name: "mq1", Level: old}, {Node: 2, Name: "mq2", Level: newest},
			}}
			if r.Method == http.MethodPost {
				answer = adminapi.Finalized{Was: old, Level: old}
			}
			_ = json.NewEncoder(w).Encode(answer) // the command reports a broken answer
		}))
		got := operator{t, api.Listener.Addr().String()}.run(want, "cluster finalize")
		api.Close()
		if strings.Contains(got, "mq1") != (want == exitFailed) || strings.Contains(got, "mq2") {
			t.Errorf("with mq2 at level %d: %s", newest, got)
		}
	}
}
