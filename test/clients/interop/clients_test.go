package interop

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/Azure/go-amqp"

	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
	"github.com/oncemq/oncemq/test/harness/jms"
)

// programTimeout turns a hanging program into a failure. A program has many steps, each with its own limit.
const programTimeout = 5 * testkit.Patience

// run runs a program, and fails the test with its output unless it succeeds.
func run(t *testing.T, name string, args ...string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), programTimeout)
	defer cancel()
	out, err := exec.CommandContext(ctx, name, args...).CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", filepath.Base(name), err, out)
	}
	t.Logf("%s", out)
}

func java(t *testing.T, class string, args ...string) {
	t.Helper()
	run(t, "java", append([]string{"-Xmx256m", "-cp", jms.Classpath(t), "oncemq." + class}, args...)...)
}

// In the fast form, TestQpidJMSWithUsers runs this program.
func TestQpidJMS(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	c := cluster.Start(t, 3)
	java(t, "Check", "--urls", jms.FailoverURI(c))
}

// A JMS program uses every kind of subscription, on all three nodes.
//
// Rows 28, 34, 58, 73, 74, 75, 76, 77, 78 and 79.
func TestTopicsOfQpidJMS(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	c := cluster.Start(t, 3)
	java(t, "Topics", "--urls", jms.FailoverURI(c))
}

// A JMS program uses browsers, temporary queues and request-reply, on all three nodes.
//
// Rows 37, 38, 39, 55 and 72.
func TestQueuesOfQpidJMS(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	c := cluster.Start(t, 3)
	java(t, "Queues", "--urls", jms.FailoverURI(c))
}

// A JMS program checks what the specification requires when two features are combined.
func TestCornersOfQpidJMS(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	c := cluster.Start(t, 3)
	java(t, "Corners", "--urls", jms.FailoverURI(c))
}

// Row 116.
func TestProtonTransactions(t *testing.T) {
	t.Parallel()
	python := "../../../.cache/proton/bin/python"
	cluster.NeedSetup(t, python)
	c := cluster.Start(t, 3)
	run(t, python, "../../harness/proton/transactions.py", c.Nodes[1].AMQP)
}

// A durable subscription of python-proton continues on another node.
//
// Rows 73 and 74.
func TestProtonSubscription(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	python := "../../../.cache/proton/bin/python"
	cluster.NeedSetup(t, python)
	c := cluster.Start(t, 3)
	run(t, python, "../../harness/proton/subscriptions.py", c.Nodes[1].AMQP, c.Nodes[2].AMQP)
}

// A second connection of the same container, on another node, takes a durable subscription over and gets its
// unsettled messages. Another container has its own subscription. go-amqp always detaches with closed set,
// which deletes the subscription.
//
// Rows 74, 76 and 79.
func TestGoAMQPSubscription(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 3)
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	defer cancel()
	subscribe := func(node int, container string) *amqp.Receiver {
		t.Helper()
		return subscribeGoAMQP(ctx, t, c.Nodes[node].AMQP, container)
	}
	receive := func(r *amqp.Receiver, want string) *amqp.Message {
		t.Helper()
		m, err := r.Receive(ctx, nil)
		if err != nil || string(m.GetData()) != want {
			t.Fatalf("instead of %s: %v, %v", want, m, err)
		}
		return m
	}
	takes := func(r *amqp.Receiver, want ...string) {
		t.Helper()
		for _, text := range want {
			if err := r.AcceptMessage(ctx, receive(r, text)); err != nil {
				t.Fatal(err)
			}
		}
	}
	old, other := subscribe(0, "a"), subscribe(1, "b")
	out, err := openGoAMQP(ctx, t, c.Nodes[2].AMQP, nil).NewSender(ctx, "prices",
		&amqp.SenderOptions{TargetCapabilities: []string{"topic"}})
	if err != nil {
		t.Fatal(err)
	}
	send := func(text string) {
		t.Helper()
		if err := out.Send(ctx, amqp.NewMessage([]byte(text)), nil); err != nil {
			t.Fatal(err)
		}
	}
	for _, text := range []string{"1", "2", "3"} {
		send(text)
	}
	takes(old, "1")
	receive(old, "2")
	taken := subscribe(1, "a")
	takes(taken, "2", "3")
	takes(other, "1", "2", "3")
	for err = nil; err == nil; { // prefetched messages come before the error
		_, err = old.Receive(ctx, nil)
	}
	var gone *amqp.LinkError
	if !errors.As(err, &gone) || gone.RemoteErr == nil || gone.RemoteErr.Condition != "amqp:link:stolen" {
		t.Errorf("the old receiver ended with %v", err)
	}
	if err := taken.Close(ctx); err != nil {
		t.Fatal(err)
	}
	send("4")
	again := subscribe(2, "a")
	send("5")
	takes(again, "5")
	takes(other, "4", "5")
}

// go-amqp sends on one node and receives on another, with and without SASL.
//
// Row 114.
func TestGoAMQP(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 3)
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	defer cancel()
	for i, n := range c.Nodes {
		opts := &amqp.ConnOptions{}
		if i == 1 {
			opts.SASLType = amqp.SASLTypeAnonymous()
		}
		queue := fmt.Sprintf("goamqp.%d", i)
		sendGoAMQP(ctx, t, n.AMQP, queue, opts)
		receiveGoAMQP(ctx, t, c.Nodes[(i+1)%3].AMQP, queue, opts)
	}
}

// openGoAMQP opens a connection and a session on it; both end with the test.
func openGoAMQP(ctx context.Context, t *testing.T, addr string, opts *amqp.ConnOptions) *amqp.Session {
	t.Helper()
	conn, err := amqp.Dial(ctx, "amqp://"+addr, opts)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	session, err := conn.NewSession(ctx, nil)
	if err != nil {
		t.Fatal(err)
	}
	return session
}

// subscribeGoAMQP opens a container's durable subscription "sub" to the topic "prices".
func subscribeGoAMQP(ctx context.Context, t *testing.T, addr, container string) *amqp.Receiver {
	t.Helper()
	s := openGoAMQP(ctx, t, addr, &amqp.ConnOptions{ContainerID: container})
	r, err := s.NewReceiver(ctx, "prices", &amqp.ReceiverOptions{
		Name: "sub", Credit: 10, SourceCapabilities: []string{"topic"},
		SourceDurability: amqp.DurabilityUnsettledState, SourceExpiryPolicy: amqp.ExpiryPolicyNever,
	})
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func sendGoAMQP(ctx context.Context, t *testing.T, addr, queue string, opts *amqp.ConnOptions) {
	t.Helper()
	session := openGoAMQP(ctx, t, addr, opts)
	sender, err := session.NewSender(ctx, queue, nil)
	if err != nil {
		t.Fatal(err)
	}
	for i := range 50 {
		if err := sender.Send(ctx, amqp.NewMessage(fmt.Appendf(nil, "m%d", i)), nil); err != nil {
			t.Fatal(err)
		}
	}
}

func receiveGoAMQP(ctx context.Context, t *testing.T, addr, queue string, opts *amqp.ConnOptions) {
	t.Helper()
	session := openGoAMQP(ctx, t, addr, opts)
	receiver, err := session.NewReceiver(ctx, queue, &amqp.ReceiverOptions{Credit: 10})
	if err != nil {
		t.Fatal(err)
	}
	for i := range 50 {
		m, err := receiver.Receive(ctx, nil)
		if err != nil {
			t.Fatal(err)
		}
		if got, want := string(m.GetData()), fmt.Sprintf("m%d", i); got != want {
			t.Fatalf("message %d: got %s", i, got)
		}
		if err := receiver.AcceptMessage(ctx, m); err != nil {
			t.Fatal(err)
		}
	}
}
