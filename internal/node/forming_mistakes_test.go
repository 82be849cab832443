package node

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/cluster/forming"
	"github.com/oncemq/oncemq/internal/cluster/peer"
	"github.com/oncemq/oncemq/internal/cluster/replica"
	"github.com/oncemq/oncemq/internal/config"
	"github.com/oncemq/oncemq/internal/security/certs"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

func TestSwappedVolumesAreReported(t *testing.T) {
	testkit.Slow(t)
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

// replacesOf returns what the node of a directory reports as replaced.
func replacesOf(t *testing.T, data string, id peer.Identity) string {
	t.Helper()
	l, err := loadAncestry(data)
	testkit.Must(t, err)
	return l.replaces(id, readTraces(data))
}

func force(t *testing.T, data string) peer.Identity {
	t.Helper()
	f, err := Force(ForceOptions{Data: data, Confirm: agree})
	testkit.Must(t, err)
	return peer.Identity{Cluster: f.Cluster, Timeline: f.Timeline, Node: f.Node, Voters: []uint64{f.Node}}
}

func TestOnlyAForcedRecoveryReplacesACluster(t *testing.T) {
	t.Parallel()
	data := t.TempDir()
	first := initCluster(t, data).Cluster
	second := force(t, data)
	if got := (ancestry{}).replaces(second, readTraces(data)); got != fmt.Sprintf("%x", first) {
		t.Errorf("after one recovery by an older release: %q", got)
	}
	third := force(t, data)
	if got := replacesOf(t, data, third); got != fmt.Sprintf("%x,%x", second.Cluster, first) {
		t.Errorf("after two recoveries: %q", got)
	}
	testkit.Must(t, os.Remove(filepath.Join(data, ancestryName)))
	if got := replacesOf(t, data, third); got != "" {
		t.Errorf("after two recoveries by an older release: %q", got)
	}
	joined := third
	joined.Node++
	if got := replacesOf(t, data, joined); got != forming.ReplacesNothing {
		t.Errorf("a node that has joined it: %q", got)
	}
	// Like a restored backup that has since fetched a checkpoint, the directory is rebuilt and has a CA of its own.
	testkit.Must(t, os.RemoveAll(filepath.Join(data, pkiName)))
	third.Cluster = initCluster(t, data).Cluster
	if got := replacesOf(t, data, third); got != forming.ReplacesNothing {
		t.Errorf("after cluster init: %q", got)
	}
	if got := (ancestry{}).replaces(third, readTraces(data)); got != forming.ReplacesNothing {
		t.Errorf("after cluster init by an older release: %q", got)
	}
}

func TestNodeThatAnOlderReleaseHasRestoredWaitsAndGivesWay(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	n := listedNodes(t, 3)
	startListed(t, n...)
	for _, x := range n {
		x.awaitReadyz(t, "status 200")
	}
	saved, found := strings.CutPrefix(n[0].call(t, "GET", "/api/v1/backup"), "status 200 ")
	if !found {
		t.Fatal(saved)
	}
	for _, x := range n {
		x.stop()
	}
	stale := n[2]
	stale.loseVolume(t)
	restoreAll(t, []byte(saved), stale.Data, 1)
	stale.Data = filepath.Join(stale.Data, "1")
	initCluster(t, stale.Data)
	testkit.Must(t, os.Remove(filepath.Join(stale.Data, ancestryName)))
	startListed(t, n[0], stale)
	stale.awaitReadyz(t, "the old cluster may still have a majority (mq0, mq1)")
	startListed(t, n[1])
	stale.awaitReadyz(t, "belongs to another cluster than mq0, mq1")
	n[0].awaitReadyz(t, "status 200")
}

func TestClusterThatGrewWithATokenIsNotCreatedAgain(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	n := listedNodes(t, 3)
	first, second := n[0], n[1]
	listOfOne := first.Forming
	listOfOne.Members = listOfOne.Members[:1]
	first.Forming = config.Forming{}
	initCluster(t, first.Data)
	startListed(t, first)
	first.awaitReadyz(t, "status 200")
	var made adminapi.JoinToken
	answer := first.call(t, "POST", "/api/v1/cluster/tokens")
	testkit.Must(t, json.Unmarshal([]byte(answer[len("status 201 "):]), &made))
	token, err := certs.ParseToken(made.Token)
	testkit.Must(t, err)
	second.Forming = config.Forming{}
	_, err = Join(t.Context(), JoinOptions{
		Token: token, Data: second.Data, Name: second.Name, Peer: second.Peer, Logger: quiet,
	})
	testkit.Must(t, err)
	startListed(t, second)
	second.awaitReadyz(t, "status 200")

	first.loseVolume(t)
	first.Forming = listOfOne
	startListed(t, first)
	first.awaitReadyz(t, "a member of an existing cluster keeps connecting")
}

func TestClusterGrowsFromOneNodeOnceItsFileHasTheLongerList(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	n := listedNodes(t, 3)
	first, whole := n[0], listOf(n[0].Members).String()
	first.Members = first.Members[:1]
	settings := func(list string) string {
		return fileWith(t, fmt.Sprintf("name: mq0\ncluster-secret-file: %s\nmembers: %s", first.ClusterSecretFile, list))
	}
	first.sources.File = settings(listOf(first.Members).String())
	initCluster(t, first.Data)
	startListed(t, n...)
	n[1].awaitReadyz(t, "mq0 lists only itself")
	first.awaitReadyz(t, "status 200")
	answer := first.call(t, "POST", "/api/v1/cluster/tokens")
	if !strings.HasPrefix(answer, "status 409") || !strings.Contains(answer, "lists only itself") {
		t.Errorf("a join token is not refused: %.12s", answer)
	}
	testkit.Must(t, os.Rename(settings(whole), first.sources.File))
	for _, x := range n {
		x.awaitReadyz(t, "status 200")
	}
	if got := first.call(t, "GET", "/api/v1/status"); strings.Contains(got, "lists only itself") {
		t.Errorf("the alarm is raised: %s", got)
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
	late := errors.New("the limit has passed")
	limited, expire := context.WithCancelCause(t.Context())
	err = persist(limited, n.users, func() error {
		expire(late)
		return replica.ErrNoQuorum
	})
	if !errors.Is(err, late) {
		t.Error(err)
	}
	f := Bootstrapped{User: "again", Password: firstPassword}
	for range 2 { // the first attempt may have taken effect
		testkit.Must(t, persist(t.Context(), n.users, func() error { return f.putAdmin(t.Context(), n.users) }))
	}
}
