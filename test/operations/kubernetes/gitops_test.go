package kubernetes

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// chartV4 returns Helm's arguments for the chart and the image of v0.4.0.
func chartV4(args ...string) []string {
	return append([]string{filepath.Join(work, "69d8b9a3", "packaging", "helm"), "--set=image=oncemq:69d8b9a3"}, args...)
}

// chartToday returns Helm's arguments for the chart under test.
func chartToday(args ...string) []string {
	return append([]string{filepath.Join(work, "chart")}, args...)
}

func definedQueue(name string) string { return "--set-literal=definitions=queues: [" + name + "]" }

// prune makes kubectl delete what it applied earlier and is no longer rendered.
var prune = []string{
	"--prune", "--all", "--prune-allowlist=core/v1/Secret", "--prune-allowlist=core/v1/ConfigMap",
	"--prune-allowlist=batch/v1/Job",
}

// sync renders a chart without access to Kubernetes, applies it with kubectl's flags, and waits for its jobs.
func (r *release) sync(chart []string, flags ...string) {
	r.Helper()
	manifest := r.helm(append([]string{"template", "mq", smallPods}, chart...)...)
	r.run(strings.NewReader(manifest), "kubectl", append([]string{"apply", "--filename=-"}, flags...)...)
	r.kubectl("wait", "jobs", "--all", "--for=condition=Complete", "--timeout="+stepTimeout.String())
}

// secretsWithClients also covers the client certificates, and the ConfigMap with the CA.
func (r *release) secretsWithClients() string {
	r.Helper()
	return r.generatedSecrets() + r.field("secret/mq-clients", ".data") + r.field("configmap/mq-ca", ".data")
}

func (r *release) wantSecrets(before string) {
	r.Helper()
	if r.secretsWithClients() != before {
		r.Fatal("a generated Secret has changed")
	}
}

func TestTwoSyncsAndThenALostVolume(t *testing.T) {
	t.Parallel()
	r := newRelease(t)
	r.sync(chartToday(definedQueue("invoices")), prune...)
	r.awaitRollout(3)
	id := r.clusterID(3)
	secrets := r.secretsWithClients()
	pods := r.podUIDs("mq-0", "mq-1", "mq-2")
	l := r.startLoad()

	r.sync(chartToday(definedQueue("invoices")), prune...)
	r.sync(chartToday(definedQueue("parcels")), prune...)
	r.wantSecrets(secrets)
	r.wantText(r.oncemq("mq-0", "queue ls"), "invoices", "parcels")
	r.awaitRollout(3)
	if !slices.Equal(r.podUIDs("mq-0", "mq-1", "mq-2"), pods) {
		t.Error("a sync restarted a pod")
	}
	for _, request := range [][]string{{"create", "secrets"}, {"list", "secrets"}, {"delete", "secrets/mq-ca"}} {
		args := append([]string{"auth", "can-i", "--as=system:serviceaccount:" + r.namespace + ":mq-secrets"}, request...)
		if answer, err := r.try(nil, "kubectl", args...); answer != "no\n" {
			t.Errorf("may the job %v? %s, %v", request, answer, err)
		}
	}

	r.loseVolumes("mq-0")
	r.awaitCluster(3, id)
	l.finish(commitLimit)
}

func TestSyncKeepsTheCertificateOfV3(t *testing.T) {
	t.Parallel()
	r := newRelease(t)
	cert := r.createOldCertificate()
	r.sync(chartToday("--set=tlsSecret=oncemq-tls", definedQueue("invoices")), prune...)
	r.startLoadWith(cert, r.secret("mq-admin", "password"), r.host(0), r.host(1), r.host(2)).finish(commitLimit)
}

func TestSyncFromTheChartOfV4(t *testing.T) {
	t.Parallel()
	r := newRelease(t)
	r.sync(chartV4(definedQueue("invoices")), prune...)
	r.awaitRollout(3)
	id := r.clusterID(3)
	secrets := r.secretsWithClients()
	l := r.startLoad()

	// kubectl knows no hooks, so the manual has its users run this one first.
	r.sync(chartToday(definedQueue("parcels"), "--show-only=templates/secrets.yaml"))
	r.sync(chartToday(definedQueue("parcels")), prune...)
	r.awaitCluster(3, id)
	r.wantSecrets(secrets)
	l.finish(commitLimit)
}

func TestUpgradeFromTheChartOfV4(t *testing.T) {
	t.Parallel()
	r := newRelease(t)
	r.helm(append([]string{"install", "mq", "--wait", smallPods}, chartV4(definedQueue("invoices"))...)...)
	id := r.clusterID(3)
	secrets := r.secretsWithClients()
	l := r.startLoad()

	r.upgrade("--set=image=")
	r.wantSecrets(secrets)
	r.helm("rollback", "mq", "1", "--wait")
	r.wantSecrets(secrets)
	r.upgrade("--set=image=", "--wait")
	r.awaitCluster(3, id)
	r.oncemq("mq-0", "cluster finalize")
	r.loseVolumes("mq-0")
	r.awaitCluster(3, id)
	r.wantSecrets(secrets)
	l.finish(commitLimit)
}

// lastRelease is the commit of v0.11.0. run.sh builds its image.
const lastRelease = "c82ef1fd"

func TestUpgradeFromTheLastReleaseAndBack(t *testing.T) {
	t.Parallel()
	r := newRelease(t)
	r.helm("install", "mq", filepath.Join(work, lastRelease, "packaging", "helm"), "--set=image=oncemq:"+lastRelease,
		"--wait", smallPods, definedQueue("invoices"))
	id := r.clusterID(3)
	secrets := r.secretsWithClients()
	volumes := r.field("persistentvolumeclaims", ".items[*].spec.volumeName")
	r.oncemq("mq-0", "msg send invoices invoice-17")
	l := r.startLoad()

	r.upgrade("--set=image=", "--wait")
	r.awaitCluster(3, id)
	r.helm("rollback", "mq", "1", "--wait")
	r.awaitCluster(3, id)
	r.upgrade("--set=image=", "--wait", definedQueue("parcels"))
	r.awaitCluster(3, id)
	r.wantText(r.oncemq("mq-0", "cluster finalize"), "was at feature level 10 and is at")
	r.wantText(r.oncemq("mq-0", "queue ls"), "invoices", "parcels")
	l.finish(commitLimit)
	r.wantSecrets(secrets)
	images := r.kubectl("get", "pods", brokerPods, "--output=jsonpath={.items[*].spec.containers[*].image}")
	r.Logf("the pods run %s on %s", images, volumes)
	if strings.Contains(images, lastRelease) || r.field("persistentvolumeclaims", ".items[*].spec.volumeName") != volumes {
		t.Error("want new images on the old volumes")
	}
	r.wantText(r.oncemq("mq-1", "msg browse invoices"), "invoice-17")
	r.wantText(r.feed("mq-2", "backup verify -", r.oncemq("mq-1", "backup create -")), "intact")
	if log := r.kubectl("logs", "mq-0"); strings.Contains(log, "config.loopback") || strings.Contains(log, "IN_IMAGE") {
		t.Errorf("the node warns of the image:\n%s", log)
	}
}
