package qpid

import (
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/internal/transport/faultproxy"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// gatewayOf returns the node that a program connected to last.
func gatewayOf(broker *cluster.Cluster, r *remote) *cluster.Node {
	r.t.Helper()
	r.mu.Lock()
	defer r.mu.Unlock()
	for i := len(r.events) - 1; i >= 0; i-- {
		if what, uri, _ := strings.Cut(r.events[i], " "); what == "established" || what == "restored" {
			for _, n := range broker.Nodes {
				if strings.Contains(uri, n.Proxy.Addr) {
					return n
				}
			}
		}
	}
	r.t.Fatalf("the program has never connected: %q", r.events)
	return nil
}

// A send is stored but its answer is lost, first with the connection and then with the node. Qpid JMS resends
// the message with the same message-id, from a queue's producer or from an anonymous one. The send succeeds,
// and the queue has the message once.
//
// Row 63.
func TestResendAfterLostAnswerIsStoredOnce(t *testing.T) {
	t.Parallel()
	broker := startCluster(t)
	r := connected(t, proxyURI(broker, broker.Leader()))
	r.do("plain", "session", "auto")
	stored := 0
	for _, verb := range []string{"send", "relay"} {
		r.do("plain", verb, "in", fmt.Sprint(stored)) // creates the producer
		stored++
		for _, killed := range []bool{false, true} {
			gateway, restored := gatewayOf(broker, r), r.happened("restored")
			other, proxy := broker.Others(gateway)[0], gateway.Proxy
			proxy.Set(faultproxy.ToClient, faultproxy.Conditions{Stall: true})
			send := r.start("plain", verb, "in", stored)
			stored++
			other.AwaitDepth("in", stored)
			if !send.pending() {
				t.Fatal("the send was answered although the proxy was stalled")
			}
			if killed {
				gateway.Kill()
			}
			proxy.Cut() // discards the stalled bytes
			proxy.Set(faultproxy.ToClient, faultproxy.Conditions{})
			send.ok()
			r.await("restored", restored+1)
			if killed {
				gateway.StartAndWait()
			}
		}
	}
	for i := range stored {
		r.receives("plain", "in", fmt.Sprint(i), false)
	}
	r.receivesNothing("plain", "in")
	awaitEmpty(broker, gatewayOf(broker, r))
	r.closeIntact()
}

// sends is a session that sends numbers to its own queue, each after the previous one is confirmed.
type sends struct {
	r              *remote
	session, queue string
	sent           atomic.Int64
}

// loop sends until stop is set. Any exception fails the test.
func (s *sends) loop(t *testing.T, verb string, stop *atomic.Bool) {
	for !stop.Load() {
		c := s.r.start(s.session, verb, s.queue, s.sent.Load())
		<-c.done
		if c.class != "" {
			t.Errorf("%s: %s", c.line, c.message)
			stop.Store(true)
			return
		}
		s.sent.Add(1)
	}
}

// Programs send persistent messages without transactions. Their nodes are killed repeatedly, each time with
// answers in flight. Every send succeeds in the end, and each queue has its messages once and in order.
//
// Row 106.
func TestSendsUnderKillsAreStoredOnceInOrder(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	broker := startCluster(t)
	var all []*sends
	var programs []*remote
	var stop atomic.Bool
	var wg sync.WaitGroup
	defer wg.Wait()
	defer stop.Store(true)
	for i, n := range broker.Nodes {
		r := connected(t, proxyURI(broker, n))
		programs = append(programs, r)
		for _, verb := range []string{"send", "relay"} {
			s := &sends{r: r, session: verb, queue: verb + strconv.Itoa(i)}
			r.do(verb, "session", "auto")
			all = append(all, s)
			wg.Go(func() { s.loop(t, verb, &stop) })
		}
	}
	goOn := func() {
		t.Helper()
		for _, s := range all {
			want := s.sent.Load() + 5
			broker.Await("the sends make progress", func() bool { return s.sent.Load() >= want || stop.Load() })
		}
	}
	goOn()
	for round := range 9 {
		gateway := gatewayOf(broker, programs[round%len(programs)])
		proxy := gateway.Proxy
		proxy.Set(faultproxy.ToClient, faultproxy.Conditions{Stall: true})
		broker.Await("an answer is held", func() bool { return proxy.Queued(faultproxy.ToClient) > 0 })
		gateway.Kill()
		proxy.Cut()
		proxy.Set(faultproxy.ToClient, faultproxy.Conditions{})
		goOn()
		gateway.StartAndWait()
	}
	stop.Store(true)
	wg.Wait()
	for _, s := range all {
		for i := range s.sent.Load() {
			programs[0].receives(s.session, s.queue, strconv.FormatInt(i, 10), false)
		}
		programs[0].receivesNothing(s.session, s.queue)
		t.Logf("%s: %d", s.queue, s.sent.Load())
	}
	for _, r := range programs {
		r.closeIntact()
	}
}
