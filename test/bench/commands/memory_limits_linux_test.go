package commands

import (
	"context"
	"flag"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

var (
	limitsNodes     = flag.Int("limits.nodes", 3, "the number of nodes in BenchmarkPeakMemoryOfLimits")
	limitsWildcards = flag.Int("limits.wildcards", 20, "the number of wildcards in BenchmarkPeakMemoryOfLimits, up to 100")
)

const pricesTopic = "prices.eu.de.berlin.food.fruit.pears"

// BenchmarkPeakMemoryOfLimits does the largest operation of each kind while wildcards, a route, subscriptions, dead
// letters and history all multiply it. It reports the highest peak of any node. Run it with -benchtime 1x.
func BenchmarkPeakMemoryOfLimits(b *testing.B) {
	for _, product := range []struct {
		name string
		run  func(r *limitsRig)
	}{
		{"transaction", (*limitsRig).commitTwice},
		{"prepared", (*limitsRig).prepareAndCommit},
		{"restart", (*limitsRig).applyAfterRestart},
		{"sends", (*limitsRig).flood},
		{"purge", (*limitsRig).purge},
		{"expiry", (*limitsRig).expire},
		{"rejection", (*limitsRig).reject},
		{"replay", (*limitsRig).replay},
	} {
		for _, propertyBytes := range []int{128, 64 << 10} {
			b.Run(fmt.Sprintf("%s/%dB", product.name, propertyBytes), func(b *testing.B) {
				r := startLimitsRig(b, propertyBytes)
				product.run(r)
				r.report()
			})
		}
	}
}

// limitsRig is a cluster with a topic that wildcards match. Each has a plain subscription and one with a selector. A
// route copies the topic's messages to the queue audit. All addresses keep a history, and forward what expires.
type limitsRig struct {
	*cluster.Cluster
	b         *testing.B
	ctx       context.Context
	client    *oncemq.Client
	session   *oncemq.Session
	wildcards []string
	padding   string // makes up most of a message's properties
}

func startLimitsRig(b *testing.B, propertyBytes int) *limitsRig {
	flags := []string{fmt.Sprintf("--memory=%dMiB", *memoryMiB)}
	ctx, cancel := context.WithTimeout(b.Context(), 10*time.Minute)
	b.Cleanup(cancel)
	r := &limitsRig{b: b, ctx: ctx, padding: strings.Repeat("x", propertyBytes)}
	r.Cluster = cluster.StartWith(b, localcluster.Config{Dir: b.TempDir(), Nodes: *limitsNodes, Flags: flags})
	r.cli("policy set # history=1h expiry-address=expired")
	r.cli("topic create " + pricesTopic)
	r.cli("queue create audit")
	r.cli("route add audit --copy --to audit --from " + pricesTopic)
	r.client = r.Dial("amqp://"+r.Nodes[0].AMQP, &oncemq.Config{
		ClientID: "limits", IdleTimeout: 5 * time.Minute, Failover: oncemq.Failover{Silence: 5 * time.Minute},
	})
	var err error
	r.session, err = r.client.OpenSession(b.Context(), nil)
	r.Check(err)
	for i := 1; i <= *limitsWildcards; i++ {
		words := strings.Split(pricesTopic, ".")
		for bit := range words {
			if i>>bit&1 != 0 {
				words[bit] = "*"
			}
		}
		r.subscribe(strings.Join(words, "."))
	}
	return r
}

func (r *limitsRig) cli(line string) { cluster.CLI(r.b, r.Nodes[0].Admin, "", strings.Fields(line)...) }

func (r *limitsRig) subscribe(wildcard string) {
	r.wildcards = append(r.wildcards, wildcard)
	for i, selector := range []string{"", "region = 'EU'"} {
		receiver, err := r.session.NewReceiver(r.ctx, "topic://"+wildcard, &oncemq.ReceiverOptions{
			Selector: selector, Subscription: &oncemq.Subscription{Name: fmt.Sprint(wildcard, i), Durable: true},
		})
		r.Check(err)
		r.Check(receiver.Close(r.ctx))
	}
}

func (r *limitsRig) message(i int) *oncemq.Message {
	return &oncemq.Message{
		Data: []byte("pears 1.08"), ID: fmt.Sprintf("%08d", i), Properties: map[string]any{"region": "EU", "pad": r.padding},
	}
}

func (r *limitsRig) sender(address string) *oncemq.Sender {
	sender, err := r.session.Sender(r.ctx, address)
	r.Check(err)
	return sender
}

// mostSends returns how many messages a node collects for one transaction.
func (r *limitsRig) mostSends() int {
	const overhead = 256 + 96 // of an operation, and the rest of a message
	return min(command.MaxTxOperations, min(*memoryMiB<<20/8, command.MaxTxBytes)/(len(r.padding)+overhead))
}

// largest calls try with n, and then with the number that each refusal names, until it passes. It returns that number.
func (r *limitsRig) largest(n int, try func(tx *oncemq.Tx, n int) error) int {
	for {
		tx, err := r.session.Begin(r.ctx)
		r.Check(err)
		if err = try(tx, n); err == nil {
			r.b.ReportMetric(float64(n), "messages")
			return n
		}
		_, number, _ := strings.Cut(err.Error(), " only ")
		if _, unknown := fmt.Sscan(number, &n); unknown != nil {
			r.b.Fatal(err)
		}
		n -= n / 500 // the state grows a little with each attempt
	}
}

// publish sends the largest transaction to the topic, and returns its size. With an xid, it only prepares it.
func (r *limitsRig) publish(xid oncemq.XID) int {
	const perCopy = 256 // less than a copy needs besides its properties, so the first attempt is too large
	tooMany := *memoryMiB << 20 / (len(r.wildcards) * (len(r.padding) + perCopy))
	sender := r.sender("topic://" + pricesTopic)
	return r.largest(min(tooMany, r.mostSends(), command.MaxTxOperations/2), func(tx *oncemq.Tx, n int) error {
		for i := range n {
			r.Check(tx.Send(r.ctx, sender, r.message(i)))
		}
		if xid != "" {
			return tx.Prepare(r.ctx, xid)
		}
		return tx.Commit(r.ctx)
	})
}

// sendEach sends n messages outside a transaction, as fast as it can.
func (r *limitsRig) sendEach(address string, n int) {
	sender := r.sender(address)
	var receipts []*oncemq.Receipt
	for i := range n {
		receipt, err := sender.SendAsync(r.ctx, r.message(i))
		r.Check(err)
		receipts = append(receipts, receipt)
	}
	for _, receipt := range receipts {
		r.Check(receipt.Wait(r.ctx))
	}
	r.b.ReportMetric(float64(n), "messages")
}

// awaitDepth waits until some addresses have a depth on every node.
func (r *limitsRig) awaitDepth(depth int, addresses ...string) {
	for _, n := range r.Nodes {
		for _, address := range addresses {
			for {
				q, _, err := n.Queue(r.ctx, address)
				if err == nil && int(q.Depth) == depth {
					break
				}
				if r.ctx.Err() != nil {
					r.b.Fatalf("%s has %d messages on node %d, want %d: %v", address, q.Depth, n.ID, depth, err)
				}
				cluster.Hold(200 * time.Millisecond)
			}
		}
	}
}

// restartNodes makes the peaks leave out all earlier work.
func (r *limitsRig) restartNodes() {
	r.StopAll(syscall.SIGTERM)
	r.StartAll()
}

func (r *limitsRig) report() {
	highest := r.Nodes[0]
	for _, n := range r.Nodes {
		if peakMiB(r.b, n.PID()) > peakMiB(r.b, highest.PID()) {
			highest = n
		}
	}
	reportPeak(r.b, "highest", highest)
}

func (r *limitsRig) commitTwice() { r.awaitDepth(r.publish("")+r.publish(""), r.wildcards...) }

func (r *limitsRig) prepareAndCommit() {
	n := r.publish("largest")
	r.Check(r.client.CommitPrepared(r.ctx, "largest"))
	r.awaitDepth(n, r.wildcards...)
}

// applyAfterRestart has a node apply two of the largest transactions in a row while it starts.
func (r *limitsRig) applyAfterRestart() {
	if len(r.Nodes) == 1 {
		r.b.Skip("it needs a follower")
	}
	r.Nodes[1].Kill()
	n := r.publish("") + r.publish("")
	r.Nodes[1].StartAndWait()
	r.awaitDepth(n, r.wildcards...)
}

func (r *limitsRig) flood() {
	n := r.mostSends() * 4 / len(r.wildcards)
	r.sendEach("topic://"+pricesTopic, n)
	r.awaitDepth(n, r.wildcards...)
}

func (r *limitsRig) purge() {
	r.awaitDepth(r.publish(""), r.wildcards...)
	r.restartNodes()
	r.cli("queue purge --yes audit")
	for _, wildcard := range r.wildcards {
		r.cli("topic purge --yes " + wildcard)
	}
	r.awaitDepth(0, append(r.wildcards, "audit")...)
}

func (r *limitsRig) expire() {
	n := r.publish("")
	r.awaitDepth(n, r.wildcards...)
	r.restartNodes()
	r.cli("policy set *.*.# max-ttl=1 --yes")
	r.awaitDepth(2*n*len(r.wildcards), "expired")
}

// reject turns as many messages as one transaction can into dead letters, and so into records.
func (r *limitsRig) reject() {
	n := min(command.MaxTxOperations, 2*r.mostSends())
	r.sendEach("audit", n)
	receiver, err := r.session.NewReceiver(r.ctx, "audit", &oncemq.ReceiverOptions{Prefetch: max(2, n/100)})
	r.Check(err)
	n = r.largest(n, func(tx *oncemq.Tx, n int) error {
		for range n {
			d, err := receiver.Receive(r.ctx)
			r.Check(err)
			r.Check(tx.Reject(d, "wrong price"))
		}
		return tx.Commit(r.ctx)
	})
	r.awaitDepth(n, "DLQ.audit")
}

// replay sends a history to one subscription of a wildcard.
func (r *limitsRig) replay() {
	n := min(command.MaxTxOperations, 4*r.mostSends())
	r.sendEach("audit", n)
	r.cli("queue purge --yes audit")
	r.awaitDepth(n, command.HistoryName("audit"))
	r.restartNodes()
	to := r.wildcards[0]
	r.cli(fmt.Sprintf("msg replay audit --yes --since 1h --partial --reason purged --to %s::%s0", to, to))
	r.awaitDepth(n, to)
}
