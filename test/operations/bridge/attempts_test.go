package bridge

import (
	"bytes"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/Azure/go-amqp"
	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/internal/transport/faultproxy"
	"github.com/oncemq/oncemq/test/harness/clients"
)

const tripwire = "this text breaks the line"

// brittleLine is a proxy that ends each connection over which the broker sends the tripwire, until it is repaired.
type brittleLine struct {
	faultproxy.Proxy
	breaks   atomic.Int64
	repaired atomic.Bool
}

func newBrittleLine(t *testing.T, target string) *brittleLine {
	l := &brittleLine{Proxy: faultproxy.Proxy{Addr: "127.0.0.1:0", Target: target}}
	l.NewFilter = func() faultproxy.Filter { return &tripwireFilter{line: l} }
	check(l.Listen())
	t.Cleanup(l.Close)
	return l
}

type tripwireFilter struct {
	line *brittleLine
	seen []byte
}

func (f *tripwireFilter) Closed() {}

func (f *tripwireFilter) Pass(d faultproxy.Direction, b []byte) (forward []byte, cut bool) {
	if d == faultproxy.ToClient && !f.line.repaired.Load() {
		f.seen = append(f.seen, b...)
		if bytes.Contains(f.seen, []byte(tripwire)) {
			f.line.breaks.Add(1)
			return nil, true
		}
	}
	return b, false
}

// declareStrict declares a queue to which a policy gives the delivery limit 2.
func (q *rabbitQueue) declareStrict() {
	q.name = "strict." + q.name
	q.cli("queue create " + q.name)
	q.declare(q.name, amqp091.Table{})
}

func (q *rabbitQueue) pullOver(line *brittleLine, flags ...string) {
	q.pull(append(flags, "--from", fmt.Sprintf("amqp://%s/%s", line.Addr, q.name))...)
}

// awaitEither waits until the bridge has halted or is in another state, and reports whether it has halted.
func (q *rabbitQueue) awaitEither(state string) (halted bool) {
	q.awaitBridge(q.name, "halted or "+state, func(b adminapi.Bridge) bool {
		halted = b.State == "halted"
		return halted || b.State == state
	})
	return halted
}

func brittleLineHalts(t *testing.T, q *rabbitQueue) {
	q.declareStrict()
	q.publish(50, map[int]amqp091.Table{20: {"note": tripwire}})
	line := newBrittleLine(t, q.other.addr)
	q.pullOver(line, "--until-empty")
	if !q.awaitEither("done") {
		t.Fatalf("the bridge is done with %d of 50 messages", q.depth(q.name))
	}
	q.cli("bridge set " + q.name) // as a definitions file may, without an operator
	q.await(q.name, "halted", "delivery limit")
	line.repaired.Store(true)
	q.cli("bridge reset --yes " + q.name)
	q.await(q.name, "done", "")
	q.take(q.name, 50)
}

func attemptsOutliveTheLeader(t *testing.T, q *rabbitQueue) {
	q.site = startSite(t, 3)
	q.declareStrict()
	q.publish(1, nil)
	q.fill(q.name, 0, 1, 8)
	q.cli("policy set " + q.name + " max-messages=1 when-full=refuse")
	q.pull()
	for range 2 {
		q.awaitReady(q.name, 0)
		leader := q.Leader()
		leader.Kill()
		q.awaitReady(q.name, 1)
		leader.StartAndWait()
	}
	q.await(q.name, "halted", "delivery limit")
	q.awaitReady(q.name, 1)
}

func separateFailuresDoNotAddUp(t *testing.T, q *rabbitQueue) {
	q.declareStrict()
	line := newBrittleLine(t, q.other.addr)
	q.pullOver(line)
	for n := range 4 {
		line.Refuse(true)
		testkit.Await(t, "RabbitMQ has no consumer", func() bool { return q.inspect(q.name).Consumers == 0 })
		must(q.other.fill(q.name, n, n+1))
		line.Refuse(false)
		q.awaitDepth(q.name, n+1)
	}
	q.takeInOrder(q.name, 0, 4)
}

func queueWithoutRedeliveryIsRefused(_ *testing.T, q *rabbitQueue) {
	q.declare(q.name, amqp091.Table{"x-delivery-limit": 0})
	q.publish(3, nil)
	q.pull("--until-empty")
	q.awaitHeldBack(q.name, "allows one delivery")
	q.hold(3)
}

// pullTripwire bridges ten messages, of which one breaks the line. The bridge and both queues have the same name.
func pullTripwire(t *testing.T, other *broker, name string, flags ...string) (*site, *brittleLine) {
	must(other.fill(name, 0, 10, func(n int, m *amqp.Message) {
		if n == 5 {
			m.ApplicationProperties = map[string]any{"note": tripwire}
		}
	}))
	here, line := startSite(t, 1, name), newBrittleLine(t, other.addr)
	here.cli(fmt.Sprintf("bridge add %s --to %[1]s --from amqp://%s/%[1]s", name, line.Addr),
		append(other.login(), flags...)...)
	return here, line
}

// outlastBreaks checks that the bridge keeps trying, and then moves all messages.
func outlastBreaks(t *testing.T, other *broker, breaks int64) {
	here, line := pullTripwire(t, other, "out")
	for n := range breaks {
		testkit.Await(t, "the bridge tries again", func() bool { return line.breaks.Load() > n })
	}
	line.repaired.Store(true)
	here.takeInOrder("out", 0, 10)
}

// Only Classic's clients give up on a message, after 7 deliveries.
func TestActiveMQKeepsAMessageOnWhichTheLineAlwaysBreaks(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	outlastBreaks(t, &broker{tb: t, addr: clients.StartClassic(t, "").AMQP, user: "link", password: canary}, 12)
}

// The strict queues allow 4 deliveries, and have no dead-letter address.
func TestBridgeStaysWithinTheDeliveryLimitOfArtemis(t *testing.T) {
	t.Parallel()
	other := startArtemis(t, "out,strict.link,strict.reader,strict.once,strict.kept.link,strict.kept.reader")
	for user, attempts := range map[string]int64{"link": 3, "reader": 2} {
		t.Run("it halts as "+user, func(t *testing.T) {
			t.Parallel()
			name := "strict." + user
			here, line := pullTripwire(t, other, name, "--user", user)
			here.await(name, "halted", "delivery limit")
			if got := line.breaks.Load(); got != attempts {
				t.Errorf("it has made %d attempts, want %d", got, attempts)
			}
			line.repaired.Store(true)
			here.cli("bridge reset --yes " + name)
			here.takeInOrder(name, 0, 10)
			const batch = 2100 // more than can come again, and than can overtake those
			for n := range 4 {
				line.Cut()
				must(other.fill(name, 10+n*batch, 10+(n+1)*batch))
				here.awaitDepth(name, (n+1)*batch)
			}
		})
	}
	t.Run("it goes on with a dead-letter address", func(t *testing.T) {
		t.Parallel()
		outlastBreaks(t, other, 4)
	})
	for _, user := range []string{"link", "reader"} {
		t.Run("it leaves a message that cannot cross as "+user, func(t *testing.T) {
			t.Parallel()
			name := "strict.kept." + user
			must(other.fill(name, 0, 1, func(_ int, m *amqp.Message) {
				m.Annotations = amqp.Annotations{"x-opt-oncemq-route": strings.Repeat("hop,", 40)}
			}))
			must(other.fill(name, 1, 5))
			here := startSite(t, 1, "in")
			here.cli("bridge add b --until-empty --to in --from amqp://"+other.addr+"/"+name,
				append(other.login(), "--user", user)...)
			here.takeInOrder("in", 1, 5)
			here.await("b", "blocked", "1 of its messages cannot cross")
			here.cli("bridge pause b")
			other.take(name, func(m *amqp.Message) bool { return m.Annotations["x-opt-oncemq-route"] != nil })
		})
	}
	t.Run("it refuses a queue without redelivery", func(t *testing.T) {
		t.Parallel()
		here, _ := pullTripwire(t, other, "strict.once")
		here.await("strict.once", "blocked", "allows one delivery")
	})
}
