package monitoring

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

const (
	// speedUp divides all times of the rules, and stall-time.
	speedUp = 30
	// minute is what the drill makes of one.
	minute = time.Minute / speedUp
	// ownMountsEnv is set in the process that has its own mount namespace.
	ownMountsEnv = "ONCEMQ_DRILL_MOUNTS"
)

// drill is a cluster under traffic, and a Prometheus with the shipped rules and shortened times.
type drill struct {
	*testing.T
	c       *cluster.Cluster
	p       *prometheus
	handled *atomic.Int64 // counts the messages of the steady traffic
}

// incident is one row of the drill.
type incident struct {
	name, alert string
	// plant causes the incident.
	plant func(drill) planted
	// cure is a command of the alert's section in the runbook, or else the start of a step by hand.
	cure string
}

// planted describes an incident in progress.
type planted struct {
	// object must be in the alert's text, and culprit in the output of the runbook's first command.
	object, culprit string
	// words alternates the placeholders of the runbook that the alert does not fill, and their values.
	words []string
	// byHand, if not nil, does the part of the cure that is no command.
	byHand func()
	// resumed, if not nil, returns once the stopped work has gone on.
	resumed func()
}

// Each incident must raise its alert, which the runbook's commands must end.
func TestDrill(t *testing.T) {
	testkit.LongOnly(t)
	if os.Getenv(ownMountsEnv) == "" {
		rerunWithOwnMounts(t)
		return
	}
	d := startDrill(t)
	d.Run("healthy", func(t *testing.T) { d.in(t).staysQuiet() })
	table := "| incident | alert | minutes at the shipped times | cure |\n|---|---|--:|---|\n"
	for _, x := range slices.Concat(oldWork, refusals, incidents) {
		passed := d.Run(x.name, func(t *testing.T) {
			delay := d.in(t).play(x)
			table += fmt.Sprintf("| %s | %s | %.0f | %s |\n", x.name, x.alert, (delay * speedUp).Minutes(), x.cure)
		})
		if !passed {
			break // the incident would disturb the next ones
		}
	}
	t.Log("\n" + table)
}

// rerunWithOwnMounts runs the test in a process whose small disks nobody else sees.
func rerunWithOwnMounts(t *testing.T) {
	runtime.LockOSThread() // the child gets its death signal when this thread ends
	defer runtime.UnlockOSThread()
	_, subtests, _ := strings.Cut(flag.Lookup("test.run").Value.String(), "/")
	cmd := exec.CommandContext(t.Context(), "/proc/self/exe", "-test.v", "-test.run=^TestDrill$/"+subtests)
	cmd.Env = append(os.Environ(), ownMountsEnv+"=1", "ONCEMQ="+cluster.Binary(t))
	cmd.Stdout, cmd.Stderr = t.Output(), t.Output()
	cmd.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS, Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		testkit.Lacks(t, "needs a mount namespace: %v", err)
	}
	testkit.Must(t, cmd.Wait())
}

func startDrill(t *testing.T) drill {
	disks := map[int]string{}
	for node := 1; node <= 3; node++ {
		dir := t.TempDir()
		testkit.Must(t, syscall.Mount("tmpfs", dir, "tmpfs", 0, "size=320m"))
		t.Cleanup(func() { testkit.Must(t, syscall.Unmount(dir, syscall.MNT_DETACH)) })
		disks[node] = filepath.Join(dir, "data")
	}
	d := drill{T: t, handled: new(atomic.Int64)}
	d.c = cluster.StartWithPeerProxies(t, localcluster.Config{
		Dir: t.TempDir(), Nodes: 3, Data: func(node int) string { return disks[node] },
		Flags: []string{
			"--disk-reserve=16MiB", fmt.Sprint("--max-connections=", maxConnections), fmt.Sprint("--stall-time=", 5*minute),
			fmt.Sprint("--tx-timeout=", 15*minute),
		},
	})
	backUp(t, d.c)
	rules := filepath.Join(t.TempDir(), "alerts.yaml")
	testkit.Must(t, os.WriteFile(rules, []byte(shorten(readText(t, rulesFile))), 0o600))
	shared := labels{"job": "oncemq"}
	d.p = startPrometheus(t, rules, shared, targetsOf(d.c, shared))
	testkit.Await(t, "the first scrapes", func() bool {
		names, err := d.p.query("oncemq_node_name_info")
		return err == nil && len(names) == len(d.c.Nodes)
	})
	d.keepSending("steady", 100*time.Millisecond, oncemq.Message{})
	d.keepWorking("steady", func() { d.handled.Add(1) })
	return d
}

// shorten divides the durations and the limits on ages in the rules by speedUp.
func shorten(rules string) string {
	divide := func(pattern, format string, unit int) {
		re := regexp.MustCompile(pattern)
		rules = re.ReplaceAllStringFunc(rules, func(match string) string {
			parts := re.FindStringSubmatch(match)
			n, _ := strconv.Atoi(parts[2]) // it consists of digits
			return parts[1] + fmt.Sprintf(format, n*unit/speedUp)
		})
	}
	divide(`(for: |offset |\[|:)(\d+)m\b`, "%ds", 60)
	divide(`(> )(3600|900|300|60)\b`, "%d", 1)
	return rules
}

func (d drill) in(t *testing.T) drill {
	d.T = t
	return d
}

// play returns how long the alert took to fire.
func (d drill) play(x incident) time.Duration {
	p := x.plant(d)
	began := time.Now()
	fired := d.awaitAlert(x.alert, p.object)
	delay := time.Since(began)
	d.Log(fired.text())

	section := sectionAt(d.T, fired.Annotations["runbook_url"])
	words := append(p.words, "KIND", fired.Labels["kind"], "QUEUE", fired.Labels["queue"],
		"SUBSCRIPTION", fired.Labels["subscription"], "NODE", fired.Labels["instance"])
	first := strings.NewReplacer(words...).Replace(firstCommand.FindStringSubmatch(section)[1])
	diagnosis, _ := d.try(first) // a check fails during an incident
	d.Logf("$ %s\n%s", first, diagnosis)
	if !strings.Contains(diagnosis, p.culprit) {
		d.Errorf("the first command does not name %s", p.culprit)
	}
	if m := regexp.MustCompile(`conn close (\w+)`).FindStringSubmatch(diagnosis); m != nil {
		words = append(words, "CONNECTION", m[1])
	}
	if !strings.Contains(section, x.cure) {
		d.Fatalf("the runbook lacks the cure %q", x.cure)
	}
	if p.byHand != nil {
		p.byHand()
	}
	if strings.HasPrefix(x.cure, "oncemq ") {
		line := strings.NewReplacer(words...).Replace(x.cure)
		if strings.Contains(x.cure, " purge ") || strings.Contains(x.cure, " rm ") {
			line += " --yes" // the runbook is for a terminal, where the command asks
		}
		d.run(line)
	}
	if p.resumed != nil {
		p.resumed()
	}
	testkit.Await(d, "the end of all alerts", func() bool { return len(d.firing()) == 0 })
	before := d.handled.Load()
	testkit.Await(d, "the steady traffic", func() bool { return d.handled.Load() > before })
	return delay
}

// awaitAlert waits until an alert fires whose text has object.
func (d drill) awaitAlert(name, object string) alert {
	var fired alert
	about := func(a alert) bool { return a.Labels["alertname"] == name && strings.Contains(a.text(), object) }
	var all []alert
	defer func() {
		if d.Failed() {
			d.Logf("the last alerts: %v", all)
		}
	}()
	testkit.Await(d, name+" about "+object, func() bool {
		all = d.firing()
		at := slices.IndexFunc(all, about)
		if at >= 0 {
			fired = all[at]
		}
		return at >= 0
	})
	return fired
}

type alert struct {
	State, ActiveAt     string
	Labels, Annotations labels
}

func (a alert) text() string {
	return a.Labels["alertname"] + ": " + a.Annotations["summary"] + " " + a.Annotations["description"]
}

// firing returns the alerts that fire, except those that depend on the machine's speed.
func (d drill) firing() []alert {
	var resp *http.Response
	testkit.Await(d, "an answer of Prometheus", func() bool {
		var err error
		if resp, err = http.Get("http://" + d.p.address + "/api/v1/alerts"); err == nil && resp.StatusCode != http.StatusOK {
			testkit.Must(d, resp.Body.Close())
			return false
		}
		return err == nil
	})
	var answer struct{ Data struct{ Alerts []alert } }
	testkit.Must(d, errors.Join(json.NewDecoder(resp.Body).Decode(&answer), resp.Body.Close()))
	bySpeed := []string{"OncemqDiskSlow", "OncemqNodeSlow", "OncemqNearItsLimit"}
	return slices.DeleteFunc(answer.Data.Alerts, func(a alert) bool {
		return a.State != "firing" || slices.Contains(bySpeed, a.Labels["alertname"])
	})
}

// try runs a command of the runbook against the first node, unless it names another.
func (d drill) try(line string) (string, error) {
	args := strings.Fields(line)[1:]
	if !slices.Contains(args, "--admin") {
		args = append(args, "--admin", d.c.Nodes[0].Admin)
	}
	stdout, stderr, err := cluster.Run(d, "", args...)
	return stdout + stderr, err
}

func (d drill) run(line string) {
	d.Helper()
	if out, err := d.try(line); err != nil {
		d.Fatalf("%s: %v\n%s", line, err, out)
	}
}

// says checks that a command prints a text.
func (d drill) says(line, want string) {
	d.Helper()
	if out, _ := d.try(line); !strings.Contains(out, want) {
		d.Errorf("%s does not say %q:\n%s", line, want, out)
	}
}

// context ends with the test, or when it has run out of patience.
func (d drill) context() context.Context {
	ctx, cancel := context.WithTimeout(d.Context(), 2*testkit.Patience)
	d.Cleanup(cancel)
	return ctx
}

// dial opens a connection that ends with the test.
func (d drill) dial(cfg *oncemq.Config) *oncemq.Client {
	client, err := oncemq.Dial(d.context(), d.c.URLs(), cfg)
	testkit.Must(d, err)
	d.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), testkit.Patience)
		defer cancel()
		_ = client.Close(ctx) // an incident may have left it with unsettled work
	})
	return client
}

// session opens a session on a connection of its own.
func (d drill) session(cfg *oncemq.Config) *oncemq.Session {
	s, err := d.dial(cfg).OpenSession(d.context(), nil)
	testkit.Must(d, err)
	return s
}

func (d drill) sender(address string) *oncemq.Sender {
	out, err := d.session(nil).Sender(d.context(), address)
	testkit.Must(d, err)
	return out
}

func (d drill) receiver(address string, cfg *oncemq.Config, options *oncemq.ReceiverOptions) *oncemq.Receiver {
	in, err := d.session(cfg).NewReceiver(d.context(), address, options)
	testkit.Must(d, err)
	return in
}

func (d drill) send(address string, count int) {
	out := d.sender(address)
	for range count {
		testkit.Must(d, out.Send(d.context(), oncemq.NewText("pears")))
	}
}

// repeat calls step until the test ends.
func (d drill) repeat(step func(context.Context)) {
	ctx, done := d.Context(), make(chan struct{})
	go func() {
		defer close(done)
		for ctx.Err() == nil {
			step(ctx)
		}
	}()
	d.Cleanup(func() { <-done })
}

// keepSending sends a message at intervals until the test ends, also after errors. It counts those that are accepted.
func (d drill) keepSending(address string, every time.Duration, m oncemq.Message) *atomic.Int64 {
	out, accepted := d.sender(address), new(atomic.Int64)
	d.repeat(func(ctx context.Context) {
		if out.Send(ctx, new(m)) == nil {
			accepted.Add(1)
		}
		select {
		case <-ctx.Done():
		case <-time.After(every):
		}
	})
	return accepted
}

// keepWorking handles and accepts messages until the test ends.
func (d drill) keepWorking(address string, handle func()) {
	d.keepHandling(d.receiver(address, nil, nil), handle)
}

func (d drill) keepHandling(in *oncemq.Receiver, handle func()) {
	d.repeat(func(ctx context.Context) {
		delivery, err := in.Receive(ctx)
		if err != nil {
			cluster.Hold(100 * time.Millisecond)
			return
		}
		handle()
		_ = delivery.Accept(ctx) // after a failure, the message comes again
	})
}
