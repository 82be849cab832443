package monitoring

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/internal/testing/certstest"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

const (
	unknown  = "unknown" // what a panel shows for a query without a result
	anyValue = "any"
)

// picture is what an operator sees.
type picture struct {
	// panels has the values of panels by title. All other panels show rest.
	panels map[string]string
	rest   string
	alerts string // pending or firing
}

func TestOutageShowsInDashboardAndAlerts(t *testing.T) {
	testkit.LongOnly(t)
	t.Run("as in the manual", func(t *testing.T) { watchOutage(t, labels{"job": "oncemq"}, nil) })
	t.Run("from the chart, beside a healthy release", func(t *testing.T) {
		other := cluster.StartWith(t, localcluster.Config{Dir: t.TempDir(), Nodes: 1})
		backUp(t, other)
		watchOutage(t, chartLabels(t, "mq"), targetsOf(other, chartLabels(t, "other")))
	})
}

func backUp(t *testing.T, c *cluster.Cluster) {
	cluster.CLI(t, c.Leader().Admin, "", "backup", "create", filepath.Join(t.TempDir(), "backup"))
}

// target is an item of Prometheus's static_configs.
type target struct {
	Targets []string `json:"targets"`
	Labels  labels   `json:"labels"`
}

func targetsOf(c *cluster.Cluster, shared labels) (all []target) {
	for i, n := range c.Nodes {
		own := maps.Clone(shared)
		if service := shared["service"]; service != "" {
			own["pod"] = fmt.Sprint(service, "-", i)
		}
		all = append(all, target{[]string{n.Admin}, own})
	}
	return all
}

// watchOutage kills the nodes of a cluster with these labels one by one. Prometheus also scrapes the bystanders.
func watchOutage(t *testing.T, chosen labels, bystanders []target) {
	cert, key := certstest.New(t).Issue("server", "127.0.0.1")
	c := cluster.StartWith(t, localcluster.Config{Dir: t.TempDir(), Nodes: 3, Flags: []string{
		"--admin-tls", "127.0.0.1:0", "--tls-cert", cert, "--tls-key", key,
	}})
	// The ring drops a message, and is then enlarged, because a full one reports no stall.
	for _, line := range []string{
		"queue create orders max-messages=1 when-full=ring", "msg send orders figs", "msg send orders pears",
		"queue update orders max-messages=10",
	} {
		cluster.CLI(t, c.Nodes[0].Admin, "", strings.Fields(line)...)
	}
	for _, n := range c.Nodes { // a node counts logins from its first one on
		client, err := oncemq.Dial(t.Context(), "amqp://"+n.AMQP, nil)
		if err != nil {
			t.Fatal(err)
		}
		if err := client.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	backUp(t, c) // every later leader must know of it, or an alert appears
	p := startPrometheus(t, rulesFile, chosen, append(targetsOf(c, chosen), bystanders...))
	p.await("all nodes up", picture{rest: anyValue, panels: map[string]string{
		"Nodes with a leader": "3", "Nodes down": "0", "Messages": "1",
	}})
	leader := c.Leader()
	leader.Kill()
	p.await("the leader down", picture{rest: anyValue, alerts: "OncemqNodeDown OncemqPeerDown", panels: map[string]string{
		"Nodes with a leader": "2", "Nodes down": "1", "Messages": "1",
	}})
	others := c.Others(leader)
	others[0].Kill()
	p.await("no majority", picture{
		alerts: "OncemqClusterDown OncemqNoLeader OncemqNodeDown OncemqPeerDown",
		panels: map[string]string{"Nodes with a leader": "0", "Nodes down": "2", "Messages": unknown},
	})
	others[1].Kill()
	p.await("all nodes down", picture{
		rest: unknown, alerts: "OncemqClusterDown OncemqNodeDown",
		panels: map[string]string{"Nodes with a leader": "0", "Nodes down": "3"},
	})
}

// Grafana shows the last value of a range, however old, unless a panel asks for the present one.
func TestSingleValuesAreOfThePresentMoment(t *testing.T) {
	for _, p := range readDashboard(t).Panels {
		if p.Type == "stat" && (!p.Targets[0].Instant || p.FieldConfig.Defaults.NoValue != unknown) {
			t.Errorf("%q needs an instant query, and %q as its text for no value", p.Title, unknown)
		}
	}
}

type dashboard struct {
	Templating struct {
		List []struct{ Name, Query, AllValue string }
	}
	Panels []struct {
		Title, Type string
		FieldConfig struct{ Defaults struct{ NoValue string } }
		Targets     []struct {
			Expr    string
			Instant bool
		}
	}
}

func readDashboard(t *testing.T) (d dashboard) {
	text, err := os.ReadFile("../../../packaging/watch/dashboard.json")
	if err = errors.Join(err, json.Unmarshal(text, &d)); err != nil {
		t.Fatal(err)
	}
	return d
}

type prometheus struct {
	t         *testing.T
	address   string
	dashboard dashboard
	chosen    labels // the values of the dashboard's variables; a missing one is "All"
}

func startPrometheus(t *testing.T, rules string, chosen labels, targets []target) *prometheus {
	rules, err := filepath.Abs(rules)
	free, err2 := localcluster.FreeAddrs(1)
	static, err3 := json.Marshal(targets)
	dir := t.TempDir()
	config := fmt.Sprintf("global: {scrape_interval: 1s, evaluation_interval: 1s}\nrule_files: [%q]\n"+
		"scrape_configs: [{job_name: test, static_configs: %s}]\n", rules, static)
	err = errors.Join(err, err2, err3, os.WriteFile(filepath.Join(dir, "prometheus.yml"), []byte(config), 0o600))
	if err != nil {
		t.Fatal(err)
	}
	server := exec.CommandContext(t.Context(), "prometheus", "--web.listen-address", free[0], "--log.level", "error",
		"--config.file", "prometheus.yml", "--storage.tsdb.path", "data")
	server.Dir, server.Stderr = dir, os.Stderr
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = server.Wait() }) // it is killed when the test's context ends
	return &prometheus{t, free[0], readDashboard(t), chosen}
}

type sample struct {
	Metric map[string]string
	Value  [2]any
}

// query evaluates one of the dashboard's expressions now.
func (p *prometheus) query(expr string) ([]sample, error) {
	expr = strings.ReplaceAll(expr, "$__rate_interval", "8s")
	for _, v := range p.dashboard.Templating.List {
		expr = strings.ReplaceAll(expr, "$"+v.Name, cmp.Or(p.chosen[v.Name], v.AllValue))
	}
	resp, err := http.PostForm("http://"+p.address+"/api/v1/query", url.Values{"query": {expr}})
	if err != nil {
		return nil, err
	}
	var answer struct {
		Error string
		Data  struct{ Result []sample }
	}
	err = errors.Join(json.NewDecoder(resp.Body).Decode(&answer), resp.Body.Close())
	if answer.Error != "" {
		err = errors.New(answer.Error)
	}
	return answer.Data.Result, err
}

// await waits until Prometheus has scraped the state that want describes.
func (p *prometheus) await(state string, want picture) {
	deadline, tick := time.After(testkit.Patience), time.Tick(time.Second)
	for {
		err := errors.Join(p.comparePanels(want), p.compareAlerts(want.alerts), p.offersChoices())
		if err == nil {
			p.t.Logf("%s: %v, other panels %q, alerts %q", state, want.panels, want.rest, want.alerts)
			return
		}
		select {
		case <-tick:
		case <-deadline:
			p.t.Fatalf("%s:\n%v", state, err)
		}
	}
}

func (p *prometheus) comparePanels(want picture) (err error) {
	found := 0
	for _, panel := range p.dashboard.Panels {
		expected, named := want.panels[panel.Title]
		found++
		if !named {
			expected, found = want.rest, found-1
		}
		if panel.FieldConfig.Defaults.NoValue == "no standby" {
			expected = unknown
		}
		for _, target := range panel.Targets {
			samples, failed := p.query(target.Expr)
			got := unknown
			if len(samples) > 0 {
				got = fmt.Sprint(samples[0].Value[1])
			}
			if failed == nil && expected != "" && got != expected && (expected != anyValue || got == unknown) {
				failed = fmt.Errorf("panel %q shows %s, want %s: %s", panel.Title, got, expected, target.Expr)
			}
			err = errors.Join(err, failed)
		}
	}
	if found != len(want.panels) {
		return fmt.Errorf("the dashboard lacks one of the panels %v", want.panels)
	}
	return err
}

func (p *prometheus) compareAlerts(want string) error {
	// These four depend on the machine, and on the test's short-lived certificate.
	samples, err := p.query(`count by (alertname) (ALERTS{alertname!~"Oncemq(DiskLow|DiskSlow|Alarm|CertificateEnds)"})`)
	var names []string
	for _, s := range samples {
		names = append(names, s.Metric["alertname"])
	}
	slices.Sort(names)
	if err == nil && strings.Join(names, " ") != want {
		return fmt.Errorf("alerts %v, want %s", names, want)
	}
	return err
}

// offersChoices checks that the dashboard's variables offer the chosen values, also while all nodes are down.
func (p *prometheus) offersChoices() error {
	for _, v := range p.dashboard.Templating.List[1:] { // the first is the data source
		samples, err := p.query(strings.TrimPrefix(v.Query, "query_result"))
		if err != nil {
			return err
		}
		if !slices.ContainsFunc(samples, func(s sample) bool { return s.Metric[v.Name] == p.chosen[v.Name] }) {
			return fmt.Errorf("the variable %s does not offer %q", v.Name, p.chosen[v.Name])
		}
	}
	return nil
}
