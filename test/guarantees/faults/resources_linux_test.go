package faults

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/internal/transport/faultproxy"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// The leader, and then a follower, gets almost no CPU time.
//
// Row 14.
func TestCommitsContinueUnderCPUStarvation(t *testing.T) {
	testkit.LongOnly(t)
	Need(t)
	sc := New(t, Options{Rate: 100})
	starvers := sc.Starvers()
	sc.Run(func() {
		for _, s := range starvers {
			for _, victim := range []func() *cluster.Node{sc.Leader, func() *cluster.Node { return sc.Follower(0) }} {
				n := victim()
				before := sc.Term()
				restore := s.Begin(n)
				sc.For(5 * time.Second)
				sc.Commits(50, 3*failover)
				restore()
				n.WaitReady()
				sc.CatchesUp(n, sc.Leader(), failover)
				sc.Commits(100, failover)
				if terms := sc.Term() - before; terms > 3 {
					t.Errorf("%s: %d terms: a storm of elections", s.Name, terms)
				}
			}
		}
	})
}

// The others reach one follower at only 1 Mbit/s.
//
// Row 32.
func TestNarrowLinkKeepsLeaderMemoryBounded(t *testing.T) {
	testkit.LongOnly(t)
	Need(t)
	const megabit = 1_000_000 / 8
	sc := New(t, Options{Proxies: true, Rate: 1000})
	sc.Run(func() {
		leader, n := sc.Leader(), sc.Follower(0)
		grown := sc.Peak(leader)
		set := func(c faultproxy.Conditions) {
			for _, other := range sc.Others(n) {
				sc.Link(other, n, c)
			}
		}
		set(faultproxy.Conditions{Rate: megabit})
		for range 4 {
			sc.Commits(1000, failover)
			sc.For(3 * time.Second)
			if sc.Lag(n, sc.Leader()) < 100 {
				t.Error("the link was wide enough, so nothing was tested")
			}
		}
		if more := grown(); more > 256<<20 {
			t.Errorf("the leader grew by %d MiB", more>>20)
		}
		set(faultproxy.Conditions{})
		n.WaitReady()
		sc.CatchesUp(n, sc.Leader(), 2*failover)
	})
}

// Connections are opened and reset as fast as the machine allows, up to about 10,000 per second. A real client
// is still served.
//
// Row 34.
func TestClientsAreServedDuringConnectionStorm(t *testing.T) {
	testkit.LongOnly(t)
	Need(t)
	sc := New(t, Options{})
	sc.Run(func() {
		n := sc.Leader()
		files, grown := sc.Descriptors(n), sc.Peak(n)
		var made atomic.Int64
		var clients sync.WaitGroup
		end := make(chan struct{})
		for range 8 {
			clients.Go(func() { storm(n.AMQP, end, &made) })
		}
		// A round in which the machine was too slow for a storm is repeated.
		const wantStorms, maxRounds, minRate = 3, 20, 500
		storms := 0
		for round := 0; storms < wantStorms && round < maxRounds; round++ {
			begun, before := time.Now(), made.Load()
			sc.For(2 * time.Second)
			sc.Commits(50, failover)
			sc.ServesNewClient(n, failover)
			rate := float64(made.Load()-before) / time.Since(begun).Seconds()
			sc.Note("%.0f connections a second", rate)
			t.Logf("%.0f connections a second", rate)
			if rate >= minRate {
				storms++
			}
		}
		close(end)
		clients.Wait()
		if storms < wantStorms {
			t.Errorf("%d of %d rounds had %d connections a second: too few to test anything", storms, maxRounds, minRate)
		}
		if more := grown(); more > 256<<20 {
			t.Errorf("the node grew by %d MiB", more>>20)
		}
		sc.Until(failover, "the descriptors to be released", func() bool { return sc.Descriptors(n) <= files+10 })
		sc.Commits(100, failover)
	})
}

// storm opens connections until end is closed. It resets them, so that no port stays in TIME_WAIT.
func storm(addr string, end <-chan struct{}, made *atomic.Int64) {
	for {
		select {
		case <-end:
			return
		default:
		}
		c, err := net.DialTimeout("tcp", addr, time.Second)
		if err != nil {
			continue
		}
		made.Add(1)
		_ = c.(*net.TCPConn).SetLinger(0)
		_ = c.Close()
	}
}

// ServesNewClient checks that a new client can connect to a node and send a message within limit.
func (sc *Scenario) ServesNewClient(n *cluster.Node, limit time.Duration) {
	sc.tb.Helper()
	begun := time.Now()
	ctx, cancel := context.WithTimeout(sc.ctx, limit)
	defer cancel()
	c, err := oncemq.Dial(ctx, "amqp://"+n.AMQP, nil)
	if err != nil {
		sc.tb.Fatalf("a new client: %v", err)
	}
	defer func() {
		if err := c.Close(ctx); err != nil {
			sc.tb.Error(err)
		}
	}()
	s, err := c.OpenSession(ctx, nil)
	if err != nil {
		sc.tb.Fatal(err)
	}
	sender, err := s.NewSender(ctx, "newcomers", nil)
	if err != nil {
		sc.tb.Fatal(err)
	}
	if err := sender.Send(ctx, oncemq.NewText("let me in")); err != nil {
		sc.tb.Fatal(err)
	}
	sc.Note("a new client was served after %v", time.Since(begun).Round(time.Millisecond))
}
