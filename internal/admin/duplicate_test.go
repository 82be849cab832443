package admin

import (
	"errors"
	"net/http/httptest"
	"reflect"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/message"
)

func TestDuplicateRequests(t *testing.T) {
	all := `"ids":1,"oldest":"2026-01-02T03:04:05Z","newest":"2026-01-02T03:04:05Z",` +
		`"max_ids":9007199254740992,"retention-ms":86400000,"on-duplicate":"skip"`
	for _, tc := range []struct {
		name, method, path string
		node               fakeNode
		code               int
		detail             string
		proposes           command.Command
	}{
		{name: "show", method: "GET", path: "a%2Fb/duplicates", code: 200, detail: `{"address":"a/b",` + all + "}"},
		{name: "known", method: "GET", path: "a%2Fb/duplicates?id=1", code: 200, detail: all + `,"known":true}`},
		{name: "unknown", method: "GET", path: "a%2Fb/duplicates?id=2", code: 200, detail: all + `,"known":false}`},
		{name: "no address", method: "GET", path: "b/duplicates", code: 404, detail: "no duplicate ids"},
		{
			name: "no quorum", method: "GET", path: "a/duplicates", node: fakeNode{err: errors.New("no quorum")}, code: 503,
			detail: "another node",
		},
		{
			name: "clear", method: "DELETE", path: "a/duplicates", node: fakeNode{effect: removedSeven},
			code: 200, detail: `"removed":7`, proposes: &command.DuplicatesClear{Address: "a"},
		},
	} {
		t.Run(tc.name, func(t *testing.T) {
			message := message.AppendApplicationProperties(nil, message.Map{{Key: "_AMQ_DUPL_ID", Value: "1"}})
			tc.node.entries = []command.Command{&command.QueueCreate{Name: "a/b"}, &command.Publish{Address: "a/b", Message: message}}
			w := httptest.NewRecorder()
			r := httptest.NewRequest(tc.method, "http://127.0.0.1:8161/api/v1/queues/"+tc.path, nil)
			Handler(Config{Dev: true, Node: &tc.node}).ServeHTTP(w, r)
			if w.Code != tc.code || !strings.Contains(w.Body.String(), tc.detail) {
				t.Errorf("%d %s; want %d and %q", w.Code, w.Body, tc.code, tc.detail)
			}
			if tc.proposes != nil && !reflect.DeepEqual(tc.node.request, tc.proposes) {
				t.Errorf("asked %+v, want %+v", tc.node.request, tc.proposes)
			}
		})
	}
}
