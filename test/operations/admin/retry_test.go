package admin

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// says runs a command, and demands that its output or its warnings match a pattern. It returns the last submatch.
func (x incident) says(pattern, line string) string {
	x.Helper()
	stdout, stderr, _ := cluster.Run(x, "", append(strings.Fields(line), "--admin", x.c.Nodes[0].Admin)...)
	found := regexp.MustCompile("(?s)" + pattern).FindStringSubmatch(stdout + stderr)
	if found == nil {
		x.Fatalf("oncemq %s does not say %q:\n%s%s", line, pattern, stdout, stderr)
	}
	return found[len(found)-1]
}

// sendOrders sends two orders for each customer.
func (x incident) sendOrders(address string, customers int) {
	tx, err := x.s.Begin(x.ctx)
	x.must(err)
	for i := range 2 * customers {
		x.must(tx.SendTo(x.ctx, address, &oncemq.Message{GroupID: fmt.Sprint("customer-", i/2), Value: fmt.Sprint(i)}))
	}
	x.must(tx.Commit(x.ctx))
}

func (x incident) nextOrder(r *oncemq.Receiver, want int) *oncemq.Delivery {
	x.Helper()
	d, err := r.Receive(x.ctx)
	x.must(err)
	if d.Message.Value != fmt.Sprint(want) {
		x.Fatalf("got order %v, want %d", d.Message.Value, want)
	}
	return d
}

func startIncident(t *testing.T) incident {
	x := incident{T: t, c: cluster.Start(t, 1), ctx: limited(t)}
	x.s = x.session(nil)
	return x
}

func TestOperatorListsRetriesAndDeadLettersWaitingGroups(t *testing.T) {
	t.Parallel()
	const customers = 260 // more than one command takes
	x := startIncident(t)
	for _, kind := range []string{"queue", "topic"} {
		name := "orders-" + kind
		x.says("was created", kind+" create "+name+" groups=serial redelivery-delay=1d")
		r, err := x.s.NewReceiver(x.ctx, name, nil)
		x.must(err)
		x.sendOrders(name, customers)
		for i := range customers {
			x.must(x.nextOrder(r, 2*i).Fail(x.ctx, errors.New("the bank is down")))
		}
		id := x.says(`20 of 260.*\n(\S+) [^\n]*customer-1 [^\n]*the bank is down`, kind+" why "+name)
		if kind == "queue" {
			x.says("no message is waiting", "msg recv "+name)
		}
		retry := kind + " retry " + name
		x.says("name one message", retry+" --dead-letter")
		x.says("is not an ID", retry+" --id customer-1")
		x.says("is a dead letter", retry+" --dead-letter --id "+id)
		x.says("is not waiting", retry+" --id "+id)
		x.nextOrder(r, 3)
		x.says("rejected +1 .*the bank is down", "dlq explain DLQ."+name)
		x.says("retrying 259 messages", retry)
		x.nextOrder(r, 0)
	}
}

func TestCommandsNameTheSettingsThatOutlastAnOutage(t *testing.T) {
	t.Parallel()
	x := startIncident(t)
	x.says("was created", "queue create orders max-failures=1")
	x.sendOrders("orders", 1)
	x.sendOrders("orders", 1)
	owner, err := x.s.NewReceiver(x.ctx, "orders", &oncemq.ReceiverOptions{Prefetch: 1})
	x.must(err)
	x.must(x.nextOrder(owner, 0).Fail(x.ctx, errors.New("the bank is down")))
	x.says("within seconds.*retry-for=1h", "dlq explain DLQ.orders")

	_, err = x.s.NewReceiver(x.ctx, "orders", nil)
	x.must(err)
	x.c.Await("the idle consumer's credit has arrived", func() bool {
		return strings.Contains(x.says(".*", "queue why orders"), "oncemq queue update orders groups=serial")
	})

	x.says(`"orders" sets max-failures, which overrides the retry-for of "#"`, "policy set # retry-for=1h")
	x.says(`"orders" sets max-failures, which overrides`, "queue update orders max-failures=3")
	x.says("3 attempts in 3s, with pauses of about 1s, 2s;", "policy test orders")
	x.says("add a unit", "queue create typo retry-for=60")
	x.says("no queue", "queue info typo")
}

func TestCommandsExplainTheDefaultRetries(t *testing.T) {
	t.Parallel()
	const schedule = "75 attempts in 1h0m3s, the first 10 at once, and the others with pauses of about 1s, 2s,"
	x := startIncident(t)
	x.says(schedule, "policy test orders")
	x.sendOrders("orders", 1)
	r, err := x.s.NewReceiver(x.ctx, "orders", nil)
	x.must(err)
	later := oncemq.Modification{Failed: true, Annotations: map[string]any{"x-opt-delivery-delay": int64(86_400_000)}}
	x.must(x.nextOrder(r, 0).Modify(x.ctx, later))
	x.c.Await("the group's second order is back", func() bool {
		return strings.Contains(x.says(".*", "queue why orders"), "later messages of a group")
	})
	x.says(`group "customer-0" waits for message 1.*`+schedule, "queue why orders")

	const hasty = "is retried without a pause"
	if said := x.says(".*", "check production"); strings.Contains(said, hasty) {
		t.Errorf("check production advises against the default:\n%s", said)
	}
	x.says("was set|updated", "policy set orders max-failures=10")
	x.says("orders "+hasty, "check production")
	x.says("10 attempts in 0s, without a pause", "policy test orders")
}
