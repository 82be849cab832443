package kubernetes

import (
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const backupClaim = `
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: backups}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
`

// scrape reads a pod's metrics with the credentials and the server name that the ServiceMonitor names.
func (r *release) scrape(pod int) string {
	r.Helper()
	config := trusting(r.secret("mq-certificate", "tls.crt"))
	pair, err := tls.X509KeyPair(
		[]byte(r.secret("mq-clients", "oncemq-monitor.crt")), []byte(r.secret("mq-clients", "oncemq-monitor.key")))
	r.check(err)
	config.Certificates = []tls.Certificate{pair}
	config.ServerName = r.field("servicemonitor/mq", ".spec.endpoints[0].tlsConfig.serverName")
	client := http.Client{Transport: &http.Transport{TLSClientConfig: config, DisableKeepAlives: true}}
	request, err := http.NewRequestWithContext(r.Context(), http.MethodGet, "https://"+r.host(pod)+":8162/metrics", nil)
	r.check(err)
	response, err := client.Do(request)
	r.check(err)
	body, err := io.ReadAll(response.Body)
	r.check(err)
	r.check(response.Body.Close())
	return string(body)
}

// No Prometheus Operator runs here. This definition only lets the API server store a ServiceMonitor.
const serviceMonitorDefinition = `
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: servicemonitors.monitoring.coreos.com}
spec:
  group: monitoring.coreos.com
  scope: Namespaced
  names: {kind: ServiceMonitor, plural: servicemonitors}
  versions:
    - name: v1
      served: true
      storage: true
      schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}
`

func TestOptionalValues(t *testing.T) {
	t.Parallel()
	r := newRelease(t)
	r.run(strings.NewReader(serviceMonitorDefinition), "kubectl", "apply", "--filename=-")
	r.apply(backupClaim)
	r.kubectl("create", "secret", "generic", "mq-admin", "--from-literal=password=chosen by the operator")
	r.install("--set=adminSecret=mq-admin,resources.limits.memory=4Gi,service.type=NodePort,podAnnotations.team=7",
		`--set=nodeSelector.kubernetes\.io/os=linux,tolerations[0].operator=Exists,networkPolicy.enabled=true`,
		"--set=serviceMonitor.enabled=true,backup.schedule=@yearly,backup.claim=backups,backup.keep=2",
		"--set-literal=definitions=queues: [invoices]", "--set=uid=4321", smallPods)
	l := r.startLoad()
	r.wantText(r.oncemq("mq-0", "cluster status"), "/3.0GiB")
	r.wantText(r.field("pod/mq-0", ".spec.securityContext.runAsUser"), "4321")
	r.wantText(r.scrape(1), "oncemq_raft_has_leader 1")

	// A new name needs a new certificate, from the CA that the clients trust.
	ca := r.secret("mq-ca", "ca.crt")
	r.upgrade("--set=tls.extraNames={mq.example.org,192.0.2.1}", "--set-literal=definitions=queues: [parcels]", "--wait")
	r.wantText(r.oncemq("mq-0", "queue ls"), "invoices", "parcels")
	config := trusting(ca)
	config.ServerName = "mq.example.org"
	r.await("the node to load the new certificate", func() bool {
		conn, err := (&tls.Dialer{Config: config}).DialContext(r.Context(), "tcp", r.host(0)+":8162")
		return err == nil && conn.Close() == nil
	})

	for _, job := range []string{"first", "second", "third"} {
		r.kubectl("create", "job", job, "--from=cronjob/mq-backup")
		r.kubectl("wait", "job/"+job, "--for=condition=Complete", "--timeout=3m")
	}
	volume := r.field("persistentvolumeclaim/backups", ".spec.volumeName")
	backups, err := filepath.Glob(filepath.Join(work, "state", "volumes", volume, "*.backup"))
	if err != nil || len(backups) != 2 {
		r.Fatalf("the volume has the backups %v, %v; want two", backups, err)
	}
	newest, err := os.ReadFile(backups[1])
	r.check(err)
	r.wantText(r.feed("mq-0", "backup verify -", string(newest)), "intact")
	// All pods share one busy disk here.
	r.wantText(r.oncemq("mq-2", "check production --max-sync 1m --wait 2m"), "OK production", "OK backup")
	l.finish(commitLimit)
}

// setMaintenance switches the value, and restarts all pods with it at once.
func (r *release) setMaintenance(on string) {
	r.Helper()
	r.upgrade("--set=maintenance=" + on)
	r.deletePods(graceful, "mq-0", "mq-1", "mq-2")
}

// The steps are those of docs/operations/kubernetes.md.
func TestRestoreAndForcedRecovery(t *testing.T) {
	t.Parallel()
	r := newRelease(t)
	r.apply(backupClaim)
	r.install(smallPods, definedQueue("invoices"), "--set=backup.schedule=* * * * *,backup.claim=backups")
	wantQueues := func(want string) {
		r.Helper()
		r.awaitRollout(3)
		r.oncemq("mq-0", "check cluster --wait 2m")
		r.clusterID(3)
		r.wantText(r.oncemq("mq-2", "msg browse kept"), want)
	}
	r.oncemq("mq-0", "queue create kept")
	r.oncemq("mq-0", "msg send kept pears")
	backup := r.oncemq("mq-1", "backup create -")
	r.upgrade(definedQueue("parcels"))

	r.setMaintenance("true")
	r.loseVolumes("mq-0", "mq-1", "mq-2")
	r.awaitRollout(3)
	r.feed("mq-0", "backup restore - --data /data", backup)
	r.oncemq("mq-0", "cluster init")
	r.setMaintenance("false")
	wantQueues("pears")
	r.await("the queue that was defined after the backup", func() bool {
		return strings.Contains(r.oncemq("mq-0", "queue ls"), "parcels")
	})
	last := r.field("cronjob/mq-backup", ".status.lastSuccessfulTime")
	r.await("a scheduled backup", func() bool {
		return r.field("cronjob/mq-backup", ".status.lastSuccessfulTime") != last
	})
	r.upgrade()
	r.wantText(r.field("statefulset/mq", ".spec.template.spec.containers[0].args[0]"), "serve")

	r.oncemq("mq-0", "msg send kept plums")
	r.oncemq("mq-1", "msg browse kept") // the survivor has the message now
	r.setMaintenance("true")
	r.loseVolumes("mq-0", "mq-2")
	r.awaitRollout(3)
	r.oncemq("mq-1", "recover --force-new-cluster --data /data --yes")
	// This time the operator adds --wait, which times out. Helm then reuses the values of the maintenance.
	upgrade := append([]string{"upgrade", "mq", "--reuse-values"}, chartToday()...)
	_, err := r.try(nil, "helm", append(upgrade, "--set=maintenance=false", "--no-hooks", "--wait", "--timeout=5s")...)
	r.wantText(fmt.Sprint(err), "UPGRADE FAILED")
	r.deletePods(graceful, "mq-0", "mq-1", "mq-2")
	_, err = r.try(nil, "helm", upgrade...)
	r.wantText(fmt.Sprint(err), "--set maintenance=false")
	r.upgrade("--set=maintenance=false", "--no-hooks")
	r.upgrade()
	wantQueues("plums")
	r.startLoad().finish(commitLimit)
}
