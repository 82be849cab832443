//go:build linux

package guides

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

func (n *node) text(path string) string {
	resp := must(n.api.Open(ctx, "GET", path, nil))
	defer func() { _ = resp.Body.Close() }()
	return string(must(io.ReadAll(resp.Body)))
}

// The metrics pass promtool, reflect the test's traffic, and have a bounded number of queue labels. The alert
// rules and the dashboard use only metrics that exist.
func TestMetrics(t *testing.T) {
	if _, err := exec.LookPath("promtool"); err != nil && os.Getenv("ONCEMQ_SETUP") == "" {
		t.Skip("make setup installs promtool")
	}
	n := start(t, "metrics-queues: 1", "oidc-issuer: https://127.0.0.1:8162/no-provider", "oidc-audience: oncemq",
		"oidc-roles: workers=client")
	n.user("u", "client")
	_, s := n.session(t, "u")
	for _, q := range []string{"shallow", `de"e\p`, `de"e\p`} {
		check(s.InTx(ctx, func(tx *oncemq.Tx) error { return tx.Send(ctx, must(s.Sender(ctx, q)), oncemq.NewText("m")) }))
	}
	all := n.text("/metrics")
	for _, want := range []string{
		`queue_messages{queue="de\"e\\p",state="ready"} 2`, "messages 3", "messages_received_total 3",
		`tx_total{result="committed"} 3`, "tx_duration_seconds_count 3",
		`links{role="sender"} 2`, `auth_attempts_total{mechanism="SCRAM-SHA-256-PLUS",result="ok"} 1`,
		"raft_leader_changes_total 1", "senders_blocked 0",
	} {
		if !strings.Contains(all, "\noncemq_"+want+"\n") {
			t.Errorf("no %s", want)
		}
	}
	if more := n.text("/metrics/detailed?queue=^sh"); strings.Contains(all, "shallow") ||
		!strings.Contains(more, "shallow") || strings.Contains(more, `"de\"`) {
		t.Errorf("detailed: %s", more)
	}
	sh(t, "oncemq queue create from; oncemq queue create to; oncemq bridge add b --from from --to to")
	sh(t, "oncemq route add r --from from --to to --copy")
	sh(t, "oncemq queue create ring dead-letter-address=shallow stall-time=1h max-messages=3 when-full=ring")
	for range 4 {
		check(must(s.Sender(ctx, "ring")).Send(ctx, oncemq.NewText("m")))
	}
	sh(t, "oncemq queue update ring max-messages=30") // a full ring has no stall
	sh(t, "oncemq topic create paid; oncemq sub create paid mail --user u; oncemq policy set paid::mail stall-time=1h")
	sh(t, "oncemq schedule add s --to to --cron @daily --owner nobody")
	check(must(s.Sender(ctx, "$oncemq.outbox")).Send(ctx, oncemq.NewText("relay\toutbox\nto\t1\t1\t1000\tit is full")))
	all = n.text("/metrics")
	sh(t, "for i in 1 2 3 4 5; do oncemq msg send paid m; done") // the topic now takes the ring's place in metrics-queues
	ofTopic := n.text("/metrics")
	dashboard, rules := must(os.ReadFile(root+"/packaging/watch/dashboard.json")), "groups:\n- name: d\n  rules:\n"
	for i, m := range regexp.MustCompile(`"expr": (".*?[^\\]")`).FindAllSubmatch(dashboard, -1) {
		rules += fmt.Sprintf("  - {record: r%d, expr: %s}\n", i, strings.ReplaceAll(string(m[1]), "$__rate_interval", "1m"))
	}
	check(errors.Join(os.WriteFile("metrics", []byte(all), 0o600), os.WriteFile("dashboard.yaml", []byte(rules), 0o600),
		json.Unmarshal(dashboard, new(any))))
	for _, name := range regexp.MustCompile(`oncemq_\w+`).FindAllString(rules+
		string(must(os.ReadFile(root+"/packaging/watch/alerts.yaml"))), -1) {
		if ofPeers := name == "oncemq_raft_peer_up" || name == "oncemq_raft_follower_lag_entries" ||
			name == "oncemq_peer_name_info" || strings.HasPrefix(name, "oncemq_standby_lag_"); !ofPeers &&
			name != "oncemq_attention" && // a healthy node has none
			!regexp.MustCompile("\n"+name+"[ {]").MatchString(all+ofTopic) {
			t.Errorf("there is no %s", name)
		}
	}
	t.Log(sh(t, `set -v
promtool check metrics < metrics
oncemq check queue shallow --format prometheus | promtool check metrics
promtool check rules dashboard.yaml
cd `+root+`/packaging/watch; promtool check rules alerts.yaml; promtool test rules alerts_test.yaml`))
}

func TestOnlyTheLeaderReportsQueueMetrics(t *testing.T) {
	enter(t)
	sh(t, guide(threeNodes)+`scrape() {
		curl -fsS --cacert ca.pem -H "Authorization: Bearer $(cat admin.token)" https://127.0.0.$1:8162/metrics
	}
		one_leader() { # an election between two scrapes would show none or two
			for n in 1 2 3; do scrape $n; done > all
			says '^1.exit' grep -c '^oncemq_queues ' all &&
				says '^2.exit' grep -c '^oncemq_raft_follower_lag_entries' all
		}
		eventually one_leader; says '^6.exit' grep -c '^oncemq_raft_peer_up' all
		kill -9 ${pid[2]} ${pid[3]}
		says 'CRITICAL.*exit 2' oncemq check cluster
		eventually says 'oncemq_raft_has_leader 0' scrape 1
		says 'cannot verify your credentials now' oncemq events --admin-token-file shop.password`)
}

func TestPreparedTimeoutIsHeuristicAndRaisesAnEvent(t *testing.T) {
	n, ctx := start(t), soon(t)
	n.user("u", "admin")
	c, s := n.session(t, "u")
	events := must(s.NewReceiver(ctx, "$events.#", nil))
	await := func(code string) {
		for must(events.Receive(ctx)).Message.Subject != code {
		}
	}
	tx := must(s.Begin(ctx))
	check(tx.Send(ctx, must(s.Sender(ctx, "q")), oncemq.NewText("m")))
	check(tx.Prepare(ctx, "x"))
	sh(t, "says 'state: +prepared' oncemq tx show "+tx.ID().String()+"; echo 'prepared-timeout: 1s' >> oncemq.yaml")
	check(n.Process.Signal(syscall.SIGHUP))
	await("audit.heuristic")
	if err := c.CommitPrepared(ctx, "x"); !errors.Is(err, oncemq.ErrHeuristic) {
		t.Errorf("its owner is told %v", err)
	}
	sh(t, "oncemq msg send q m")
	check(must(must(s.NewReceiver(ctx, "q", nil)).Receive(ctx)).Reject(ctx, "no"))
	await("message.dead-lettered")
}

func TestReloadIsAllOrNothing(t *testing.T) {
	start(t)
	sh(t, `openssl req -x509 -newkey ed25519 -nodes -days 9 -subj /CN=new -addext subjectAltName=IP:127.0.0.1 \
			-keyout new.key -out new.pem
		echo 'log-level: error' >> oncemq.yaml; sed -i 's/^tls-cert.*/tls-cert: new.pem/' oncemq.yaml
		says 'nothing was reloaded.*new.pem.*exit 1' oncemq config reload
		says 'log-level +info' oncemq config running
		says 'exit 2' oncemq check ready --admin https://127.0.0.1:8162 --admin-ca new.pem
		sed -i 's/^tls-key.*/tls-key: new.key/' oncemq.yaml; mv audit.log audit.log.1
		says 'changed: tls-cert, tls-key, log-level' oncemq config reload
		oncemq check ready --admin https://127.0.0.1:8162 --admin-ca new.pem
		says 'CRITICAL' oncemq check cert --days 10; oncemq check cert --days 8
		oncemq queue create quiet; grep quiet audit.log; says 'exit 1' grep quiet oncemq.log`)
}

func TestSystemdGetsReadyAndWatchdogNotifications(t *testing.T) {
	socket := must(net.ListenPacket("unixgram", "@notify"))
	defer func() { _ = socket.Close() }()
	t.Setenv("NOTIFY_SOCKET", "@notify")
	t.Setenv("WATCHDOG_USEC", "400000")
	start(t)
	check(socket.SetDeadline(time.Now().Add(testkit.Patience)))
	for _, want := range []string{"READY=1", "WATCHDOG=1", "WATCHDOG=1"} {
		b := make([]byte, 99)
		if k, _, err := socket.ReadFrom(b); string(b[:k]) != want {
			t.Fatalf("%q, %v; want %s", b[:k], err, want)
		}
	}
}

func TestETags(t *testing.T) {
	n := start(t)
	for path, bodies := range map[string][2]string{
		adminapi.Path("roles", "r"):      {`{}`, `{"grants":{"q":["send"]}}`},
		adminapi.Path("policies", "a.#"): {`{}`, `{"max-ttl":5}`},
	} {
		first, second := json.RawMessage(bodies[0]), json.RawMessage(bodies[1])
		check(n.api.OnlyNew().Call(ctx, "PUT", path, first, nil))
		cached := n.api
		tag := must(n.api.Open(ctx, "HEAD", path, nil)).Header.Get("ETag")
		cached.Header = http.Header{"If-None-Match": {tag}}
		editor := n.api
		editor.Header = http.Header{"If-Match": {tag}}
		got := []int{
			adminapi.StatusOf(cached.Call(ctx, "GET", path, nil, nil)),
			adminapi.StatusOf(n.api.OnlyNew().Call(ctx, "PUT", path, first, nil)),
			adminapi.StatusOf(n.api.Call(ctx, "PUT", path, second, nil)),
			adminapi.StatusOf(editor.Call(ctx, "PUT", path, first, nil)),
			adminapi.StatusOf(cached.Call(ctx, "GET", path, nil, nil)),
		}
		if !slices.Equal(got, []int{304, 412, 0, 412, 0}) {
			t.Errorf("%s: %v", path, got)
		}
	}
}

// The test pages through 10,001 queues, and logs what listing and scraping them costs.
func TestManyQueues(t *testing.T) {
	testkit.LongOnly(t)
	n := start(t)
	var making sync.WaitGroup
	for worker := range 16 {
		making.Go(func() {
			for i := worker; i <= adminapi.MaxPage; i += 16 {
				n.put(nil, "queues", fmt.Sprintf("orders.%05d", i*7919%10001))
			}
		})
	}
	making.Wait()
	list, err := adminapi.ListQueues().With(adminapi.SortedBy("-name")).Do(ctx, n.api)
	all, total := list.Items, list.Total
	if err != nil || total != 10001 || len(all) != total || all[10000].Name != "orders.00000" {
		t.Fatal(len(all), total, err)
	}
	cpu := func() (sum time.Duration) {
		for _, file := range must(filepath.Glob(fmt.Sprintf("/proc/%d/task/*/schedstat", n.Process.Pid))) {
			sum += must(time.ParseDuration(strings.Fields(string(must(os.ReadFile(file))))[0] + "ns"))
		}
		return sum
	}
	ls := func(args string) func() {
		return func() { check(exec.Command("oncemq", strings.Fields("queue ls "+args)...).Run()) }
	}
	for name, do := range map[string]func(){
		"/metrics":                func() { n.text("/metrics") },
		"queue ls, the first 100": ls("orders --sort -depth --limit 100"),
		"queue ls, all printed":   ls("orders --sort -depth"),
	} {
		took, before := make([]time.Duration, 11), cpu()
		for i := range took {
			began := time.Now()
			do()
			took[i] = time.Since(began)
		}
		slices.Sort(took)
		t.Logf("%s: median %v; %v of the node's CPU each", name, took[5], (cpu()-before)/11)
	}
}

func TestOpenTransactionsAndLinksAreListed(t *testing.T) {
	n := start(t)
	n.user("u", "client")
	_, s := n.session(t, "u")
	check(must(s.Sender(ctx, "in")).Send(ctx, oncemq.NewText("x")))
	d := must(must(s.NewReceiver(ctx, "in", nil)).Receive(ctx))
	tx := must(s.Begin(ctx))
	check(tx.Accept(d))
	for range 2 {
		check(tx.Send(ctx, must(s.Sender(ctx, "out")), oncemq.NewText("y")))
	}
	must(s.NewReceiver(ctx, "out", &oncemq.ReceiverOptions{Browse: true}))
	sh(t, `says ' u .*in=1 +out=2 .*`+tx.ID().String()+`' oncemq tx open -o wide
		says 'in +sender.*in +receiver.*out +sender.*out +browser' oncemq link ls
		says ' u .* 4 +1 +yes' oncemq session ls -o wide`)
	check(tx.Commit(ctx))
	sh(t, `says 'transactions":..,"unreachable":..}' oncemq tx open -o json --where id=`+tx.ID().String())
}

func TestQueueListFoldsTemporaryQueues(t *testing.T) {
	n := start(t)
	n.user("u", "client")
	_, s := n.session(t, "u")
	check(must(s.Sender(ctx, "in")).Send(ctx, oncemq.NewText("x")))
	for range 2 {
		must(s.NewReceiver(ctx, "", &oncemq.ReceiverOptions{Temporary: true}))
	}
	sh(t, `says '^NAME[^:]*in +1 [^:]*temporary queues: 2, with a depth of 0[^:]*$' oncemq queue ls
		says 'temp-queue:.*temp-queue:' oncemq queue ls --where temporary=true
		says 'temp-queue:.*temp-queue:' oncemq queue ls -o json`)
}

func TestOneSubscriptionIsPausedAndPurged(t *testing.T) {
	n := start(t)
	n.user("u", "client")
	_, s := n.session(t, "u")
	subscribe := func(name string) *oncemq.Receiver {
		return must(s.NewReceiver(ctx, "topic://t",
			&oncemq.ReceiverOptions{Subscription: &oncemq.Subscription{Name: name, Shared: true}}))
	}
	a, b, out := subscribe("a"), subscribe("b"), must(s.Sender(ctx, "topic://t"))
	sh(t, `oncemq sub pause t a; says ' a [^b]*yes.* b .*no' oncemq sub ls --sort name`)
	check(out.Send(ctx, oncemq.NewText("1")))
	sh(t, `says '"removed":1' oncemq sub purge t a --yes -o json`)
	check(out.Send(ctx, oncemq.NewText("2")))
	if _, err := a.ReceiveNoWait(ctx); !errors.Is(err, oncemq.ErrNoMessage) {
		t.Errorf("paused: %v", err)
	}
	sh(t, `oncemq sub resume t a`)
	if x, y := must(a.Receive(soon(t))).Message.Value, must(b.Receive(soon(t))).Message.Value; x != "2" || y != "1" {
		t.Errorf("the purged one gets %v, the other %v", x, y)
	}
}

// The demo works on a machine whose environment configures another node.
func TestDemoIgnoresTheSettingsOfTheEnvironment(t *testing.T) {
	enter(t)
	sh(t, `ONCEMQ_LISTEN_TLS=127.0.0.1:5671 oncemq demo --duration 1s --rate 50 --no-kill`)
}
