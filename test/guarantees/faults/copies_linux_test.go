package faults

import (
	"crypto/rand"
	"encoding/base64"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/message/forward"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// Wildcards multiply a burst of commits to twice the size of the disks, faster than those are measured. The cluster
// rolls back what does not fit, and purges then bring all space back.
//
// Row 50.
func TestCopiesForWildcardsCannotOverfillTheDisks(t *testing.T) {
	testkit.LongOnly(t)
	Need(t, "mount")
	const topic, messages = "a.b.c.d.e", 400
	sc := New(t, Options{Disks: NewTinyDisk(260 << 20)})
	sc.ctx = t.Context()
	wildcards := sc.subscribeToWildcards(topic, 20)
	var open []*oncemq.Tx
	for range 16 {
		open = append(open, sc.beginWithLargeProperties(topic, messages, oncemq.Message{}))
	}

	committed := 0
	for _, tx := range open {
		err := tx.Commit(sc.ctx)
		if err == nil {
			committed++
		} else if !strings.Contains(err.Error(), "disks") {
			t.Fatal(err)
		}
	}
	if committed == 0 || committed == len(open) {
		t.Fatalf("%d transactions have committed", committed)
	}
	for _, n := range sc.Nodes {
		n.AwaitDepth(wildcards[0], committed*messages)
		if sc.awaitStatus(n).Capacity.Waiting {
			t.Errorf("a write of node %d is waiting for space", n.ID)
		}
	}

	for _, wildcard := range wildcards {
		sc.purge(wildcard)
	}
	for _, n := range sc.Nodes {
		sc.Until(reclaimTime, "the space to come back", func() bool { return sc.awaitStatus(n).Capacity.DiskFree > 150<<20 })
	}
	sc.checkLogs()
}

// Twenty subscriptions forward a topic's backlog, which makes it larger than the disks. The broker stops in time, and
// goes on as a consumer frees space.
//
// Row 50.
func TestForwardsOfSubscriptionsWaitForDiskSpace(t *testing.T) {
	testkit.LongOnly(t)
	Need(t, "mount")
	const subscriptions, messages = 20, 4000
	for name, policy := range map[string]string{
		"expiry":   "max-ttl=1s expiry-address=DLQ.t",
		"eviction": "max-messages=1 when-full=dead-letter",
	} {
		t.Run(name, func(t *testing.T) {
			sc := New(t, Options{Disks: NewTinyDisk(260 << 20)})
			sc.ctx = t.Context()
			s := sc.session(sc.urls(0))
			for i := range subscriptions {
				testkit.Must(t, sc.subscribe(s, "t", strconv.Itoa(i)).Close(sc.ctx))
			}
			for range messages / 400 {
				testkit.Must(t, sc.beginWithLargeProperties("t", 400, oncemq.Message{}).Commit(sc.ctx))
			}
			cluster.CLI(t, sc.Leader().Admin, "", strings.Fields("policy set t "+policy)...)
			sc.awaitFullButWritable()
			sc.takeAll("DLQ.t", subscriptions*(messages-1), 100)
			sc.checkLogs()
		})
	}
}

// Row 50.
func TestScheduledCopiesWaitForDiskSpace(t *testing.T) {
	testkit.LongOnly(t)
	Need(t, "mount")
	const topic, messages = "a.b.c.d.e", 4000
	sc := New(t, Options{Disks: NewTinyDisk(260 << 20)})
	sc.ctx = t.Context()
	wildcards := sc.subscribeToWildcards(topic, 20)
	scheduled := oncemq.Message{DeliveryDelay: time.Second, Annotations: map[string]any{forward.PublishWhenDue: true}}
	testkit.Must(t, sc.beginWithLargeProperties(topic, messages, scheduled).Commit(sc.ctx))
	sc.awaitFullButWritable()
	for _, wildcard := range wildcards[1:] {
		sc.purge(wildcard)
	}
	sc.Until(reclaimTime, "the remaining copies", func() bool {
		q, _, err := sc.Leader().Queue(sc.ctx, wildcards[0])
		return err == nil && q.Depth == messages
	})
	sc.checkLogs()
}

// awaitFullButWritable waits until the disks are full and the log is at rest. No write may be waiting then.
func (sc *Scenario) awaitFullButWritable() {
	sc.Until(reclaimTime, "full disks", func() bool { return sc.awaitStatus(sc.Nodes[0]).Capacity.Cluster == "full" })
	var applied uint64
	sc.Until(reclaimTime, "the copying to stop", func() bool {
		before := applied
		applied = sc.Nodes[0].Applied()
		return applied == before
	})
	for _, n := range sc.Nodes {
		capacity := sc.awaitStatus(n).Capacity
		sc.tb.Logf("node %d has %d MiB free", n.ID, capacity.DiskFree>>20)
		if capacity.Waiting {
			sc.tb.Fatalf("a write of node %d is waiting for space", n.ID)
		}
	}
}

func (sc *Scenario) subscribe(s *oncemq.Session, topic, name string) *oncemq.Receiver {
	receiver, err := s.NewReceiver(sc.ctx, "topic://"+topic, &oncemq.ReceiverOptions{
		Subscription: &oncemq.Subscription{Name: name, Durable: true, Shared: true, Global: true},
	})
	testkit.Must(sc.tb, err)
	return receiver
}

// subscribeToWildcards creates durable subscriptions to n wildcard names that match topic, and returns those names.
func (sc *Scenario) subscribeToWildcards(topic string, n int) (wildcards []string) {
	s := sc.session(sc.urls(0))
	for i := 1; i <= n; i++ {
		words := strings.Split(topic, ".")
		for bit := range words {
			if i>>bit&1 != 0 {
				words[bit] = "*"
			}
		}
		wildcard := strings.Join(words, ".")
		testkit.Must(sc.tb, sc.subscribe(s, wildcard, wildcard).Close(sc.ctx))
		wildcards = append(wildcards, wildcard)
	}
	return wildcards
}

// beginWithLargeProperties returns an open transaction that sends m, each time with a random property of 4,000 bytes.
func (sc *Scenario) beginWithLargeProperties(topic string, messages int, m oncemq.Message) *oncemq.Tx {
	s := sc.session(sc.urls(0))
	sender, err := s.NewSender(sc.ctx, "topic://"+topic, nil)
	testkit.Must(sc.tb, err)
	tx, err := s.Begin(sc.ctx)
	testkit.Must(sc.tb, err)
	noise := make([]byte, 3000)
	for range messages {
		_, _ = rand.Read(noise) // never fails
		m.Properties = map[string]any{"noise": base64.StdEncoding.EncodeToString(noise)}
		testkit.Must(sc.tb, tx.Send(sc.ctx, sender, &m))
	}
	return tx
}
