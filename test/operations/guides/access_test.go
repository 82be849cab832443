//go:build linux

package guides

import (
	"archive/zip"
	"bytes"
	"cmp"
	"crypto/tls"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/Azure/go-amqp"
	"github.com/getkin/kin-openapi/openapi3"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/message/forward"
	"github.com/oncemq/oncemq/internal/security/auth"
	"github.com/oncemq/oncemq/internal/security/certs"
	"github.com/oncemq/oncemq/internal/testing/certstest"
)

type grants = map[string][]string

// allBut grants every permission except one, on all addresses.
func allBut(permission string) grants {
	others := slices.DeleteFunc(command.AllPerms.Names(), func(r string) bool { return r == permission })
	return grants{"#": others, "$cluster": others, "$events.#": others}
}

// Each operation in the OpenAPI document is called without a token, with a wrong one, with every permission but
// its own, and with only that. Each answer must match the document.
func TestAccessTableOfTheAPI(t *testing.T) {
	spec := must(openapi3.NewLoader().LoadFromFile(root + "/docs/openapi.json"))
	for _, schema := range spec.Components.Schemas { // a client must allow further keys, but this node has none
		schema.Value.AdditionalProperties.Has = new(false)
	}
	check(spec.Validate(ctx))
	n := start(t)
	without, with := n.user("without"), n.user("with")
	bodies := map[string]string{
		"password": `{"password":null}`, "users": `{"password":null}`, "messages": `{"encoded":"AFN3QA=="}`,
		"transfer": `{"to":1}`, "remove": `{"nodes":[9]}`, "drain": `{"over":"0s"}`,
	}
	count, done := 0, 0
	for _, path := range slices.Sorted(maps.Keys(spec.Paths.Map())) {
		for method, op := range spec.Paths.Value(path).Operations() {
			n.put(nil, "queues", "x")
			n.put(grants{}, "policies", "x")
			n.put(adminapi.Access{}, "roles", "x")
			n.put(map[string]any{"password": nil}, "users", "x")
			permission, to := op.Extensions["x-permission"].(string), op.Extensions["x-permission-on"].(string)
			if strings.Contains(path, "/bridge") && method != "GET" && (permission != "manage" || to != "$cluster") {
				t.Errorf("%s %s needs only %s on %s", method, path, permission, to)
			}
			if lacks := allBut(permission); permission != "" {
				if to != "each" { // the user has the permission, but on another address
					lacks[map[bool]string{true: "#", false: "y"}[to == "$cluster"]] = command.AllPerms.Names()
				}
				n.put(adminapi.Access{Grants: lacks}, "users", "without", "access")
				needed := []string{permission}
				if strings.HasSuffix(path, "/replays") { // they also read the history, and send
					needed = append(needed, "browse", "send")
				}
				n.put(adminapi.Access{Grants: grants{map[bool]string{true: to, false: "x"}[to == "$cluster"]: needed}},
					"users", "with", "access")
			}
			url := strings.NewReplacer("{name}", "x", "{id}", "1", "{action}", "commit").Replace(path)
			if strings.HasPrefix(path, "/api/v1/trace") {
				url += "?message-id=1"
			}
			var got []int
			for _, token := range []auth.Password{"", with.Token + "x", without.Token, with.Token} {
				r := must(http.NewRequest(method, "http://127.0.0.1:8161"+url,
					strings.NewReader(cmp.Or(bodies[filepath.Base(strings.TrimSuffix(url, "/x"))], "{}"))))
				r.Header = http.Header{"Content-Type": {"application/json"}, "Authorization": {"Bearer " + string(token)}}
				got = append(got, checkAnswer(t, op, must(http.DefaultClient.Do(r))))
			}
			t.Logf("%-6s %-42s %-8s %-9s %v", method, path, permission, to, got)
			open := path == "/livez" || path == "/startupz" || path == "/api/v1/session" ||
				path == "/api/v1/session/sign-on" || strings.HasPrefix(path, "/readyz")
			if open != (permission == "") || !open && !slices.Equal(got[:3], []int{401, 401, 403}) || got[3] == 401 ||
				got[3] == 403 || got[3] >= 500 || method != "GET" && permission == "view" {
				t.Errorf("%s %s: no token, a wrong token, without the permission, with it: %v", method, path, got)
			}
			count++
			if got[3] < 300 {
				done++
			}
		}
	}
	t.Logf("%d operations; %d were done, the others lack their object here", count, done)
	if done < 50 {
		t.Error("too few")
	}
}

// checkAnswer checks an answer against the OpenAPI document, and returns its status.
func checkAnswer(t *testing.T, op *openapi3.Operation, resp *http.Response) int {
	defer func() { _ = resp.Body.Close() }()
	media := cmp.Or(op.Responses.Status(resp.StatusCode),
		op.Responses.Default()).Value.Content.Get(resp.Header.Get("Content-Type"))
	var v any
	if body := must(io.ReadAll(resp.Body)); media == nil {
		t.Errorf("%s: %s isn't described", resp.Request.URL, resp.Header.Get("Content-Type"))
	} else if media.Schema.Value.Format != "binary" {
		if err := cmp.Or(json.Unmarshal(body, &v), media.Schema.Value.VisitJSON(v)); err != nil {
			t.Errorf("%s: %v", resp.Request.URL, err)
		}
	}
	return resp.StatusCode
}

func TestAccessTableOfAMQP(t *testing.T) {
	n, ctx := start(t), soon(t)
	n.user("u")
	n.user("other", "client")
	sh(t, "oncemq queue create q; oncemq topic create t.a")
	_, theirs := n.session(t, "other")
	temporary, foreign := must(theirs.NewReceiver(ctx, "", &oncemq.ReceiverOptions{Temporary: true})).Address(),
		must(theirs.Begin(ctx)).ID()
	type do = func(*oncemq.Client, *oncemq.Session) error
	send := func(link, to string, inTx bool) do {
		return func(_ *oncemq.Client, s *oncemq.Session) error {
			out, err := s.Sender(ctx, link)
			if m := (&oncemq.Message{To: to, Value: "m"}); err == nil && inTx {
				err = s.InTx(ctx, func(tx *oncemq.Tx) error { return tx.Send(ctx, out, m) })
			} else if err == nil {
				err = out.Send(ctx, m)
			}
			return err
		}
	}
	receive := func(address string, o oncemq.ReceiverOptions) do {
		return func(_ *oncemq.Client, s *oncemq.Session) error { _, err := s.NewReceiver(ctx, address, &o); return err }
	}
	none := oncemq.ReceiverOptions{}
	if _, err := n.dialOnce(ctx, ""); !strings.Contains(fmt.Sprint(err), "no SASL mechanism") {
		t.Errorf("without credentials: %v", err)
	}
	for _, tc := range []struct {
		name          string
		do            do
		without, with grants
	}{
		{"send", send("q", "", false), allBut("send"), grants{"q": {"send"}}},
		{"publish", send("topic://t.a", "", true), allBut("send"), grants{"t.*": {"send"}}},
		{"relay", send("", "queue://q", false), grants{"p": {"send"}}, grants{"q": {"send"}}},
		{"relay in a transaction", send("", "q::q", true), grants{"p": {"send"}}, grants{"q": {"send"}}},
		{"reply", send("", temporary, false), grants{"q": {"send"}}, grants{"temp-queue": {"send"}}},
		{"create by sending", send("a", "", false), allBut("create"), grants{"a": {"send", "create"}}},
		{"create by relay", send("", "b", false), allBut("create"), grants{"b": {"send", "create"}}},
		{"create by receiving", receive("c", none), allBut("create"), grants{"c": {"consume", "create"}}},
		{
			"create by browsing", receive("d", oncemq.ReceiverOptions{Browse: true}), allBut("create"),
			grants{"d": {"browse", "create"}},
		},
		{"consume", receive("q", none), allBut("consume"), grants{"q": {"consume"}}},
		{"consume by full name", receive("q::q", none), allBut("consume"), grants{"q": {"consume"}}},
		{"browse", receive("q", oncemq.ReceiverOptions{Browse: true}), allBut("browse"), grants{"q": {"browse"}}},
		{"subscribe", receive("topic://t.a", none), allBut("consume"), grants{"t.a": {"consume"}}},
		{"subscribe by wildcard", receive("t.#", none), grants{"t.*": {"consume"}}, grants{"t.#": {"consume"}}},
		{"events", receive("$events.#", none), grants{"#": command.AllPerms.Names()}, grants{"$events.#": {"consume"}}},
		{
			"temporary queue", receive("", oncemq.ReceiverOptions{Temporary: true}),
			grants{"#": {"view", "browse"}},
			grants{"q": {"send"}},
		},
		{"own outcome", func(c *oncemq.Client, s *oncemq.Session) error {
			_, err := c.Peek(ctx, must(s.Begin(ctx)).ID())
			return err
		}, nil, grants{"q": {"consume"}}},
		{"another's outcome", func(c *oncemq.Client, _ *oncemq.Session) error {
			_,
				err := c.Outcome(ctx, foreign)
			return err
		}, allBut("manage"), grants{"$cluster": {"manage"}}},
	} {
		var errs [2]error
		for i, g := range []grants{tc.without, tc.with} {
			n.put(adminapi.Access{Grants: g}, "users", "u", "access")
			c, s := n.session(t, "u")
			errs[i] = tc.do(c, s)
			_ = c.Close(ctx)
		}
		t.Logf("%-22s with: %v; without: %v", tc.name, errs[1], errs[0])
		if errs[0] == nil || errs[1] != nil ||
			ctx.Err() != nil {
			t.Errorf("%s is wrong", tc.name)
		}
	}
}

func TestIndirectAccessNeedsPermissions(t *testing.T) {
	n := start(t)
	check(os.WriteFile("u.token", []byte(n.user("u").Token), 0o600))
	n.user("other", "client")
	_, s := n.session(t, "other")
	check(must(s.Sender(ctx, "DLQ.theirs")).Send(ctx, oncemq.NewText("m")))
	forged := map[string]any{forward.DeathAnnotation: []any{map[any]any{oncemq.Symbol("queue"): "kept"}}}
	check(must(must(s.NewReceiver(ctx, "DLQ.theirs", &oncemq.ReceiverOptions{Prefetch: 1})).Receive(ctx)).Modify(ctx,
		oncemq.Modification{Annotations: forged}))
	t.Setenv("TEMP", must(s.NewReceiver(ctx, "", &oncemq.ReceiverOptions{Temporary: true})).Address())
	sh(t, `oncemq grant set u 'own.*=view,browse,consume,manage,send' kept=manage temp-queue=browse
		for q in own.a kept; do oncemq queue create $q; oncemq msg send $q m; done
		says "reserved for the broker" oncemq msg send '$events.audit.login' forged
		says '^0 messages' oncemq dlq retry DLQ.theirs
		export ONCEMQ_ADMIN_TOKEN_FILE=u.token
		says '^own.a.exit 0' oncemq queue ls -o name
		says 'lacks the send permission' oncemq msg move own.a kept
		says 'lacks the send permission' oncemq policy set own.a dead-letter-address=kept
		says 'lacks the consume permission' oncemq policy set kept expiry-address=own.a
		says 'lacks the manage permission' oncemq policy set 'own.#' max-ttl=1 --yes
		says 'lacks the manage permission' oncemq msg browse $TEMP`)
}

func TestPermissionsAndLimitsApplyToConnectedClients(t *testing.T) {
	n, ctx := start(t), soon(t)
	n.user("u")
	sh(t, "oncemq grant set u q=send,create")
	_, s := n.session(t, "u")
	q := must(s.Sender(ctx, "q"))
	before := sh(t, "oncemq conn ls -o name")
	if sh(t, "(oncemq grant set u 'r.#=send,create'; "+
		"oncemq limit set u connections=1 links=2 message-bytes=100) > /dev/null; "+
		"oncemq conn ls -o name") != before {
		t.Error("a further permission has ended the connection")
	}
	r := must(s.Sender(ctx, "r"))
	check(r.Send(ctx, oncemq.NewText("small")))
	_, links := s.Sender(ctx, "r.2")
	_, connections := n.dialOnce(ctx, "u")
	size := q.Send(ctx, oncemq.NewMessage(make([]byte, 100)))
	sh(t, "oncemq grant rm u q")
	for want, err := range map[string]error{
		"2 links": links, "1 connections": connections, "limit is 100": size,
		"lacks the send permission": q.Send(ctx, oncemq.NewText("late")),
	} {
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%v; want %s", err, want)
		}
	}
	check(r.Send(ctx, oncemq.NewText("it has come back by itself")))
	sh(t, "says 'q +0 .*r +2 ' oncemq queue ls")
}

func TestAPIAcceptsOnlyValidTokensAndCertificates(t *testing.T) {
	n := start(t)
	token := n.user("ops.example.org", "monitor").Token
	as := func(ca *certstest.CA, name string) *tls.Config {
		cert, key := ca.Issue("client", name)
		return must(certs.Client(n.ca.File, cert, key))
	}
	noCertificate := must(certs.Client(n.ca.File, "", ""))
	over := auth.Password(strings.TrimSpace(sh(t, "oncemq token add ops.example.org over --expires 1ns")))
	for name, c := range map[string]adminapi.Client{
		"in: a token": {TLS: noCertificate, Token: token}, "in: a certificate": {TLS: as(n.ca, "ops.example.org")},
		"no token": {TLS: noCertificate}, "the node's own token": {TLS: noCertificate, Token: n.api.Token},
		"an expired token":         {TLS: noCertificate, Token: over},
		"no user's certificate":    {TLS: as(n.ca, "eve.example.org")},
		"another CA's certificate": {TLS: as(certstest.New(t), "ops.example.org")}, "plaintext": {Token: token},
		"a wrong token":        {TLS: noCertificate, Token: token + "x"},
		"no token on loopback": {Addr: "127.0.0.1:8161"}, "in: on loopback": {Addr: "127.0.0.1:8161", Token: token},
	} {
		c.Addr = cmp.Or(c.Addr, "127.0.0.1:8162")
		if err := c.Call(ctx, "GET", "/api/v1/status", nil, nil); (err == nil) != strings.HasPrefix(name, "in:") {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// The test passes right and wrong secrets through every interface. They must appear in no output, log or
// report.
func TestSecretsAppearInNoOutput(t *testing.T) {
	const body = "canary-body-51d0"
	n, ctx := start(t, "log-level: debug", "sasl-plain: true"), soon(t)
	token := string(n.user("u", "admin").Token)
	_, s := n.session(t, "u")
	must(s.NewReceiver(ctx, "$events.#", nil))
	check(must(s.Sender(ctx, "q")).Send(ctx, oncemq.NewText(body)))
	for _, who := range []oncemq.Credentials{
		{User: "u", Password: password},
		{User: "u", Password: password + "x"},
		{User: "eve", Password: password},
	} {
		if c, err := oncemq.Dial(ctx, "amqp://127.0.0.1", &oncemq.Config{Credentials: who}); err == nil {
			_ = c.Close(ctx)
		}
		if c, err := amqp.Dial(ctx, "amqp://127.0.0.1",
			&amqp.ConnOptions{SASLType: amqp.SASLTypePlain(who.User, who.Password)}); err == nil {
			// go-amqp uses PLAIN, while OncemQ's client prefers SCRAM
			_ = c.Close()
		}
	}
	t.Setenv("P", password)
	t.Setenv("T", token)
	t.Setenv("B", body)
	places := map[string][]byte{"output": []byte(sh(t,
		`echo $P | oncemq user add v --password-file -; echo $P | oncemq user passwd v --password-file -
		echo $B | oncemq msg send q; oncemq msg count q -s "card = '$B'"
		set +e
		oncemq user add w $P; oncemq user add w --password=$P; printf "$P\x01" | oncemq user add w --password-file -
		oncemq msg import q /dev/null --url amqp://u:$P@127.0.0.1:1x
		oncemq queue ls --admin-token-file <(echo ${T}x)
		curl -s -X PUT -H "Authorization: Bearer $T" -H 'Content-Type: application/json' \
			-d "{\"pasword\": \"$P\"}" 127.0.0.1:8161/api/v1/users/w
		curl -s -u u:$P 127.0.0.1:8161/metrics
		set -e
		oncemq def export; oncemq user ls -o json; oncemq config show -c oncemq.yaml --effective
		oncemq msg export '$events.#'
		oncemq report report.zip; oncemq backup create backup`))}
	for _, name := range []string{"oncemq.log", "audit.log", "backup", fmt.Sprintf("/proc/%d/cmdline", n.Process.Pid)} {
		places[name] = must(os.ReadFile(name))
	}
	for _, f := range must(zip.OpenReader("report.zip")).File {
		places[f.Name] = must(io.ReadAll(must(f.Open())))
	}
	for name, text := range places {
		for _, secret := range []string{
			password, base64.StdEncoding.EncodeToString([]byte(password)),
			token[len(token)-20:], string(n.api.Token), "PRIVATE KEY", body,
		} {
			if bytes.Contains(text, []byte(secret)) && (name != "backup" || secret != body) || len(text) == 0 ||
				strings.HasSuffix(name, ".error") {
				t.Errorf("%s has %s, or nothing", name, secret)
			}
		}
	}
	sh(t, `grep -rqa $B oncemq-data; says '^exit 1' grep -rla -e $P -e $T oncemq-data
		for event in login refused request granted user; do grep -q "audit.$event" audit.log; done`)
	t.Logf("no secret in the data directory, nor in %v", slices.Sorted(maps.Keys(places)))
}

// 5,000 connections stay silent. The node keeps few of them, and a client gets in at its first attempt.
func TestClientGetsInPastSilentConnections(t *testing.T) {
	n := start(t)
	n.user("u", "client")
	before := n.openSockets()
	if before == 0 {
		t.Fatal("the node's listeners are not among its sockets")
	}
	for i := range 5000 {
		c := must(net.Dial("tcp", []string{"127.0.0.1:5671", "127.0.0.1:5672"}[min((4999-i)/1000, 1)]))
		defer func() { _ = c.Close() }()
	}
	check(must(n.dialOnce(soon(t), "u")).Close(ctx))
	if held := n.openSockets() - before; held > 1010 {
		t.Errorf("the node holds %d sockets", held)
	}
}

// openSockets asks the kernel. The node's own count includes a closed socket until its goroutine has ended.
func (n *node) openSockets() (count int) {
	for _, descriptor := range must(filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", n.Process.Pid))) {
		target, err := os.Readlink(descriptor)
		if err == nil && strings.HasPrefix(target, "socket:") { // it may have been closed since the listing
			count++
		}
	}
	return count
}
