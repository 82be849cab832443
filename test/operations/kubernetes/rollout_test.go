package kubernetes

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// restartLimit is how long a restarted node may take to become ready.
const restartLimit = 3 * time.Second

// installed returns a new installation with its cluster ID, and a load on it.
func installed(t *testing.T, args ...string) (r *release, id string, l *load) {
	t.Helper()
	r = newRelease(t)
	r.install(append(args, smallPods)...)
	return r, r.clusterID(3), r.startLoad()
}

func (r *release) wantText(got string, want ...string) {
	r.Helper()
	for _, text := range want {
		if !strings.Contains(got, text) {
			r.Errorf("%q is missing in:\n%s", text, got)
		}
	}
}

// generatedSecrets returns the contents of the Secrets that the chart generates.
func (r *release) generatedSecrets() string {
	r.Helper()
	return r.kubectl("get", "secrets", "mq-cluster", "mq-admin", "mq-ca", "mq-certificate",
		"--output=jsonpath={.items[*].data}")
}

// timeToReady returns the time from a pod's first log line to its ready line.
func (r *release) timeToReady(pod string) time.Duration {
	r.Helper()
	var first time.Time
	for line := range strings.Lines(r.kubectl("logs", pod, "--timestamps")) {
		timestamp, text, _ := strings.Cut(line, " ")
		at, err := time.Parse(time.RFC3339Nano, timestamp)
		r.check(err)
		if first.IsZero() {
			first = at
		}
		if strings.HasPrefix(text, "ready: ") {
			return at.Sub(first).Round(time.Millisecond)
		}
	}
	r.Fatalf("%s has printed no ready line", pod)
	return 0
}

func TestInstall(t *testing.T) {
	t.Parallel()
	r := newRelease(t)
	began := time.Now()
	notes := r.install()
	r.Logf("helm install --wait took %v", time.Since(began).Round(time.Second))
	r.clusterID(3)
	r.wantText(notes, "amqps://mq."+r.namespace+".svc:5671", "oncemq cluster status")

	l := r.startLoad()
	r.wantText(r.oncemq("mq-0", "cluster status"), "/1.5GiB")
	if report := r.oncemq("mq-1", "report -"); len(report) < 1000 {
		r.Errorf("the report has only %d bytes", len(report))
	}
	r.wantText(r.feed("mq-2", "backup verify -", r.oncemq("mq-1", "backup create -")), "intact")
	r.oncemq("mq-1", "backup create /tmp/backup")
	r.wantText(r.oncemq("mq-1", "backup verify /tmp/backup"), "intact")
	l.finish(commitLimit)

	// The last pods must not wait for the first to return.
	r.helm("uninstall", "mq")
	r.kubectl("wait", "pods", brokerPods, "--for=delete", "--timeout=90s")
}

func TestUpgrade(t *testing.T) {
	t.Parallel()
	r, id, l := installed(t)
	secrets := r.generatedSecrets()
	r.upgrade("--set=settings.tx-timeout=10m", "--wait")
	r.awaitCluster(3, id)
	l.finish(commitLimit)
	for _, pod := range []string{"mq-0", "mq-1", "mq-2"} {
		r.wantText(r.oncemq(pod, "config running"), "10m")
		took := r.timeToReady(pod)
		r.Logf("%s was ready %v after its start", pod, took)
		if took > restartLimit {
			r.Errorf("%s took longer than %v", pod, restartLimit)
		}
	}
	if r.generatedSecrets() != secrets {
		r.Error("the upgrade changed a generated Secret")
	}
}

func TestUpgradeWithAMachineDrained(t *testing.T) {
	r, id, l := installed(t)
	machine := r.drain("mq-0")
	before := r.podUIDs("mq-1", "mq-2")
	r.upgrade("--set=settings.tx-timeout=10m")
	r.await("the rollout to reach mq-2", func() bool { return r.field("pod/mq-2", ".metadata.deletionTimestamp") != "" })
	r.hold(45*time.Second, "mq-1 and mq-2 keep running", func() bool {
		return slices.Equal(r.podUIDs("mq-1", "mq-2"), before)
	})
	r.kubectl("uncordon", machine)
	r.awaitCluster(3, id)
	l.finish(commitLimit)
}

func TestUpgradeWithABadSettingOrImage(t *testing.T) {
	t.Parallel()
	r, id, l := installed(t)
	before := r.podUIDs("mq-0", "mq-1")
	_, err := r.try(nil, "helm", append([]string{"upgrade", "mq", "--reuse-values", "--timeout=10s"},
		chartToday("--set=image=oncemq:missing,imagePullPolicy=Never")...)...)
	r.wantText(fmt.Sprint(err), "pre-upgrade hooks failed")
	// Without the hook, as with kubectl apply, a bad image reaches the first pod.
	for _, bad := range []struct{ value, symptom string }{
		{"settings.tx-timeuot=10m", `"exitCode":2`},
		{"image=oncemq:missing,imagePullPolicy=Never", "ErrImageNeverPull"},
	} {
		r.upgrade("--set="+bad.value, "--no-hooks")
		r.await("mq-2 to fail with "+bad.value, func() bool {
			return strings.Contains(r.field("pod/mq-2", ".status.containerStatuses"), bad.symptom)
		})
		r.hold(15*time.Second, "the rollout leaves mq-0 and mq-1 alone", func() bool {
			return r.field("pods", ".items[*].metadata.deletionTimestamp") == ""
		})
		r.helm("rollback", "mq", "1")
		r.awaitCluster(3, id)
	}
	if !slices.Equal(r.podUIDs("mq-0", "mq-1"), before) {
		r.Error("mq-0 or mq-1 was restarted")
	}
	l.finish(commitLimit)
}

// With the chart of v0.3.0, rolling back to bootstrap=true let an empty pod 0 create a second cluster.
func TestRollbackAndThenALostVolume(t *testing.T) {
	t.Parallel()
	r, id, l := installed(t, "--set=bootstrap=true")
	secrets := r.generatedSecrets()
	r.upgrade("--set=bootstrap=false,settings.tx-timeout=10m", "--wait")
	r.awaitCluster(3, id)
	r.helm("rollback", "mq", "1", "--wait")
	r.awaitCluster(3, id)
	r.loseVolumes("mq-0")
	r.awaitCluster(3, id)
	l.finish(commitLimit)
	if r.generatedSecrets() != secrets {
		r.Error("the rollback changed a generated Secret")
	}
}

// Deleting all pods leaves no majority, so commits may wait until two are back.
func TestAllPodsDeletedAtOnce(t *testing.T) {
	t.Parallel()
	r, id, l := installed(t)
	for _, grace := range []string{graceful, abrupt} {
		began := time.Now()
		r.deletePods(grace, "mq-0", "mq-1", "mq-2")
		r.Logf("kubectl delete %s took %v", grace, time.Since(began).Round(time.Second))
		r.awaitCluster(3, id)
	}
	l.finish(time.Minute)
}

func TestThreeToFiveNodesAndBack(t *testing.T) {
	t.Parallel()
	r, id, l := installed(t, "--set=spread=false") // there are only three machines
	r.upgrade("--set=replicas=5", "--wait", "--timeout=10m")
	r.awaitCluster(5, id)

	r.oncemq("mq-0", "cluster remove mq-3 mq-4")
	r.wantText(r.oncemq("mq-0", "check cluster --wait 2m"), "3 of 3")
	r.upgrade("--set=replicas=3", "--wait")
	r.kubectl("delete", "persistentvolumeclaims", "data-mq-3", "data-mq-4")
	r.awaitCluster(3, id)
	l.finish(commitLimit)
}

// createOldCertificate creates the Secret that the manual of 5258348 asks for, and returns its certificate.
func (r *release) createOldCertificate() string {
	r.Helper()
	dir := r.TempDir()
	cert, key := filepath.Join(dir, "tls.crt"), filepath.Join(dir, "tls.key")
	r.check(exec.Command("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=oncemq",
		"-addext", fmt.Sprintf("subjectAltName=DNS:mq,DNS:*.mq-nodes.%s.svc", r.namespace),
		"-out", cert, "-keyout", key).Run())
	r.kubectl("create", "secret", "tls", "oncemq-tls", "--cert", cert, "--key", key)
	return r.secret("oncemq-tls", "tls.crt")
}

// installV3 follows the manual of 5258348, with that commit's chart and binary.
func (r *release) installV3(password string) {
	r.Helper()
	chart := filepath.Join(work, "5258348", "packaging", "helm")
	r.helm("install", "mq", chart, "--set=image=oncemq:5258348,found=true", smallPods)
	r.await("mq-0", func() bool { return r.field("pod/mq-0", ".status.containerStatuses[0].ready") == "true" })
	r.kubectl("create", "secret", "generic", "mq-join",
		"--from-literal=mq-1="+r.oncemq("mq-0", "cluster token"), "--from-literal=mq-2="+r.oncemq("mq-0", "cluster token"))
	// A pod sees a new Secret only after up to a minute, unless the pod is new too.
	r.deletePods(abrupt, "mq-1", "mq-2")
	r.awaitRollout(3)
	r.oncemq("mq-0", "check cluster --wait 2m")
	r.feed("mq-0", "user passwd admin --password-file -", password)
}

func TestUpgradeFromTheChartOfV3(t *testing.T) {
	t.Parallel()
	const password = "chosen by the operator"
	r := newRelease(t)
	cert := r.createOldCertificate()
	r.installV3(password)
	id := r.clusterID(3)
	l := r.startLoadWith(cert, password, r.host(0), r.host(1), r.host(2))

	// --reuse-values hides the new chart's defaults. The empty image selects the chart's own.
	r.upgrade("--set=image=", "--wait")
	r.awaitCluster(3, id)
	// --reset-values drops the old default of tlsSecret, but the clients still trust only that certificate.
	r.helm("upgrade", "mq", filepath.Join(work, "chart"), "--reset-values", "--set=tlsSecret=oncemq-tls",
		smallPods, "--wait")
	r.awaitCluster(3, id)

	r.oncemq("mq-0", "cluster finalize")
	r.loseVolumes("mq-0")
	r.awaitCluster(3, id)
	l.finish(commitLimit)
}
