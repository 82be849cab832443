package admin

import (
	"context"
	"fmt"
	"net"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
	"github.com/oncemq/oncemq/test/harness/stompconn"
)

// incident is work that a test stops, and that a command of "why" must let go on.
type incident struct {
	*testing.T
	c   *cluster.Cluster
	ctx context.Context
	s   *oncemq.Session
	// beforeWhy, if not nil, keeps the incident going.
	beforeWhy func()
}

func TestAdviceOfWhyLetsTheWorkGoOn(t *testing.T) {
	t.Parallel()
	c := cluster.StartWith(t, localcluster.Config{
		Dir: t.TempDir(), Nodes: 1, Flags: []string{"--stall-time=1s", "--metrics-queues=0"},
	})
	cases := map[string]func(incident){
		"a hung STOMP client loses its connection": closeHungClient,
		"a hung Go client gets a settle-timeout":   timeOutHungClient,
		"a looping message becomes a dead letter":  deadLetterLoopingMessage,
		"a paused subscription is resumed":         resumeSubscription,
		"a paused queue is resumed":                resumeQueue,
		"a failing group is moved aside in order":  moveGroupAside,
		"an operator gives up in a paused queue":   giveUpInPausedQueue,
		"an exclusive queue is freed":              giveUpInExclusiveQueue,
		"a quota is raised":                        raiseQuota,
	}
	for i, verb := range []string{"queue update", "queue purge"} {
		for _, policy := range []string{"max-messages=3 when-full=hold", "max-bytes=3500 when-full=refuse"} {
			cases[verb+" with "+policy] = func(x incident) { cureFullQueue(x, fmt.Sprint(policy[4:9], i), policy, verb) }
		}
	}
	for i, verb := range []string{"topic update", "sub purge", "sub rm"} {
		cases[verb+" for a topic"] = func(x incident) { cureFullTopic(x, fmt.Sprint("direct", i), ".eu", verb) }
		cases[verb+" for a wildcard"] = func(x incident) { cureFullTopic(x, fmt.Sprint("wild", i), ".*", verb) }
	}
	for name, play := range cases {
		t.Run(name, func(t *testing.T) {
			x := incident{T: t, c: c, ctx: limited(t)}
			x.s = x.session(nil)
			play(x)
		})
	}
}

func (x incident) must(err error) {
	x.Helper()
	if err != nil {
		x.Fatal(err)
	}
}

func (x incident) session(cfg *oncemq.Config) *oncemq.Session {
	s, err := x.c.Dial(x.c.URLs(), cfg).OpenSession(x.ctx, nil)
	x.must(err)
	return s
}

func (x incident) receiver(s *oncemq.Session, address string, options *oncemq.ReceiverOptions) *oncemq.Receiver {
	r, err := s.NewReceiver(x.ctx, address, options)
	x.must(err)
	return r
}

func (x incident) receive(r *oncemq.Receiver) *oncemq.Delivery {
	d, err := r.Receive(x.ctx)
	x.must(err)
	return d
}

func (x incident) send(address string, count int) {
	x.Helper()
	out := newSender(x.T, x.s, address)
	for range count {
		x.must(out.Send(x.ctx, oncemq.NewText(strings.Repeat("x", 1000))))
	}
}

// awaitWhy returns the first answer of why that names the culprit.
func (x incident) awaitWhy(why, culprit string) (text string) {
	x.Helper()
	testkit.Await(x, why+" names "+culprit, func() bool {
		if x.beforeWhy != nil {
			x.beforeWhy()
		}
		text = run(x.T, x.c, why)
		return strings.Contains(text, culprit)
	})
	return text
}

// follow waits until why names the culprit, and runs its command with that verb in a shell.
func (x incident) follow(why, culprit, verb string) {
	x.Helper()
	text := x.awaitWhy(why, culprit)
	line := regexp.MustCompile(`(?m)oncemq ` + verb + ` .*$`).FindString(text)
	if line == "" {
		x.Fatalf("%s does not advise %s:\n%s", why, verb, text)
	}
	if strings.HasSuffix(verb, " purge") || strings.HasSuffix(verb, " rm") {
		line += " --yes" // the advice is for a terminal, where the command asks
	}
	script := `oncemq() { "$0" "$1" "$2" --admin "$node" "${@:3}"; }; node=$1; ` + line
	out, err := exec.CommandContext(x.ctx, "bash", "-c", script, cluster.Binary(x), x.c.Nodes[0].Admin).CombinedOutput()
	if err != nil {
		x.Fatalf("%s: %v\n%s", line, err, out)
	}
}

func cureFullQueue(x incident, queue, policy, verb string) {
	run(x.T, x.c, "policy set "+queue+" "+policy)
	x.send(queue, 3)
	wantText(x.T, run(x.T, x.c, "status"), fmt.Sprintf("needs attention: queue %q is full", queue))
	wantText(x.T, run(x.T, x.c, "top --once --every 1ms -o json"), fmt.Sprintf(`"reason":"full","address":%q`, queue))
	_, metrics := fetch(x.T, x.c, "/metrics")
	wantText(x.T, string(metrics), fmt.Sprintf(`oncemq_attention{kind="queue",queue=%q,reason="full"`, queue))
	x.follow("queue why "+queue, "is full, with", verb)
	x.send(queue, 1)
}

func cureFullTopic(x incident, prefix, subscribed, verb string) {
	run(x.T, x.c, "policy set "+prefix+".# max-messages=3 when-full=hold")
	absent := &oncemq.Subscription{Name: "it's " + prefix, Durable: true, Shared: true, Global: true}
	x.must(x.receiver(x.s, "topic://"+prefix+subscribed, &oncemq.ReceiverOptions{Subscription: absent}).Close(x.ctx))
	topic := "topic://" + prefix + ".eu"
	healthy := x.receiver(x.s, topic, nil)
	for range 3 {
		x.send(topic, 1)
		x.must(x.receive(healthy).Accept(x.ctx))
	}
	x.follow("topic why "+prefix+".eu", fmt.Sprintf("subscription %q keeps 3 messages", absent.Name), verb)
	x.send(topic, 1)
	x.receive(healthy)
}

func resumeSubscription(x incident) {
	run(x.T, x.c, "policy set news max-messages=1")
	r := x.receiver(x.s, "topic://news",
		&oncemq.ReceiverOptions{Subscription: &oncemq.Subscription{Name: "feed", Shared: true}})
	run(x.T, x.c, "sub pause news feed")
	x.send("topic://news", 1)
	x.follow("topic why news", "is paused", "sub resume")
	x.receive(r)
}

func resumeQueue(x incident) {
	x.send("it's;paused", 1)
	run(x.T, x.c, "queue pause it's;paused")
	x.follow("queue why it's;paused", "it is paused", "queue resume")
	x.receive(x.receiver(x.s, "it's;paused", nil))
}

func raiseQuota(x incident) {
	run(x.T, x.c, "user add anna --role client --password-file -")
	run(x.T, x.c, "limit set anna stored-bytes=1500")
	_, x.s = openSession(x.T, x.c, 0, "anna", "a")
	x.send("mail", 1)
	wantText(x.T, newSender(x.T, x.s, "mail").Send(x.ctx, oncemq.NewText(strings.Repeat("x", 1000))), "quota")
	x.follow("queue why mail", `sends of user "anna"`, "limit set")
	x.send("mail", 1)
}

func closeHungClient(x incident) {
	socket, err := new(net.Dialer).DialContext(x.ctx, "tcp", x.c.Nodes[0].AMQP)
	x.must(err)
	defer func() { _ = socket.Close() }()
	hung, err := stompconn.Open(socket, "client-id", "labels-7")
	x.must(err)
	hung.Put("SUBSCRIBE", nil, "id", "1", "destination", "/queue/labels", "ack", "client")
	x.send("labels", 1)
	_, err = hung.Next()
	x.must(err)
	x.follow("queue why labels", `client "labels-7"`, "conn close")
	x.receive(x.receiver(x.s, "labels", nil))
}

func timeOutHungClient(x incident) {
	x.send("jobs", 1)
	x.receive(x.receiver(x.session(&oncemq.Config{Name: "packer", ClientID: "packer-7"}), "jobs", nil))
	other := x.receiver(x.s, "jobs", nil)
	x.awaitWhy("queue why jobs", `(ID "packer-7")`)
	x.follow("queue why jobs", `client "packer" at 127.0.0.1:`, "queue update")
	x.receive(other)
}

func deadLetterLoopingMessage(x incident) {
	run(x.T, x.c, "policy set bills max-failures=0 redelivery-delay=0")
	x.send("bills", 1)
	r := x.receiver(x.s, "bills", nil)
	d := x.receive(r)
	x.beforeWhy = func() {
		for range 10 {
			x.must(d.Fail(x.ctx, net.ErrClosed))
			d = x.receive(r)
		}
	}
	x.follow("queue why bills", `a message in queue "bills" has been delivered`, "queue update")
	x.must(d.Fail(x.ctx, net.ErrClosed))
	x.receive(x.receiver(x.s, "DLQ.bills", nil))
}

// haltGroup sends two messages of one group and one of another, and lets the first fail. It returns their consumer.
func (x incident) haltGroup(queue, settings string) *oncemq.Receiver {
	run(x.T, x.c, "queue create "+queue+" groups=serial "+settings)
	for _, message := range []string{"first --group o'neil", "second --group o'neil", "other --group smith"} {
		run(x.T, x.c, "msg send "+queue+" "+message)
	}
	r := x.receiver(x.s, queue, &oncemq.ReceiverOptions{Prefetch: 1})
	first := x.receive(r)
	run(x.T, x.c, "queue pause "+queue)
	x.must(first.Fail(x.ctx, net.ErrClosed))
	x.must(r.Close(x.ctx))
	return x.receiver(x.s, queue, nil)
}

func (x incident) wantNext(r *oncemq.Receiver, texts ...string) {
	x.Helper()
	for _, text := range texts {
		d := x.receive(r)
		if d.Message.Value != text {
			x.Fatalf("got %v, want %s", d.Message.Value, text)
		}
		x.must(d.Accept(x.ctx))
	}
}

func moveGroupAside(x incident) {
	r := x.haltGroup("payments", "redelivery-delay=1h")
	for _, verb := range []string{"queue pause", "queue info", "queue create"} {
		x.follow("queue why payments", "its later messages will pass the moved ones", verb)
	}
	x.follow("queue why payments", "it is paused", "queue resume")
	x.wantNext(r, "other")
	x.wantNext(x.receiver(x.s, "payments.aside", nil), "first", "second")
}

func giveUpInExclusiveQueue(x incident) {
	run(x.T, x.c, "queue create entries exclusive=true retry-for=9h redelivery-delay=1h max-redelivery-delay=1h")
	run(x.T, x.c, "msg send entries first")
	run(x.T, x.c, "msg send entries second")
	r := x.receiver(x.s, "entries", &oncemq.ReceiverOptions{Prefetch: 1})
	x.must(x.receive(r).Fail(x.ctx, net.ErrClosed))
	x.follow("queue why entries", "later messages wait for message 1", "queue retry --dead-letter")
	x.wantNext(r, "second")
}

func giveUpInPausedQueue(x incident) {
	r := x.haltGroup("refunds", "max-failures=0")
	x.follow("queue why refunds", `group "o'neil" waits for message 1`, "queue retry")
	run(x.T, x.c, "queue resume refunds")
	x.wantNext(r, "second", "other")
	x.wantNext(x.receiver(x.s, "DLQ.refunds", nil), "first")
}
