package admin

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"

	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// needMoreNodes are the operations that cannot succeed on a single node. Only the long form calls them.
var needMoreNodes = []string{
	"createJoinToken", "stepDown", "removeMembers", "drainNode", "switchOver", "planPromotion", "promoteSite",
	"resetBridge",
}

// Every operation must succeed once. A new GET is called by itself, and any other needs a line in this file.
func TestAnswersMatchTheOpenAPIDocument(t *testing.T) {
	t.Parallel()
	c := cluster.StartWith(t, localcluster.Config{Dir: t.TempDir(), Nodes: 1, Flags: signOnFlags(t)})
	transaction := fillLists(t, c)
	x := newExaminer(t, c)
	x.call("GET outcomes/" + url.PathEscape(transaction))
	x.readEverything()
	x.changeMessages()
	x.changeDefinitions()
	x.changeTheNode()
	if testkit.Long() {
		x.changeMembers()
		x.changeSites()
	}
	for path, item := range x.spec.Paths.Map() {
		for method, op := range item.Operations() {
			isLeftOut := !testkit.Long() && slices.Contains(needMoreNodes, op.OperationID)
			if !x.called[op] && !isLeftOut {
				t.Errorf("no answer of %s %s was checked", method, path)
			}
		}
	}
	t.Logf("%d operations have succeeded, and were compared with the document", len(x.called))
}

// signOnFlags starts as much of an identity provider as the beginning of a sign-on needs.
func signOnFlags(t *testing.T) []string {
	key := `{"kty":"OKP","crv":"Ed25519","x":"11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"}` // any public key
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = fmt.Fprintf(w, `{"issuer":%q,"jwks_uri":%[1]q,"authorization_endpoint":%[1]q,"token_endpoint":%[1]q,`+
			`"keys":[%s]}`, "http://"+r.Host, key)
	}))
	t.Cleanup(provider.Close)
	return []string{
		"--oidc-issuer", provider.URL, "--oidc-audience", "mq", "--oidc-client-id", "mq", "--oidc-roles", "*=monitor",
	}
}

// examiner compares requests and their answers with the node's OpenAPI document.
type examiner struct {
	*cluster.Cluster
	t      *testing.T
	node   string // the admin address that gets the requests
	spec   *openapi3.T
	routes *http.ServeMux // only finds a request's path in spec
	called map[*openapi3.Operation]bool
}

func newExaminer(t *testing.T, c *cluster.Cluster) *examiner {
	_, text := fetch(t, c, "/api/v1/openapi.json")
	var document any
	c.Check(json.Unmarshal(text, &document))
	checkSchemaRules(t, "", document)
	spec, err := openapi3.NewLoader().LoadFromData(text)
	c.Check(err)
	c.Check(spec.Validate(t.Context()))

	// The loader resolves no reference in an extension.
	spec, err = openapi3.NewLoader().LoadFromData(bytes.ReplaceAll(text, []byte(`"x-line-schema"`), []byte(`"items"`)))
	c.Check(err)
	for _, schema := range spec.Components.Schemas { // a client must allow further keys, but this node has none
		schema.Value.AdditionalProperties.Has = new(false)
	}
	x := &examiner{
		Cluster: c, t: t, node: c.Nodes[0].Admin, spec: spec, routes: http.NewServeMux(),
		called: map[*openapi3.Operation]bool{},
	}
	for path := range spec.Paths.Map() {
		x.routes.Handle(path, http.NotFoundHandler())
	}
	return x
}

// call makes requests that must succeed, and returns the last answer.
func (x *examiner) call(requests ...string) (answer string) {
	x.t.Helper()
	for _, request := range requests {
		var succeeded bool
		if answer, succeeded = x.try(request); !succeeded {
			x.t.Errorf("%s: %s", request, answer)
		}
	}
	return answer
}

// try makes a request of the form "METHOD PATH [BODY]". A relative path is below /api/v1.
func (x *examiner) try(request string) (answer string, succeeded bool) {
	x.t.Helper()
	method, rest, _ := strings.Cut(request, " ")
	path, body, _ := strings.Cut(rest, " ")
	if path[0] != '/' {
		path = "/api/v1/" + path
	}
	r, err := http.NewRequestWithContext(limited(x.t), method, "http://"+x.node+path, strings.NewReader(body))
	x.Check(err)
	r.Header.Set("Content-Type", "application/json")
	_, pattern := x.routes.Handler(r)
	op := x.spec.Paths.Value(pattern).GetOperation(method)
	if body != "" {
		x.compare(request, op.RequestBody.Value.Content, "application/json", body)
	}
	resp, err := http.DefaultClient.Do(r)
	x.Check(err)
	text, err := io.ReadAll(resp.Body)
	x.Check(cmp.Or(err, resp.Body.Close()))
	success := op.Responses.Status(resp.StatusCode)
	described := cmp.Or(success, op.Responses.Default()).Value.Content
	x.compare("the answer to "+request, described, resp.Header.Get("Content-Type"), string(text))
	if success != nil {
		x.called[op] = true
	}
	return string(text), success != nil
}

func (x *examiner) compare(what string, described openapi3.Content, mediaType, body string) {
	x.t.Helper()
	media := described.Get(mediaType)
	if media == nil {
		x.t.Errorf("%s: the type %q is not described", what, mediaType)
		return
	}
	if !strings.HasSuffix(mediaType, "json") {
		return
	}
	schema, values := media.Schema, []string{body}
	if mediaType == "application/x-ndjson" {
		schema = schema.Value.Items
		values = strings.Split(strings.TrimSpace(body), "\n")
	}
	for _, text := range values {
		var value any
		x.Check(json.Unmarshal([]byte(text), &value))
		if err := schema.Value.VisitJSON(value); err != nil {
			x.t.Errorf("%s: %.600v", what, err)
		}
	}
}

// field returns the first string or number with that key in a JSON text.
func (x *examiner) field(key, text string) string {
	x.t.Helper()
	found := regexp.MustCompile(`"` + key + `": ?"?([^",}\s]+)`).FindStringSubmatch(text)
	if found == nil {
		x.t.Fatalf("no %s in %s", key, text)
	}
	return found[1]
}

func (x *examiner) readEverything() {
	for _, bodies := range []string{"true", "false"} {
		answer := x.call("GET queues/q/messages?bodies=" + bodies)
		for _, key := range []string{`"held"`, `"delayed"`, `"overlay"`} {
			wantText(x.t, answer, key)
		}
	}
	position := x.field("position", x.call("GET queues/q/previews"))
	x.call("GET queues/q/previews/"+position, "GET trace?message-id=m", "GET trace/chain?message-id=m")
	wantText(x.t, x.call("GET queues/full/problems"), `"cures"`)
	wantText(x.t, x.call("GET queues/failing/retries"), `"last_error"`)
	x.call("POST queues/failing/retries {}")
	x.try("GET queues/missing")
	names := strings.NewReplacer("{name}", "q", "{route}", "q", "{schedule}", "q")
	for path, item := range x.spec.Paths.Map() {
		if item.Get == nil || x.called[item.Get] || slices.Contains(needMoreNodes, item.Get.OperationID) {
			continue
		}
		var list struct{ Total *int }
		answer := x.call("GET " + names.Replace(path))
		if json.Unmarshal([]byte(answer), &list) == nil && list.Total != nil && *list.Total == 0 {
			x.t.Errorf("%s is empty, so its items were not checked", path)
		}
	}
}

func (x *examiner) changeMessages() {
	x.call(
		`POST queues/q/replays {"new_work":true,"dry_run":true}`, `POST queues/q/replays {"same_work":true}`,
		"POST transactions/commit?user=q&xid=x", "POST transactions/forget?user=q&xid=x",
		"PUT queues/a", "PUT queues/DLQ.a", `POST queues/a/messages {"text":{"body":"pears"}}`,
	)
	page := x.call("GET queues/a/previews")
	x.call(
		fmt.Sprintf(`POST queues/a/move {"incarnation":%s,"positions":[%s],"to":"DLQ.a"}`,
			x.field("incarnation", page), x.field("position", page)),
		"GET queues/DLQ.a/dead-letters", `POST queues/DLQ.a/retry {"limit":1}`,
		"PUT queues/a/pause", "DELETE queues/a/pause", "DELETE queues/a/duplicates", "POST queues/a/purge",
		"DELETE queues/a",
	)
	x.call(`POST queues/t/subscriptions {"name":"s","user":"q","shared":true}`)
	sub := " queues/t/subscriptions/" + x.field("id", x.call("GET subscriptions?where=name=s"))
	x.call("PUT" + sub + `/owner {"user":"q"}`)
	x.call("GET users/q/removal", "PUT"+sub+"/pause", "DELETE"+sub+"/pause", "POST"+sub+"/purge", "DELETE"+sub)
}

func (x *examiner) changeDefinitions() {
	secret := fmt.Sprintf(`{"password":%q}`, password)
	end := x.field("name", x.call("GET bridge-ends"))
	x.call(
		`POST policies/p/preview {"assignments":["max-messages=1"]}`, `PUT policies/p {"max-messages":1}`,
		"DELETE policies/p",
		`PUT roles/r {"grants":{"q":["send"]}}`, "DELETE roles/r",
		`PUT users/u {"password":null}`, "PUT users/u/password "+secret, "DELETE users/u/old-password",
		`PUT users/u/access {"roles":["monitor"]}`,
		"POST users/u/login-test "+secret, `POST users/u/tokens/t {"lifetime":"1h"}`, "DELETE users/u/tokens/t",
		fmt.Sprintf(`POST session {"user":"u","password":%q}`, password), "DELETE session", "DELETE users/u",
		`POST session/sign-on {"redirect":"http://`+x.node+`/console/"}`,
		`POST definitions/diff {"text":"queues: [d]","prune":true}`, `POST definitions/apply {"text":"queues: [d]"}`,
		`PUT routes/r {"from":"d","to":"in"}`, "DELETE routes/r",
		`PUT schedules/s {"to":"d","cron":"@yearly"}`, "POST schedules/s/run", "PUT schedules/s/pause",
		"DELETE schedules/s/pause", "POST schedules/s/rewind", "DELETE schedules/s",
		`PUT bridges/b {"from":"d","to":"in"}`, "PUT bridges/b/pause", "DELETE bridges/b/pause",
		"DELETE bridges/q?force=true", "DELETE bridge-ends/"+url.PathEscape(end),
	)
}

func (x *examiner) changeTheNode() {
	file := filepath.Join(x.t.TempDir(), "backup")
	x.Check(os.WriteFile(file, []byte(x.call("GET backup")), 0o600))
	backup := run(x.t, x.Cluster, "backup verify -o json "+file)
	x.call(
		fmt.Sprintf(`PUT backup/last {"cluster":%q,"timeline":%s,"created":%q}`,
			x.field("cluster", backup), x.field("timeline", backup), x.field("created", backup)),
		"DELETE connections/"+x.field("id", x.call("GET connections?where=user=q")), "DELETE leftovers/q",
		"POST reload", "POST cluster/finalize", "POST cluster/set-time {}", `POST cluster/transfer {"to":1}`,
		`POST node/rebalance {"over":"0s"}`, "POST node/undrain",
	)
}

func (x *examiner) changeMembers() {
	c := cluster.Start(x.t, 3)
	run(x.t, c, "check cluster --wait 2m")
	x.node = c.Leader().Admin
	x.call("POST cluster/step-down", `POST node/drain {"over":"0s"}`, "GET cluster", "POST node/undrain")
	stays := c.Leader()
	x.node = stays.Admin
	gone := c.Others(stays)
	gone[0].Kill()
	gone[1].ExpectEnd()
	x.call("GET cluster/sessions", "GET overview") // these now name an unreachable node
	x.call(fmt.Sprintf(`POST cluster/remove {"nodes":[%d,%d]}`, gone[0].ID, gone[1].ID))
}

// changeSites moves the vote to a standby, ends that, and promotes the first node again. That halts its bridge.
func (x *examiner) changeSites() {
	first := x.startMember("", func(*localcluster.Node) []string { return []string{"init"} }).Nodes()[0]
	x.node = first.Admin
	cluster.CLI(x.t, x.node, "", "check", "cluster", "--wait", "2m")
	x.call("PUT queues/far", `POST queues/far/messages {"text":{"body":"pears"}}`,
		fmt.Sprintf(`PUT bridges/far {"from":"far","to":"%s/far"}`, x.URLs()))
	cluster.CLI(x.t, x.node, "", "check", "queue", "far", "--max-depth", "0", "--wait", "2m")
	token := x.field("token", x.call(`POST cluster/tokens {"site":"dr"}`))
	second := x.startMember(token, func(n *localcluster.Node) []string {
		return []string{"join", "--token-file", "-", "--peer-listen", n.Peer}
	})
	cluster.CLI(x.t, x.node, "", "check", "standby", "--wait", "2m")
	x.call("GET cluster", `POST cluster/switchover {"site":"dr"}`)
	cluster.CLI(x.t, second.Nodes()[0].Admin, "", "cluster", "switchover", "dr")
	cluster.CLI(x.t, x.node, "", "check", "standby", "--wait", "2m")
	x.Check(second.Close())
	x.Await("the standby to miss its leader", func() bool {
		_, succeeded := x.try("GET node/promotion")
		return succeeded
	})
	x.call("POST node/promotion")
	x.Await("the bridge to halt", func() bool { // the node restarts meanwhile
		stdout, _, _ := cluster.Run(x.t, "", "bridge", "ls", "--admin", x.node)
		return strings.Contains(stdout, "halted")
	})
	x.call("POST bridges/far/reset")
}

// startMember starts one node, after "oncemq cluster" with those arguments has prepared its data directory.
func (x *examiner) startMember(stdin string, args func(*localcluster.Node) []string) *localcluster.Cluster {
	c, err := localcluster.Start(localcluster.Config{
		Binary: cluster.Binary(x.t), Dir: x.t.TempDir(), Nodes: 1,
		Network: func(n *localcluster.Node, _ []*localcluster.Node) []string {
			line := slices.Concat([]string{"cluster"}, args(n), []string{"--data", n.Dir})
			if _, stderr, err := cluster.Run(x.t, stdin, line...); err != nil {
				x.t.Fatal(err, stderr)
			}
			return []string{"--listen", n.AMQP, "--peer-listen", n.Peer}
		},
	})
	x.Check(err)
	x.t.Cleanup(func() { x.Check(c.Close()) })
	return c
}
