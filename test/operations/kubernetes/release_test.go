package kubernetes

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// work is the directory in which run.sh has put the charts. It is set only inside the sandbox.
var work = os.Getenv("ONCEMQ_TEST_KUBERNETES")

const (
	// stepTimeout limits each wait for Kubernetes.
	stepTimeout = 5 * time.Minute
	// brokerPods selects the pods of the StatefulSet.
	brokerPods = "--selector=app.kubernetes.io/name=oncemq"
	// smallPods lets parallel tests fit on the machines.
	smallPods = "--set=resources.requests.cpu=100m,resources.requests.memory=256Mi"
)

// release is the Helm release "mq", in a Kubernetes namespace of its own.
type release struct {
	*testing.T
	namespace string
}

// newRelease creates a namespace and enough local volumes for it. It installs nothing yet.
func newRelease(t *testing.T) *release {
	t.Helper()
	if work == "" {
		t.Skip(`run "make test-kubernetes"`)
	}
	r := &release{t, "test-" + strings.ToLower(rand.Text()[:6])}
	r.kubectl("create", "namespace", r.namespace)
	t.Cleanup(r.remove)
	var volumes strings.Builder
	for i := range 15 {
		name := fmt.Sprintf("%s-%d", r.namespace, i)
		dir := filepath.Join(work, "state", "volumes", name)
		r.check(os.MkdirAll(filepath.Join(dir, "lost+found"), 0o755)) // as on a new ext4 volume
		fmt.Fprintf(&volumes, volumeManifest, name, dir, i%3+1)
	}
	r.apply(volumes.String())
	return r
}

const volumeManifest = `---
apiVersion: v1
kind: PersistentVolume
metadata: {name: %s}
spec:
  capacity: {storage: 20Gi}
  accessModes: [ReadWriteOnce]
  storageClassName: local
  local: {path: %q}
  nodeAffinity:
    required:
      nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [machine%d]}]}]
`

// remove deletes the pods and the namespace. After a failure, it first prints the pods' state.
func (r *release) remove() {
	if r.Failed() {
		for _, args := range [][]string{
			{"get", "pods", "--output=wide"},
			{"get", "events", "--field-selector=type=Warning"},
			{"logs", "--selector=app.kubernetes.io/instance=mq", "--prefix", "--all-containers", "--tail=15"},
		} {
			out, err := r.try(nil, "kubectl", args...)
			r.Log(out, err)
		}
	}
	r.kubectl("delete", "statefulsets,cronjobs,jobs", "--all", "--cascade=orphan")
	r.kubectl("delete", "pods", "--all", "--now")
	r.kubectl("delete", "namespace", r.namespace, "--wait=false")
}

func (r *release) check(err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

// try runs kubectl or helm in the namespace, and returns its standard output. The error has its standard error.
func (r *release) try(stdin io.Reader, program string, args ...string) (string, error) {
	var stderr bytes.Buffer
	cmd := exec.Command(program, append([]string{"--namespace", r.namespace}, args...)...)
	cmd.Stdin, cmd.Stderr = stdin, &stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s %s: %w\n%s", program, strings.Join(args, " "), err, &stderr)
	}
	return string(out), err
}

func (r *release) run(stdin io.Reader, program string, args ...string) string {
	r.Helper()
	out, err := r.try(stdin, program, args...)
	r.check(err)
	return out
}

func (r *release) kubectl(args ...string) string {
	r.Helper()
	return r.run(nil, "kubectl", args...)
}

func (r *release) apply(manifest string) {
	r.Helper()
	r.run(strings.NewReader(manifest), "kubectl", "create", "--filename=-")
}

func (r *release) helm(args ...string) string {
	r.Helper()
	return r.run(nil, "helm", args...)
}

// install installs the chart, and returns its notes once Helm reports it as ready.
func (r *release) install(args ...string) string {
	r.Helper()
	return r.helm(append([]string{"install", "mq", filepath.Join(work, "chart"), "--wait"}, args...)...)
}

// upgrade changes values. Without --wait, it only starts the rollout.
func (r *release) upgrade(args ...string) {
	r.Helper()
	r.helm(append([]string{"upgrade", "mq", filepath.Join(work, "chart"), "--reuse-values"}, args...)...)
}

// oncemq runs a command in a pod. The arguments in line are separated by spaces.
func (r *release) oncemq(pod, line string) string {
	r.Helper()
	return r.kubectl(append([]string{"exec", pod, "--", "oncemq"}, strings.Fields(line)...)...)
}

// feed is oncemq with a standard input.
func (r *release) feed(pod, line, stdin string) string {
	r.Helper()
	return r.run(strings.NewReader(stdin), "kubectl",
		append([]string{"exec", "--stdin", pod, "--", "oncemq"}, strings.Fields(line)...)...)
}

// field returns a field of an object by its JSONPath, or "" if either does not exist.
func (r *release) field(object, path string) string {
	r.Helper()
	return r.kubectl("get", object, "--ignore-not-found", "--output=jsonpath={"+path+"}")
}

func (r *release) secret(name, key string) string {
	r.Helper()
	return r.kubectl("get", "secret", name, fmt.Sprintf("--output=go-template={{index .data %q | base64decode}}", key))
}

// podUIDs changes whenever one of the pods is replaced.
func (r *release) podUIDs(pods ...string) (uids []string) {
	r.Helper()
	for _, pod := range pods {
		uids = append(uids, r.field("pod/"+pod, ".metadata.uid"))
	}
	return uids
}

func (r *release) await(what string, done func() bool) {
	r.Helper()
	deadline := time.After(stepTimeout)
	for tick := time.Tick(time.Second); !done(); {
		select {
		case <-tick:
		case <-deadline:
			r.Fatalf("timed out waiting for %s", what)
		}
	}
}

// hold fails the test unless a condition stays true for a period.
func (r *release) hold(period time.Duration, what string, holds func() bool) {
	r.Helper()
	end := time.Now().Add(period)
	r.await(what, func() bool {
		if !holds() {
			r.Fatalf("no longer true: %s", what)
		}
		return time.Now().After(end)
	})
}

// awaitRollout waits until n pods of the newest revision are available, and no others exist.
func (r *release) awaitRollout(n int) {
	r.Helper()
	r.await("the rollout", func() bool {
		f := strings.Fields(r.field("statefulset/mq", ".metadata.generation} {.status.observedGeneration} "+
			"{.status.replicas} {.status.updatedReplicas} {.status.availableReplicas"))
		return len(f) == 5 && f[0] == f[1] && strings.Join(f[2:], " ") == fmt.Sprint(n, n, n) &&
			r.field("pods", ".items[*].metadata.deletionTimestamp") == ""
	})
}

// clusterID checks that n pods are the voters of one cluster, which has no other members, and returns its ID.
func (r *release) clusterID(n int) (id string) {
	r.Helper()
	for i := range n {
		var status struct {
			Cluster string
			Members []struct {
				Role string
				Up   bool
			}
		}
		out := r.oncemq(fmt.Sprintf("mq-%d", i), "cluster status -o json")
		r.check(json.Unmarshal([]byte(out), &status))
		voters := 0
		for _, m := range status.Members {
			if m.Up && m.Role == "voter" {
				voters++
			}
		}
		if voters != n || len(status.Members) != n || id != "" && status.Cluster != id {
			r.Fatalf("want %d voters of the cluster %s, but mq-%d reports:\n%s", n, id, i, out)
		}
		id = status.Cluster
	}
	return id
}

// awaitCluster waits for the rollout and for n voters, and checks that they are still the cluster id.
func (r *release) awaitCluster(n int, id string) {
	r.Helper()
	r.await(fmt.Sprint(n, " voters"), func() bool {
		out, err := r.try(nil, "kubectl", "exec", "mq-0", "--", "oncemq", "check", "cluster")
		return err == nil && strings.Contains(out, fmt.Sprintf("%d of %[1]d members", n))
	})
	r.awaitRollout(n)
	r.oncemq("mq-0", "check cluster --wait 2m")
	if got := r.clusterID(n); got != id {
		r.Fatalf("the pods form the cluster %s; want %s", got, id)
	}
}

// These flags select how pods are deleted.
const (
	graceful = "--grace-period=-1"
	abrupt   = "--now"
)

// deletePods returns once the pods are gone. kubectl's own wait can miss that if a pod of the same name follows at
// once.
func (r *release) deletePods(how string, pods ...string) {
	r.Helper()
	old := r.podUIDs(pods...)
	r.kubectl(append([]string{"delete", "pods", how, "--wait=false", "--ignore-not-found"}, pods...)...)
	r.await(fmt.Sprint("the end of ", pods), func() bool {
		now := strings.Fields(r.field("pods", ".items[*].metadata.uid"))
		return !slices.ContainsFunc(old, func(uid string) bool { return slices.Contains(now, uid) })
	})
}

// drain keeps a pod from running until its machine is uncordoned, and returns that machine. This affects all
// releases, so the test must not be parallel.
func (r *release) drain(pod string) (machine string) {
	r.Helper()
	machine = r.field("pod/"+pod, ".spec.nodeName")
	r.Cleanup(func() { r.kubectl("uncordon", machine) })
	r.kubectl("drain", machine, "--timeout="+stepTimeout.String())
	return machine
}

// loseVolumes replaces pods by new ones with empty volumes.
func (r *release) loseVolumes(pods ...string) {
	r.Helper()
	for _, pod := range pods {
		r.kubectl("delete", "persistentvolumeclaim", "data-"+pod, "--wait=false")
	}
	r.deletePods(abrupt, pods...)
}
