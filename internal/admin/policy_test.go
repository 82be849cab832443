package admin

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"reflect"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

func TestPolicyRequests(t *testing.T) {
	refused := command.Effect{Refusal: &command.Refusal{Condition: "amqp:not-found", Description: "said so"}}
	put := &command.PolicyPut{Pattern: "a.#", Values: []command.PolicyValue{
		{Setting: command.MaxMessages, Number: 5},
		{Setting: command.WhenFull, Number: command.FullRing},
		{Setting: command.RedeliveryMultiplier, Number: 150},
		{Setting: command.DeadLetterAddress, Text: "dead"},
		{Setting: command.Exclusive, Number: 1},
	}}
	for _, tc := range []struct {
		name, method, path, body string
		node                     fakeNode
		code                     int
		detail                   string
		proposes                 command.Command
	}{
		{
			name: "put", method: "PUT", path: "/api/v1/policies/a.%23", code: 201, proposes: put,
			detail: `"redelivery-multiplier":1.5`,
			body: `{"exclusive":true,"max-messages":5,"when-full":"ring","redelivery-multiplier":1.5,` +
				`"dead-letter-address":"dead"}`,
		},
		{name: "put again", method: "PUT", path: "/api/v1/policies/a", body: `{"max-bytes":1}`, node: fakeNode{effect: command.Effect{Existed: true}}, code: 200},
		{
			name: "delete", method: "DELETE", path: "/api/v1/policies/a.%23", code: 200,
			proposes: &command.PolicyDelete{Pattern: "a.#"},
		},
		{
			name: "delete of none", method: "DELETE", path: "/api/v1/policies/a", node: fakeNode{effect: refused}, code: 404,
			detail: "said so",
		},
		{
			name: "no quorum", method: "DELETE", path: "/api/v1/policies/a", node: fakeNode{err: errors.New("no quorum")},
			code: 503, detail: "safe to retry",
		},
		{name: "no body", method: "PUT", path: "/api/v1/policies/a", code: 400, detail: "an object of settings"},
		{name: "null", method: "PUT", path: "/api/v1/policies/a", body: `null`, code: 400, detail: "an object of settings"},
		{
			name: "unknown", method: "PUT", path: "/api/v1/policies/a", body: `{"max-mesages":5}`, code: 400,
			detail: "max-messages",
		},
		{
			name: "negative", method: "PUT", path: "/api/v1/policies/a", body: `{"max-messages":-5}`, code: 400,
			detail: "whole number",
		},
		{
			name: "a text for a number", method: "PUT", path: "/api/v1/policies/a", body: `{"max-messages":"5"}`, code: 400,
			detail: "whole number",
		},
		{
			name: "too many places", method: "PUT", path: "/api/v1/policies/a", body: `{"redelivery-multiplier":1.555}`,
			code: 400, detail: "two decimal places",
		},
		{
			name: "no choice", method: "PUT", path: "/api/v1/policies/a", body: `{"when-full":"drop"}`, code: 400,
			detail: "refuse, hold, dead-letter, ring",
		},
		{
			name: "a draft's time without a unit", method: "POST", path: "/api/v1/policies/a/preview", code: 400,
			body:   `{"assignments":["max-messages=30","default-ttl=0","history=7d","max-ttl = 30"]}`,
			detail: `max-ttl \"30\": the unit is missing`,
		},
		{
			name: "no flag", method: "PUT", path: "/api/v1/policies/a", body: `{"exclusive":1}`, code: 400,
			detail: "true or false",
		},
	} {
		t.Run(tc.name, func(t *testing.T) {
			w := httptest.NewRecorder()
			r := httptest.NewRequest(tc.method, "http://127.0.0.1:8161"+tc.path, strings.NewReader(tc.body))
			r.Header.Set("Content-Type", "application/json")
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

func TestListPolicies(t *testing.T) {
	node := &fakeNode{entries: []command.Command{&command.PolicyPut{Pattern: "#", Values: []command.PolicyValue{{Setting: command.MaxFailures, Number: 3}}}}}
	for path, want := range map[string]string{
		"policies":             `{"policies":[{"pattern":"#","settings":{"max-failures":3},"changed":"2026-01-02T03:04:05Z"}],"total":1}`,
		"addresses/a.b/policy": `{"settings":[{"setting":"max-failures","value":3,"pattern":"#"}],"total":1}`,
	} {
		w := httptest.NewRecorder()
		Handler(Config{Dev: true, Node: node}).ServeHTTP(w, httptest.NewRequest(http.MethodGet, "http://127.0.0.1:8161/api/v1/"+path, nil))
		if got := strings.TrimSpace(w.Body.String()); w.Code != 200 || got != want {
			t.Errorf("%d %s, want %s", w.Code, got, want)
		}
	}
}

// Every setting survives a round trip through its JSON form and through the command line's form.
func TestSettingsRoundTrip(t *testing.T) {
	var values []command.PolicyValue
	for _, info := range command.Settings {
		v := command.PolicyValue{Setting: info.Setting, Number: info.Max}
		if info.Kind == command.SettingText {
			v.Text = "a=b"
		}
		values = append(values, v)
	}
	shown := adminapi.ShowSettings(values)
	b, err := json.Marshal(shown)
	testkit.Must(t, err)
	var args []string
	for name, v := range shown {
		args = append(args, fmt.Sprintf("%s=%v", name, v))
	}
	body, err := adminapi.ParseAssignments(args)
	testkit.Must(t, err)
	var read adminapi.Settings
	d := json.NewDecoder(strings.NewReader(string(b)))
	d.UseNumber()
	testkit.Must(t, d.Decode(&read))
	for _, s := range []adminapi.Settings{read, body} {
		if got, err := adminapi.ParseSettings(s); err != nil || !reflect.DeepEqual(got, values) {
			t.Errorf("%v: %+v %v", s, got, err)
		}
	}
	for _, bad := range []string{"max-messages", "max-mesages=5"} {
		if _, err := adminapi.ParseAssignments([]string{bad}); !errors.Is(err, adminapi.ErrSetting) {
			t.Errorf("%s: %v", bad, err)
		}
	}
	for _, first := range []string{"history=1h", "max-messages=5", "when-full=ring", "dead-letter-address=failed"} {
		_, err := adminapi.ParseAssignments([]string{first + " max-failures=1"})
		if err == nil || !strings.Contains(err.Error(), "contains the setting max-failures") {
			t.Errorf("%s before another setting: %v", first, err)
		}
	}
}
