package monitoring

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"syscall"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/clients"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

const (
	stuck   = "OncemqQueueStuck"
	hung    = "OncemqConsumerHung"
	stopped = "OncemqWorkStopped"
	// backlog is more than a slow worker handles before the drill runs out of patience.
	backlog = 200
)

// oldWork has the incidents in which messages grow old or are dropped, although something seems to happen.
var oldWork = []incident{
	{"old backlog that was retried, delayed or returned", stuck, fallBehind, "Start or add consumers"},
	{"old backlog in four JMS prefetches", stuck, prefetchBacklogs, "lower their prefetch"},
	{"old message with a long back-off", stuck, backOff, "oncemq KIND retry QUEUE"},
	{"old message of one customer", "OncemqGroupFailing", failOneCustomer, "oncemq KIND retry QUEUE --group GROUP"},
	{"old backlog that has outgrown its rate", stuck, outgrowRate, "raise that limit"},
	{"old messages of a listener that never commits", stuck, neverCommit, "Start or add consumers"},
	{"old messages of DUPS_OK listeners", hung, acknowledgeLazily, "add `dupsOKBatchSize=0`"},
	{"old payment with its own stall-time", stuck, abandonPayment, "Start or add consumers"},
	{"old messages of a nightly job", stuck, awaitTheNight, "oncemq KIND update QUEUE stall-time=TIME"},
	{"old message through a rolling restart", stuck, restartDuringStall, "oncemq sub rm QUEUE SUBSCRIPTION"},
	{"dropped messages", "OncemqMessagesDropped", expireMessages, "Start a consumer"},
	{"lost share of the work", "OncemqWorkLost", loseMostOrders, "Add consumers"},
	{"stopped workers behind a failing customer", stopped, stopBehindAFailure, "Start the consumers"},
	{
		"dropped subscription", "OncemqSubscriptionExpiring", expireSubscription,
		"oncemq topic update QUEUE subscription-expiry=TIME",
	},
}

// jmsClients has one client of each protocol that JMS programs use.
var jmsClients = map[string]string{
	"qpid": clients.Qpid, "artemis": clients.NewestArtemis,
	"classic": clients.NewestActiveMQ, "openmq": clients.NewestOpenMQ,
}

// jms starts DrillClient.java, at a node that does not answer the commands.
func (d drill) jms(client, part, address string, settings ...string) *clients.Program {
	args := append([]string{"DrillClient", d.c.Nodes[1].AMQP, part, address}, settings...)
	program := clients.Start(d, jmsClients[client], args...)
	program.Expect("started")
	return program
}

// prefetchAll fills a queue, and gives each message to a worker that then leaves.
func (d drill) prefetchAll(queue string, handle func(*oncemq.Delivery) error) {
	d.send(queue, backlog)
	in := d.receiver(queue, nil, &oncemq.ReceiverOptions{Prefetch: backlog})
	for range backlog {
		delivery, err := in.Receive(d.context())
		testkit.Must(d, err)
		testkit.Must(d, handle(delivery))
	}
	testkit.Must(d, in.Close(d.context()))
}

func fallBehind(d drill) planted {
	d.run(fmt.Sprint("oncemq policy set retried redelivery-delay=", 2*minute))
	d.prefetchAll("retried", func(x *oncemq.Delivery) error { return x.Fail(d.context(), errors.New("no database")) })
	d.prefetchAll("returned", func(*oncemq.Delivery) error { return nil })
	out := d.sender("postponed")
	for range backlog {
		testkit.Must(d, out.Send(d.context(), &oncemq.Message{DeliveryDelay: minute}))
	}
	queues := []string{"retried", "returned", "postponed"}
	for _, queue := range queues {
		d.keepHandling(d.receiver(queue, nil, &oncemq.ReceiverOptions{Prefetch: 1}), func() { cluster.Hold(minute) })
	}
	return planted{object: "retried", culprit: "behind", byHand: func() {
		for _, queue := range queues {
			d.awaitAlert(stuck, queue)
			d.keepWorking(queue, func() {})
		}
	}}
}

func prefetchBacklogs(d drill) planted {
	workers := map[string]*clients.Program{}
	for client := range jmsClients {
		workers["prefetched."+client] = d.jms(client, "slow", "prefetched."+client)
	}
	for queue := range workers {
		d.send(queue, backlog)
	}
	return planted{object: "prefetched.qpid", culprit: "prefetch", byHand: func() {
		for queue, worker := range workers {
			d.awaitAlert(stuck, queue)
			worker.Kill()
			d.keepWorking(queue, func() {})
		}
	}}
}

func backOff(d drill) planted {
	d.run(fmt.Sprint("oncemq policy set claims max-failures=0 redelivery-delay=", 10*minute))
	d.send("claims", 1)
	in := d.receiver("claims", nil, nil)
	var repaired atomic.Bool
	d.repeat(func(ctx context.Context) {
		switch delivery, err := in.Receive(ctx); {
		case err != nil:
			<-ctx.Done()
		case repaired.Load():
			_ = delivery.Accept(ctx) // after a failure, the message comes again
		default:
			_ = delivery.Fail(ctx, errors.New("no such policy"))
		}
	})
	return planted{object: "claims", culprit: "no such policy", byHand: func() { repaired.Store(true) }}
}

func failOneCustomer(d drill) planted {
	d.run("oncemq queue create hooks redelivery-delay=1h")
	d.run("oncemq msg send hooks first --group acme")
	d.run("oncemq msg send hooks second --group acme")
	in := d.receiver("hooks", nil, nil)
	delivery, err := in.Receive(d.context())
	testkit.Must(d, err)
	testkit.Must(d, delivery.Fail(d.context(), errors.New("its server is down")))
	testkit.Must(d, in.Close(d.context()))
	d.keepSending("hooks", minute/4, oncemq.Message{})
	d.keepWorking("hooks", func() {})
	return planted{object: "hooks", culprit: "its server is down", words: []string{"GROUP", "acme"}, byHand: func() {
		cluster.Hold(8 * minute) // until the other alerts about old messages would fire
		if all := d.firing(); len(all) != 1 {
			d.Error("one customer raises", all)
		}
	}}
}

func outgrowRate(d drill) planted {
	d.run("oncemq queue create mails max-rate=2/s")
	d.keepWorking("mails", func() {})
	d.send("mails", backlog)
	return planted{object: "mails", culprit: "max-rate is 2/s", byHand: func() {
		d.run("oncemq queue update mails max-rate=1000/s")
	}}
}

func neverCommit(d drill) planted {
	listener := d.jms("qpid", "uncommitted", "bookings")
	d.keepSending("bookings", minute/4, oncemq.Message{})
	return planted{object: "bookings", culprit: "commit", byHand: func() {
		listener.Kill()
		d.keepWorking("bookings", func() {})
	}}
}

// lazyListeners are healthy, but acknowledge only full batches. curedPart and curedSettings follow the runbook.
var lazyListeners = []struct {
	client, kind, address, curedPart string
	curedSettings                    []string
}{
	{"artemis", "queue", "ticks", "lazy", []string{"dupsOKBatchSize=0"}},
	{"artemis", "topic", "topic://quotes", "lazy", []string{"dupsOKBatchSize=0"}},
	{"classic", "topic", "topic://rates", "prompt", nil},
}

// acknowledgeLazily is a false alarm that the broker cannot avoid, so why must name the possibility.
func acknowledgeLazily(d drill) planted {
	var programs []*clients.Program
	for _, l := range lazyListeners {
		programs = append(programs, d.jms(l.client, "lazy", l.address))
		d.send(l.address, 20)
	}
	return planted{object: "ticks", culprit: "dupsOKBatchSize=0", byHand: func() {
		for i, l := range lazyListeners {
			name := strings.TrimPrefix(l.address, "topic://")
			d.awaitAlert(hung, name)
			d.says("oncemq "+l.kind+" why "+name, "DUPS_OK")
			programs[i].Wait()
			d.jms(l.client, l.curedPart, l.address, l.curedSettings...)
		}
	}}
}

func abandonPayment(d drill) planted {
	d.run(fmt.Sprint("oncemq policy set payments stall-time=", minute))
	d.send("payments", 1)
	return planted{object: "payments", culprit: "no consumer", byHand: d.takes("payments")}
}

func awaitTheNight(d drill) planted {
	d.send("reports", 2) // one stays, so only the policy can end the alert
	return planted{object: "reports", culprit: "no consumer", words: []string{"TIME", "1d"}, resumed: d.takes("reports")}
}

func restartDuringStall(d drill) planted {
	d.subscribe("letters", "printer")
	d.send("topic://letters", 1)
	return planted{object: "letters::printer", culprit: `subscription "printer"`, byHand: func() {
		before, critical := d.awaitAlert(stuck, "letters::printer"), d.awaitAlert(stopped, "letters::printer")
		for _, n := range d.c.Nodes {
			n.Stop(syscall.SIGTERM)
			n.StartAndWait()
		}
		cluster.Hold(5 * minute) // longer than the ranges that bridge a failover
		for _, a := range []alert{before, critical} {
			if after := d.awaitAlert(a.Labels["alertname"], "letters::printer"); after.ActiveAt != a.ActiveAt {
				d.Error("the restart has resolved", a.text())
			}
		}
		for _, a := range d.firing() {
			if a.Labels["queue"] == "letters" && a.text() != before.text() && a.text() != critical.text() {
				d.Error("another alert fires:", a.text())
			}
		}
	}}
}

func expireMessages(d drill) planted {
	d.run(fmt.Sprint("oncemq policy set codes default-ttl=", minute))
	d.keepSending("codes", minute/4, oncemq.Message{})
	return planted{object: "codes", culprit: "expir", byHand: func() { d.catchUp("codes") }}
}

// catchUp starts a worker, and gives it enough to outweigh the losses, whose window the drill cannot shorten.
func (d drill) catchUp(queue string) {
	d.keepWorking(queue, func() {})
	d.send(queue, 1000)
}

func loseMostOrders(d drill) planted {
	d.run(fmt.Sprint("oncemq policy set orders dead-letter-address=Dead expiry-address=Dead default-ttl=", minute))
	d.keepSending("orders", minute/4, oncemq.Message{})
	d.keepHandling(d.receiver("orders", nil, &oncemq.ReceiverOptions{Prefetch: 1}), func() { cluster.Hold(minute) })
	return planted{object: "orders", culprit: "has lost", byHand: func() { d.catchUp("orders") }}
}

func stopBehindAFailure(d drill) planted {
	d.run("oncemq queue create invoices groups=serial retry-for=1h")
	d.run("oncemq msg send invoices frozen --group frozen")
	in := d.receiver("invoices", nil, nil)
	delivery, err := in.Receive(d.context())
	testkit.Must(d, err)
	testkit.Must(d, delivery.Fail(d.context(), errors.New("the account is frozen")))
	testkit.Must(d, in.Close(d.context()))
	d.awaitAlert(stuck, "invoices")
	for _, a := range d.firing() {
		if a.Labels["alertname"] == stopped {
			d.Error("a retry raises", a.text())
		}
	}
	d.send("invoices", 1)
	return planted{
		object: "invoices", culprit: "no work has been finished", byHand: func() { d.keepWorking("invoices", func() {}) },
	}
}

func expireSubscription(d drill) planted {
	d.run(fmt.Sprint("oncemq policy set stock stall-time=1d subscription-expiry=", 24*minute))
	d.subscribe("stock", "depot")
	d.send("topic://stock", 1)
	return planted{
		object: "stock::depot", culprit: `subscription "depot"`, words: []string{"TIME", "7d"},
		resumed: func() { d.says("oncemq sub ls", "depot") },
	}
}
