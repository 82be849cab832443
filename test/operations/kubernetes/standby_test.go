package kubernetes

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// Both sites are in one namespace here, so they can name the same cluster secret.
func TestStandbySite(t *testing.T) {
	t.Parallel()
	r := newRelease(t)
	r.install(smallPods)
	id := r.clusterID(3)
	members := []string{r.host(0), r.host(1), r.host(2)}
	for i := range 3 {
		members = append(members, fmt.Sprintf("dr-%d.dr-nodes.%s.svc@dr", i, r.namespace))
	}
	list := "--set=members={" + strings.Join(members, ",") + "}"
	r.upgrade(list, "--wait")
	r.kubectl("create", "secret", "generic", "dr-ca",
		"--from-literal=ca.crt="+r.secret("mq-ca", "ca.crt"), "--from-literal=ca.key="+r.secret("mq-ca", "ca.key"))
	standby := chartToday(list, "--set=clusterSecret=mq-cluster")
	r.helm(append([]string{"install", "dr", "--wait", smallPods}, standby...)...)
	r.oncemq("mq-0", "check standby --wait 2m")

	services := fmt.Sprintf("mq.%s.svc,dr.%[1]s.svc", r.namespace)
	l := r.startLoadWith(r.secret("mq-ca", "ca.crt"), r.secret("mq-admin", "password"), services)
	r.oncemq("mq-0", "cluster switchover dr")
	r.deletePods(graceful, "mq-1")
	r.awaitRollout(3)
	r.wantText(r.oncemq("dr-0", "cluster status"), id)
	l.finish(time.Minute)
}
