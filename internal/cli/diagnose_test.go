package cli

import (
	"encoding/json"
	"errors"
	"net/http"
	"reflect"
	"strings"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
)

func diagnosisRoutesMatchTheCommands(o operator, n testNode) {
	o.all("queue create diag.a", "queue create diag.b", "policy set diag.b max-failures=3", "topic create diag.t",
		"msg send diag.a figs --id it's -p n=1", "msg send diag.a pears", "msg move diag.a diag.b", "queue pause diag.b")
	for _, c := range []struct {
		line, path, want string
		exit             int
	}{
		{"queue why diag.b", "queues/diag.b/why", "it is paused", exitOK},
		{"topic why diag.t", "queues/diag.t/why?kind=topic", "no direct subscriptions", exitOK},
		{"dlq explain diag.b", "queues/diag.b/dead-letters", `"messages":2`, exitOK},
		{"dlq explain diag.b --limit 1", "queues/diag.b/dead-letters?max-messages=1", `"messages":1`, exitOK},
		{"dlq explain diag.b -s n=1", "queues/diag.b/dead-letters?selector=n%3D1", `"messages":1`, exitOK},
		{"trace it's --in ^diag", "trace?message-id=it%27s&in=%5Ediag", `"from":"diag.a"`, exitOK},
		{"check queue diag.a --max-depth 0", "queues/diag.a/check?max-depth=0", `"OK"`, exitOK},
		{"check queue diag.a --min-consumers 1", "queues/diag.a/check?min-consumers=1", "CRITICAL", exitWrong},
		{"check queue diag.none", "queues/diag.none/check", "there is no queue", exitWrong},
		{"check cluster", "checks/cluster", "1 of 1 members", exitOK},
		{"check cert", "checks/cert", "no certificate", exitOK},
	} {
		printed := o.run(c.exit, c.line+" -o json")
		wantText(o.T, c.line, printed, c.want)
		var ofCommand, ofRoute object
		decoder := json.NewDecoder(strings.NewReader(printed))
		decoder.UseNumber()
		err := adminapi.Call(o.Context(), n.admin, http.MethodGet, "/api/v1/"+c.path, nil, &ofRoute)
		if err = errors.Join(err, decoder.Decode(&ofCommand)); err != nil {
			o.Fatalf("%s: %v", c.line, err)
		}
		if strings.HasPrefix(c.line, "trace") { // its other keys are those of the chain
			ofCommand = object{"messages": ofCommand["messages"]}
		}
		for key, want := range ofCommand {
			if !reflect.DeepEqual(ofRoute[key], want) {
				o.Errorf("%s has %s = %v, but %q printed %v", c.path, key, ofRoute[key], c.line, want)
			}
		}
	}
	// The texts of these change with time.
	for path, want := range map[string]string{
		"queues/diag.b/check?max-depth=1": adminapi.CheckCritical, "queues/diag.b/check?max-age=1d": adminapi.CheckOK,
		"checks/disk?min-free=101": adminapi.CheckCritical,
	} {
		var f adminapi.Finding
		if err := adminapi.Call(o.Context(), n.admin, http.MethodGet, "/api/v1/"+path, nil, &f); f.Status != want {
			o.Errorf("%s: %+v, %v; want %s", path, f, err, want)
		}
	}
}

func diagnosisRoutesRefuseBadRequests(o operator, n testNode) {
	o.all("queue create bad.q")
	for path, want := range map[string]int{
		"queues/bad.none/why": 404, "queues/bad.q/why?kind=topic": 409, "queues/bad.q/why?kind=qeue": 400,
		"queues/bad.none/dead-letters": 404, "queues/bad.q/dead-letters?selector=%3D": 400,
		"queues/bad.q/dead-letters?after=7": 400, "queues/bad.q/dead-letters?max-messages=-1": 400,
		"trace": 400, "trace?message-id=1&in=(": 400, "queues/bad.q/check?max-age=soon": 400,
		"checks/cert?days=many": 400, "trace/chain": 400, "trace/chain?message-id=1&in=(": 400,
		"trace/chain?message-id=1&max-steps=2001": 400,
	} {
		err := adminapi.Call(o.Context(), n.admin, http.MethodGet, "/api/v1/"+path, nil, nil)
		if adminapi.StatusOf(err) != want {
			o.Errorf("%s: %v, want status %d", path, err, want)
		}
	}
}
