package compat

import (
	"context"
	"regexp"
	"testing"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// The patterns are what released programs look for. They are spelled out here, so that no change of a constant passes.
func TestTextsThatClientsParseAreKept(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 1)
	ctx, cancel := context.WithTimeout(t.Context(), hangTimeout)
	defer cancel()
	open := func() (*oncemq.Client, *oncemq.Session) {
		client := c.Dial(c.URLs(), &oncemq.Config{Failover: oncemq.Failover{Silence: testkit.Patience}})
		s, err := client.OpenSession(ctx, nil)
		check(t, err)
		return client, s
	}
	pin := func(readers string, err error, pattern string) {
		t.Helper()
		if err == nil || !regexp.MustCompile(pattern).MatchString(err.Error()) {
			t.Errorf("%s look for %s, but the error is: %v", readers, pattern, err)
		}
	}
	_, s := open()
	sendInTx := func(queue string, count, size int) error {
		return s.InTx(ctx, func(tx *oncemq.Tx) (err error) {
			for n := 0; n < count && err == nil; n++ {
				err = tx.SendTo(ctx, queue, &oncemq.Message{Value: make([]byte, size)})
			}
			return err
		})
	}

	_, err := s.NewSender(ctx, "temp-queue:gone", nil)
	pin("Go and Python", err, `^[^"]*"temp-queue:gone"`)

	owner, ownersSession := open()
	replies, err := ownersSession.NewReceiver(ctx, "", &oncemq.ReceiverOptions{Temporary: true})
	check(t, err)
	toOwner, err := s.NewSender(ctx, replies.Address(), nil)
	check(t, err)
	check(t, owner.Close(ctx))
	_, err = s.NewSender(ctx, "after-the-detach", nil)
	check(t, err)
	pin("Go and Python", toOwner.Send(ctx, oncemq.NewText("late")), `^[^"]*"temp-queue:`)

	cluster.CLI(t, c.Nodes[0].Admin, "", "topic", "create", "news")
	_, err = s.NewReceiver(ctx, "queue://news", nil)
	pin("bridges", err, `is a topic, not a queue$`)

	cluster.CLI(t, c.Nodes[0].Admin, "", "queue", "create", "small", "max-messages=1")
	err = sendInTx("small", 2, 1)
	pin("the services of Go, and the released ones of Python and Node.js", err, `"small" is full`)
	pin("Go, which cuts off the start, and msg import", err, `oncemq: resource limit: the queue`)

	pin("Go and bridges", sendInTx("large", 65, 1<<20), `together are: too large$`)
}
