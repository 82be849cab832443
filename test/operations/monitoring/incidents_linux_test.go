package monitoring

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

const raiseLimit = "oncemq KIND update QUEUE max-messages=LIMIT"

var incidents = []incident{
	{"hung Go worker", "OncemqConsumerHung", hangGoWorker, "oncemq KIND update QUEUE settle-timeout=TIME"},
	{"hung STOMP worker", "OncemqConsumerHung", hangSTOMPWorker, "oncemq conn close CONNECTION"},
	{"queue near its limit", "OncemqQueueNearlyFull", nearlyFill, raiseLimit},
	{"full queue that holds", "OncemqQueueFull", fillQueue("held", "max-messages=10 when-full=hold"), raiseLimit},
	{"full queue that refuses", "OncemqQueueFull", fillQueue("refused", "max-bytes=10KiB"), "oncemq queue purge QUEUE"},
	{"full topic", "OncemqQueueFull", fillTopic("prices", "prices"), "oncemq sub purge QUEUE SUBSCRIPTION"},
	{"full wildcard", "OncemqQueueFull", fillTopic("sales.eu", "sales.*"), "oncemq sub rm QUEUE SUBSCRIPTION"},
	{"absent subscriber", "OncemqQueueStuck", abandonSubscription, "oncemq sub rm QUEUE SUBSCRIPTION"},
	{"absent worker", "OncemqQueueStuck", abandonQueue, "Start or add consumers"},
	{"poison message", "OncemqDeadLetters", poison, "oncemq dlq retry QUEUE"},
	{"poison message with a policy's target", "OncemqDeadLetters", poisonElsewhere, "oncemq dlq retry QUEUE"},
	{"looping message", "OncemqMessageLooping", loop, "oncemq KIND update QUEUE max-failures=10"},
	{"full paused queue", "OncemqQueueFull", fillPaused, "end a pause"},
	{"blocked outbox", "OncemqOutboxBlocked", blockOutbox, "oncemq queue create QUEUE"},
	{"one node down", "OncemqNodeDown", stopNodes(1), "start it again"},
	{"two nodes down", "OncemqClusterDown", stopNodes(2), "Start the stopped nodes"},
	{"broken link between followers", "OncemqPeerDown", breakLink, "Repair the network"},
	{"forgotten drain", "OncemqNodeDrained", drain, "oncemq cluster undrain --admin NODE"},
	{"full disks", "OncemqQueueHeldBack", fillDisks, "oncemq queue purge QUEUE"},
}

// takes returns a function that waits for a message of a queue, and accepts it.
func (d drill) takes(queue string) func() {
	return func() {
		delivery, err := d.receiver(queue, nil, nil).Receive(d.context())
		testkit.Must(d, err)
		testkit.Must(d, delivery.Accept(d.context()))
	}
}

func hangGoWorker(d drill) planted {
	d.send("jobs", 1)
	_, err := d.receiver("jobs", &oncemq.Config{Name: "packer"}, nil).Receive(d.context())
	testkit.Must(d, err)
	return planted{object: "jobs", culprit: `"packer"`, words: []string{"TIME", "5s"}, resumed: d.takes("jobs")}
}

func hangSTOMPWorker(d drill) planted {
	worker, err := stomp(d.context(), d.c.Nodes[1], "client-id", "printer")
	testkit.Must(d, err)
	d.Cleanup(func() { _ = worker.Close() })
	worker.Put("SUBSCRIBE", nil, "id", "1", "destination", "/queue/labels", "ack", "client")
	d.send("labels", 1)
	_, err = worker.Next()
	testkit.Must(d, err)
	return planted{object: "labels", culprit: `"printer"`, resumed: d.takes("labels")}
}

func nearlyFill(d drill) planted {
	d.run("oncemq policy set filling max-messages=10")
	d.send("filling", 8)
	return planted{
		object: "filling", culprit: "8 of 10 messages", words: []string{"LIMIT", "100"},
		resumed: func() { d.keepWorking("filling", func() {}) },
	}
}

// overfill sends to an address until the test ends. The result waits until another send is accepted, and then
// starts a worker.
func (d drill) overfill(address string, every time.Duration, size int) (awaitAccepted func()) {
	payload := make([]byte, size)
	_, _ = rand.Read(payload) // it never fails
	accepted := d.keepSending(address, every, oncemq.Message{Value: payload})
	return func() {
		before := accepted.Load()
		testkit.Await(d, "a send to "+address, func() bool { return accepted.Load() > before })
		d.keepWorking(address, func() {})
	}
}

func fillPaused(d drill) planted {
	d.run("oncemq queue create halted max-messages=10")
	d.run("oncemq queue pause halted")
	return planted{
		object: "halted", culprit: "queue resume halted", resumed: d.overfill("halted", 50*time.Millisecond, 10),
		byHand: func() {
			d.run("oncemq queue resume halted")
			d.keepWorking("halted", func() {})
		},
	}
}

func fillQueue(queue, policy string) func(drill) planted {
	return func(d drill) planted {
		d.run("oncemq policy set " + queue + " " + policy)
		return planted{
			object: queue, culprit: "is full, with", words: []string{"LIMIT", "100000"},
			resumed: d.overfill(queue, 50*time.Millisecond, 1000),
		}
	}
}

// subscribe creates a durable subscription without a consumer.
func (d drill) subscribe(topic, name string) {
	options := &oncemq.ReceiverOptions{
		Subscription: &oncemq.Subscription{Name: name, Durable: true, Shared: true, Global: true},
	}
	testkit.Must(d, d.receiver("topic://"+topic, nil, options).Close(d.context()))
}

func fillTopic(topic, subscribed string) func(drill) planted {
	return func(d drill) planted {
		d.run("oncemq policy set " + subscribed + " max-messages=10 when-full=hold")
		name := "report-" + topic
		d.subscribe(subscribed, name)
		d.send("topic://"+topic, 10)
		return planted{
			object: subscribed, culprit: fmt.Sprintf("subscription %q keeps 10", name),
			words: []string{"SUBSCRIPTION", name},
			resumed: func() {
				d.send("topic://"+topic, 1)
				d.run("oncemq topic purge --yes " + topic) // or that message would be the next incident
			},
		}
	}
}

func abandonSubscription(d drill) planted {
	d.subscribe("news", "archive")
	d.send("topic://news", 1)
	return planted{object: "news::archive", culprit: `subscription "archive"`}
}

func abandonQueue(d drill) planted {
	d.send("mail", 1)
	return planted{object: "mail", culprit: "no consumer is attached", byHand: d.takes("mail")}
}

// keepFailing sends one message to a queue, and fails it until the result is called.
func (d drill) keepFailing(queue string) (repair func()) {
	d.send(queue, 1)
	in := d.receiver(queue, &oncemq.Config{Name: "billing"}, nil)
	broken, repaired := context.WithCancel(d.Context())
	d.repeat(func(ctx context.Context) {
		if delivery, err := in.Receive(broken); err == nil {
			cluster.Hold(100 * time.Millisecond)
			_ = delivery.Fail(ctx, errors.New("no such account")) // the message comes again in any case
		} else {
			<-ctx.Done()
		}
	})
	return func() {
		repaired()
		testkit.Must(d, in.Close(d.context()))
	}
}

func poison(d drill) planted {
	d.run("oncemq policy set bills max-failures=10")
	return planted{
		object: "DLQ.bills", culprit: "DLQ.bills", words: []string{"QUEUE", "DLQ.bills"},
		byHand: d.keepFailing("bills"), resumed: d.takes("bills"),
	}
}

func poisonElsewhere(d drill) planted {
	const target = "ActiveMQ.DLQ"
	d.run("oncemq policy set fines max-failures=10 dead-letter-address=" + target)
	return planted{
		object: target, culprit: target, words: []string{"QUEUE", target},
		byHand: d.keepFailing("fines"), resumed: d.takes("fines"),
	}
}

func loop(d drill) planted {
	d.run("oncemq policy set refunds max-failures=0 redelivery-delay=0")
	d.keepFailing("refunds")
	return planted{object: "refunds", culprit: `now to client "billing"`, resumed: d.takes("DLQ.refunds")}
}

// nameOf returns the name of a node that was started without one.
func nameOf(n *cluster.Node) string { return fmt.Sprint("node-", n.ID) }

// stopNodes spares the first node, which answers the commands.
func stopNodes(count int) func(drill) planted {
	return func(d drill) planted {
		stopped := d.c.Nodes[1 : 1+count]
		for _, n := range stopped {
			n.Kill()
		}
		p := planted{object: nameOf(stopped[0]), culprit: "down", words: []string{"NODE", d.c.Nodes[0].Admin}}
		if count > 1 {
			p.object, p.culprit = "No node has a leader", nameOf(stopped[1])
		}
		p.byHand = func() {
			for _, n := range stopped {
				n.Start()
			}
			for _, n := range stopped {
				n.WaitReady()
			}
		}
		return p
	}
}

func breakLink(d drill) planted {
	a, b := d.c.Follower(0), d.c.Follower(1)
	refuse := func(on bool) {
		d.c.PeerProxy(a, b).Refuse(on)
		d.c.PeerProxy(b, a).Refuse(on)
	}
	refuse(true)
	return planted{
		object: nameOf(a) + " reports this about " + nameOf(b), culprit: "cannot reach each other",
		byHand: func() { refuse(false) },
	}
}

func drain(d drill) planted {
	n := d.c.Nodes[2]
	d.run("oncemq cluster drain --admin " + n.Admin)
	return planted{object: nameOf(n), culprit: "drained"}
}

// fillDisks sends messages that leave little of a small segment unused. Larger ones would waste so much that the nodes
// reclaim it, which interrupts the shortage.
func fillDisks(d drill) planted {
	resumed := d.overfill("audit", 4*time.Millisecond, 60<<10)
	testkit.Await(d, "full disks", func() bool {
		status, err := d.c.Nodes[0].Status(d.Context())
		return err == nil && status.Capacity.Disks != "ok"
	})
	return planted{object: "audit", culprit: `"audit" uses the most`, resumed: resumed}
}
