package faults

import (
	"crypto/rand"
	"encoding/base64"
	"strings"
	"testing"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/testkit"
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
		open = append(open, sc.beginWithLargeProperties(topic, messages))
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
		receiver, err := s.NewReceiver(sc.ctx, "topic://"+wildcard, &oncemq.ReceiverOptions{
			Subscription: &oncemq.Subscription{Name: wildcard, Durable: true, Shared: true, Global: true},
		})
		testkit.Must(sc.tb, err)
		testkit.Must(sc.tb, receiver.Close(sc.ctx))
		wildcards = append(wildcards, wildcard)
	}
	return wildcards
}

// beginWithLargeProperties returns an open transaction whose messages each have a random property of 4,000 bytes.
func (sc *Scenario) beginWithLargeProperties(topic string, messages int) *oncemq.Tx {
	s := sc.session(sc.urls(0))
	sender, err := s.NewSender(sc.ctx, "topic://"+topic, nil)
	testkit.Must(sc.tb, err)
	tx, err := s.Begin(sc.ctx)
	testkit.Must(sc.tb, err)
	noise := make([]byte, 3000)
	for range messages {
		_, _ = rand.Read(noise) // never fails
		m := &oncemq.Message{Properties: map[string]any{"noise": base64.StdEncoding.EncodeToString(noise)}}
		testkit.Must(sc.tb, tx.Send(sc.ctx, sender, m))
	}
	return tx
}
