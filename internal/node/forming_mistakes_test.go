package node

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/oncemq/oncemq/internal/cluster/forming"
	"github.com/oncemq/oncemq/internal/cluster/peer"
	"github.com/oncemq/oncemq/internal/cluster/replica"
	"github.com/oncemq/oncemq/internal/security/certs"
	"github.com/oncemq/oncemq/internal/testkit"
)

func TestSwappedVolumesAreReported(t *testing.T) {
	t.Parallel()
	n := listedNodes(t, 3)
	startListed(t, n...)
	for _, x := range n {
		x.awaitReadyz(t, "status 200")
	}
	n[1].stop()
	n[2].stop()
	n[1].Data, n[2].Data = n[2].Data, n[1].Data
	startListed(t, n[1], n[2])
	for x, check := range map[*listedNode]string{n[0]: "cluster", n[1]: "node"} {
		x.await(t, "/api/v1/checks/"+check, func(s string) bool {
			return strings.Contains(s, "mq1 runs on the volume of mq2")
		})
	}
	n[1].awaitReadyz(t, "status 200")
}

func TestOnlyAForcedRecoveryReplacesACluster(t *testing.T) {
	t.Parallel()
	data := t.TempDir()
	first := initCluster(t, data).Cluster
	replaces := func(id peer.Identity) string {
		l, err := loadLineage(data)
		testkit.Must(t, err)
		return l.replaces(id)
	}
	force := func() peer.Identity {
		f, err := Force(ForceOptions{Data: data, Confirm: agree})
		testkit.Must(t, err)
		return peer.Identity{Cluster: f.Cluster, Timeline: f.Timeline, Node: f.Node, Voters: []uint64{f.Node}}
	}
	second := force()
	third := force()
	if got := replaces(third); got != fmt.Sprintf("%x,%x", second.Cluster, first) {
		t.Errorf("after two recoveries: %q", got)
	}
	testkit.Must(t, os.Remove(filepath.Join(data, lineageName)))
	if got := replaces(third); got != "" {
		t.Errorf("the survivor of a recovery by an older release: %q", got)
	}
	joined := third
	joined.Node++
	if got := replaces(joined); got != forming.ReplacesNothing {
		t.Errorf("a node that has joined it: %q", got)
	}
	// Like a restored backup, the directory now has a higher timeline and no certificates.
	testkit.Must(t, os.RemoveAll(filepath.Join(data, pkiName)))
	third.Cluster = initCluster(t, data).Cluster
	if got := replaces(third); got != forming.ReplacesNothing {
		t.Errorf("after cluster init: %q", got)
	}
}

func TestStatusRequestThatTimesOutBlamesNeitherReleaseNorSecret(t *testing.T) {
	t.Parallel()
	x := listedNodes(t, 3)[0]
	f, err := newFormation(t.Context(), &Options{Config: x.Serve, Logger: quiet})
	testkit.Must(t, err)
	id := certs.Identity{Cluster: initCluster(t, x.Data).Cluster, Node: 1}
	member, err := certs.NewPeers(certs.Directory(filepath.Join(x.Data, pkiName)), id, quiet)
	testkit.Must(t, err)
	listener, err := net.Listen("tcp", x.Peer)
	testkit.Must(t, err)
	asking, giveUp := context.WithCancel(t.Context())
	defer giveUp()
	slow := peer.New(peer.Config{
		Listener: listener, Security: member, FetchOnly: true, Logger: quiet, Joiner: slowMember{asked: giveUp},
	})
	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { slow.Run(ctx) })
	answer, _ := f.ask(asking, x.Peer, forming.Status{}, false)
	stop()
	running.Wait()
	if answer.Claim != "" || !strings.HasPrefix(answer.Problem, "does not answer") {
		t.Errorf("%+v", answer)
	}
}

// slowMember receives status requests, and answers none.
type slowMember struct {
	peer.Joiner
	asked func()
}

func (s slowMember) Status(ctx context.Context, _ tls.ConnectionState, _ []byte) ([]byte, error) {
	s.asked()
	<-ctx.Done()
	return nil, ctx.Err()
}

func TestFirstUserIsCreatedAfterRequestsHaveTimedOut(t *testing.T) {
	t.Parallel()
	x := listedNodes(t, 3)[0]
	initCluster(t, x.Data)
	n := openAs(t, x.Serve)
	last := errors.New("a failure that lasts")
	results := []error{replica.ErrNoQuorum, replica.ErrEpochEnded, replica.ErrNoEpoch, last}
	err := persist(t.Context(), n.users, func() error {
		result := results[0]
		results = results[1:]
		return result
	})
	if !errors.Is(err, last) {
		t.Error(err)
	}
	f := Bootstrapped{User: "again", Password: firstPassword}
	for range 2 { // the first attempt may have taken effect
		testkit.Must(t, persist(t.Context(), n.users, func() error { return f.putAdmin(t.Context(), n.users) }))
	}
}
