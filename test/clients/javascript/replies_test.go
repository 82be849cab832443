package javascript

import (
	"context"
	"fmt"
	"os/exec"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
	"github.com/oncemq/oncemq/test/harness/stomp"
)

// startService answers the requests of a queue in that language, until the test ends.
func startService(t *testing.T, c *cluster.Cluster, language, queue string, workers int) {
	var cmd *exec.Cmd
	switch language {
	case "node":
		cmd = stomp.Node(t, "service.js", c.URLs(), queue, strconv.Itoa(workers))
	case "python":
		cmd = cluster.Python(t, "-B", "service.py", c.URLs(), queue, strconv.Itoa(workers))
	default:
		client, done := c.Dial(c.URLs(), nil), make(chan error)
		go func() { done <- oncemq.Consume(t.Context(), client, queue, workers, answer) }()
		t.Cleanup(func() { <-done })
		return
	}
	cmd.Stderr = t.Output()
	c.Check(cmd.Start())
	t.Cleanup(func() {
		c.Check(cmd.Process.Kill())
		_ = cmd.Wait() // it reports the kill
	})
}

func answer(ctx context.Context, tx *oncemq.Tx, d *oncemq.Delivery) error {
	out, err := tx.Session().Sender(ctx, d.Message.ReplyTo)
	if err != nil {
		return err
	}
	return tx.Send(ctx, out, oncemq.NewText("answer"))
}

func TestServicesGoOnWhileAReplyQueueIsFull(t *testing.T) {
	t.Parallel()
	for _, policy := range []string{"refuse", "hold"} {
		t.Run(policy, func(t *testing.T) {
			if policy == "refuse" {
				testkit.LongOnly(t)
			}
			t.Parallel()
			serveFullQueues(t, policy)
		})
	}
}

func serveFullQueues(t *testing.T, policy string) {
	const requests = 20
	stomp.BuildPackage(t)
	c := cluster.Start(t, 1)
	ctx, cancel := context.WithTimeout(t.Context(), 4*time.Minute)
	defer cancel()
	cluster.CLI(t, c.Nodes[0].Admin, "", "policy", "set", "#", "max-messages=1", "when-full="+policy)
	cluster.CLI(t, c.Nodes[0].Admin, "", "policy", "set", "in.#", "max-messages=1000", "max-failures=1")
	s := must(c.Dial(c.URLs(), nil).OpenSession(ctx, nil))
	send := func(to, replyTo string) {
		c.Check(must(s.Sender(ctx, to)).Send(ctx, &oncemq.Message{ReplyTo: replyTo}))
	}
	take := func(queue string, n int) {
		in := must(s.NewReceiver(ctx, queue, nil))
		for range n {
			c.Check(must(in.Receive(ctx)).Accept(ctx))
		}
	}
	stalled := []string{"queue://stalled.é."}
	if testkit.Long() {
		stalled = append(stalled, "stalled.b.", "in.routed.")
	}
	languages := []string{"go", "python", "node"}
	for _, name := range languages {
		unread := must(s.NewReceiver(ctx, "", &oncemq.ReceiverOptions{Temporary: true})).Address()
		send(unread, "")
		send("shared."+name, "")
		send("in.shared."+name, "shared."+name)
		for range requests {
			send("in."+name, unread)
		}
		send("in."+name, "other."+name)
		send("in.shared."+name, "abandoned."+name)
		send("abandoned."+name, "")
		send("in.shared."+name, "last."+name)
		startService(t, c, name, "in.shared."+name, 1)
		startService(t, c, name, "in."+name, 1)

		cluster.CLI(t, c.Nodes[0].Admin, "", "queue", "create", "stalled.copy."+name)
		cluster.CLI(t, c.Nodes[0].Admin, "", "queue", "create", "in.routed."+name)
		cluster.CLI(t, c.Nodes[0].Admin, "", "route", "add", name, "--copy",
			"--from", "in.routed."+name, "--to", "stalled.copy."+name)
		for _, caller := range stalled {
			send(caller+name, "")
			for range requests {
				send("in.many."+name, caller+name)
			}
		}
		send("in.many."+name, "served."+name)
		startService(t, c, name, "in.many."+name, 2)
	}
	for _, name := range languages {
		take("other."+name, 1)
		explained := 0
		for _, d := range receiveAll(t, s, "DLQ.in."+name, true) {
			explained += strings.Count(fmt.Sprint(d.Message.Annotations), "the caller reads no replies")
		}
		wantEqual(t, "the dead letters of "+name, explained, requests)
	}
	for _, name := range languages {
		take("served."+name, 1)
		take("shared."+name, 2)
	}
	cluster.CLI(t, c.Nodes[0].Admin, "", "policy", "set", "stalled.#", "max-messages=1000")
	for _, name := range languages {
		for _, caller := range stalled {
			take(caller+name, 1+requests)
		}
	}
	// An operator chooses whether a full queue holds up its senders, and the other choice loses no reply either.
	cluster.CLI(t, c.Nodes[0].Admin, "", "policy", "set", "abandoned.*", "when-full=dead-letter")
	for _, name := range languages {
		take("last."+name, 1)
		take("abandoned."+name, 1)
		take("DLQ.abandoned."+name, 1)
	}
}
