package bridge

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/Azure/go-amqp"
	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// rabbitQueue is a queue of RabbitMQ, as its AMQP 0-9-1 programs use it. A local queue and the bridge have its name.
type rabbitQueue struct {
	*site
	other      *broker
	channel    *amqp091.Channel
	name, kind string
}

func TestRabbitMQComesToNoHarm(t *testing.T) {
	t.Parallel()
	other, here := startRabbit(t), startSite(t, 1)
	const queues, all = "classic quorum", "classic quorum stream"
	for i, tc := range []struct {
		name, kinds string
		test        func(*testing.T, *rabbitQueue)
	}{
		{"an undeliverable message halts the bridge", queues, undeliverableMessageHalts},
		{"restarts do not use up deliveries", "quorum", restartsKeepDeliveries},
		{"a line that always breaks on one message halts the bridge", "quorum", brittleLineHalts},
		{"attempts outlive the leader", "quorum", attemptsOutliveTheLeader},
		{"separate failures do not add up", "quorum", separateFailuresDoNotAddUp},
		{"a queue without redelivery is refused", "quorum", queueWithoutRedeliveryIsRefused},
		{"a refused message stays", queues, refusedMessageStays},
		{"a refused message goes to the dead-letter exchange", queues, refusedMessageIsRejected},
		{"a broker of an unknown kind keeps a refused message", "classic", unknownSourceKeepsRefusedMessage},
		{"an operator can say that the source keeps dead letters", "classic", operatorAllowsRejecting},
		{"until-empty waits for a consumer that holds all", queues, untilEmptyWaits(false, "has another consumer")},
		{"until-empty waits for the active consumer", queues, untilEmptyWaits(true, "delivers none")},
		{"an unsafe source is left alone", "classic stream", unsafeSourceIsLeftAlone},
		{"user-ids cross", all, userIDsCross},
		{"an impersonator keeps user-ids", all, impersonatorKeepsUserIDs},
		{"only a message that ends the session is a dead letter", all, onlyBadMessagesAreDeadLetters},
		{"an unforeseen bad message is found", all, unforeseenBadMessageIsFound},
		{"text arrives as text", all, textArrivesAsText},
		{"errors are RabbitMQ's own", queues, errorsAreRabbitsOwn},
	} {
		for kind := range strings.FieldsSeq(tc.kinds) {
			t.Run(tc.name+"/"+kind, func(t *testing.T) {
				t.Parallel()
				conn := must(amqp091.Dial(fmt.Sprintf("amqp://%s:%s@%s/", other.user, other.password, other.addr)))
				defer func() { _ = conn.Close() }() // RabbitMQ may have closed it
				s := here.usedBy(t)
				q := &rabbitQueue{site: s, other: other, channel: must(conn.Channel()), name: fmt.Sprint(kind, i), kind: kind}
				q.cli("queue create " + q.name)
				tc.test(t, q)
				q.cli("bridge rm " + q.name)
			})
		}
	}
}

func (q *rabbitQueue) declare(name string, arguments amqp091.Table) {
	arguments["x-queue-type"] = q.kind
	must(q.channel.QueueDeclare(name, true, false, false, false, arguments))
}

func (q *rabbitQueue) pull(flags ...string) {
	q.cli(fmt.Sprintf("bridge add %s --to %[1]s --from amqp://%s/%[1]s", q.name, q.other.addr),
		append(q.other.login(), flags...)...)
}

func (q *rabbitQueue) push(flags ...string) {
	q.cli(fmt.Sprintf("bridge add %s --from %[1]s --to amqp://%s/%[1]s", q.name, q.other.addr),
		append(q.other.login(), flags...)...)
}

// publish fills the empty queue with numbered messages, of which some have headers.
func (q *rabbitQueue) publish(count int, headers map[int]amqp091.Table) {
	for n := range count {
		check(q.channel.PublishWithContext(q.ctx, "", q.name, false, false, amqp091.Publishing{
			Body: numbered(n, 8), MessageId: strconv.Itoa(n), DeliveryMode: amqp091.Persistent, Headers: headers[n],
		}))
	}
	q.awaitReady(q.name, count)
}

func (q *rabbitQueue) inspect(name string) amqp091.Queue {
	return must(q.channel.QueueDeclarePassive(name, true, false, false, false, nil))
}

func (q *rabbitQueue) awaitReady(name string, want int) {
	q.tb.Helper()
	testkit.Await(q.tb, fmt.Sprint(name, " has ", want, " messages in RabbitMQ"), func() bool {
		return q.inspect(name).Messages == want
	})
}

// hold receives the first messages, and does not acknowledge them.
func (q *rabbitQueue) hold(count int) (all []amqp091.Delivery) {
	q.tb.Helper()
	arguments := amqp091.Table{}
	if q.kind == "stream" {
		arguments["x-stream-offset"] = "first"
	}
	check(q.channel.Qos(count, 0, false))
	for d := range must(q.channel.ConsumeWithContext(q.ctx, q.name, "", false, false, false, false, arguments)) {
		all = append(all, d)
		if len(all) == count {
			return all
		}
	}
	q.tb.Fatalf("the consumer has ended after %d of %d messages", len(all), count)
	return nil
}

// producer sends to OncemQ with a client that can write any AMQP message.
func (s *site) producer() *broker { return &broker{tb: s.tb, addr: s.Leader().AMQP} }

func undeliverableMessageHalts(_ *testing.T, q *rabbitQueue) {
	arguments := amqp091.Table{}
	if q.kind == "quorum" {
		arguments["x-delivery-limit"] = 2
	}
	q.declare(q.name, arguments)
	decimal := amqp091.Table{"amount": amqp091.Decimal{Scale: 2, Value: 1250}}
	q.publish(300, map[int]amqp091.Table{100: decimal, 101: decimal})
	q.pull("--until-empty")
	q.await(q.name, "halted", "decimal")
	q.takeInOrder(q.name, 0, 100)
	q.awaitReady(q.name, 200)
	for _, d := range q.hold(200) {
		if d.Headers["amount"] != nil {
			check(d.Ack(false))
		}
	}
	check(q.channel.Close())
	q.cli("bridge reset --yes " + q.name)
	q.await(q.name, "done", "")
	q.takeInOrder(q.name, 102, 300)
}

func restartsKeepDeliveries(t *testing.T, q *rabbitQueue) {
	const limit, messages = 4, 3
	q.declare(q.name, amqp091.Table{"x-delivery-limit": limit})
	q.publish(messages, nil)
	q.fill(q.name, 0, 1, 8)
	q.cli("policy set " + q.name + " max-messages=1 when-full=refuse")
	q.pull("--until-empty")
	for restarts := 0; ; restarts++ {
		if q.awaitEither("blocked") {
			break
		}
		if restarts == limit*messages {
			t.Fatal("the bridge has not halted")
		}
		q.cli("bridge pause " + q.name)
		q.awaitReady(q.name, messages)
		q.cli("bridge resume " + q.name)
	}
	q.cli("policy rm --yes " + q.name)
	q.cli("bridge reset --yes " + q.name)
	q.await(q.name, "done", "")
	q.take(q.name, 1+messages)
}

// invalidFirst gives the first message a header whose name is not UTF-8.
var invalidFirst = map[int]amqp091.Table{0: {"\xff": 1}}

func refusedMessageStays(_ *testing.T, q *rabbitQueue) {
	q.declare(q.name, amqp091.Table{})
	q.publish(20, invalidFirst)
	q.pull("--until-empty")
	q.takeInOrder(q.name, 1, 20)
	q.await(q.name, "blocked", "1 of its messages cannot cross")
	q.cli("bridge pause " + q.name)
	q.awaitReady(q.name, 1)
}

func refusedMessageIsRejected(_ *testing.T, q *rabbitQueue) {
	q.declare(q.name+".dead", amqp091.Table{})
	q.declare(q.name, amqp091.Table{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": q.name + ".dead"})
	q.publish(20, invalidFirst)
	q.pull()
	q.takeInOrder(q.name, 1, 20)
	q.awaitReady(q.name+".dead", 1)
}

// awaitHeldBack waits until a bridge with --until-empty is blocked for a reason, and fails if it ends instead.
func (s *site) awaitHeldBack(name, reason string) {
	s.tb.Helper()
	s.awaitBridge(name, "blocked with "+reason, func(b adminapi.Bridge) bool {
		if b.State == "done" {
			s.tb.Fatal("the bridge is done, although its source has messages")
		}
		return b.State == "blocked" && strings.Contains(b.Error, reason)
	})
}

func untilEmptyWaits(singleActive bool, reason string) func(*testing.T, *rabbitQueue) {
	return func(_ *testing.T, q *rabbitQueue) {
		q.declare(q.name, amqp091.Table{"x-single-active-consumer": singleActive})
		q.publish(10, nil)
		if singleActive {
			q.hold(1)
		} else {
			q.hold(10)
		}
		q.pull("--until-empty")
		q.awaitHeldBack(q.name, reason)
		check(q.channel.Close())
		q.await(q.name, "done", "")
		q.take(q.name, 10)
	}
}

func unsafeSourceIsLeftAlone(_ *testing.T, q *rabbitQueue) {
	reason := map[string]string{"classic": "auto-delete", "stream": "is a stream"}[q.kind]
	must(q.channel.QueueDeclare(q.name, true, q.kind == "classic", false, false, amqp091.Table{"x-queue-type": q.kind}))
	q.publish(3, nil)
	q.pull("--until-empty")
	q.awaitHeldBack(q.name, reason)
	q.cli("bridge rm " + q.name)
	q.pull()
	q.hold(3)
}

func (q *rabbitQueue) fillWithUserIDs() {
	q.declare(q.name, amqp091.Table{})
	q.cli("policy set " + q.name + " max-failures=1")
	must(q.producer().fill(q.name, 0, 200, func(n int, m *amqp.Message) {
		m.Annotations = amqp.Annotations{"x-opt-oncemq-user-id": "forged"}
		if n >= 100 {
			m.Properties.UserID = []byte("shop")
		}
	}))
}

func userIDsCross(t *testing.T, q *rabbitQueue) {
	q.fillWithUserIDs()
	q.push()
	q.awaitDepth(q.name, 0)
	q.await(q.name, "running", "user_id property set to 'shop'")
	for n, d := range q.hold(200) {
		if user := d.Headers["x-opt-oncemq-user-id"]; numberOf(d.Body) != n || user != []any{nil, "shop"}[n/100] {
			t.Fatalf("message %d from %v came in place of %d", numberOf(d.Body), user, n)
		}
	}
}

func impersonatorKeepsUserIDs(t *testing.T, q *rabbitQueue) {
	q.fillWithUserIDs()
	q.push("--user", "impersonator")
	if got := q.hold(200)[199].UserId; got != "shop" {
		t.Errorf("the user-id is %q", got)
	}
}

func onlyBadMessagesAreDeadLetters(t *testing.T, q *rabbitQueue) {
	q.declare(q.name, amqp091.Table{})
	copies := must(q.channel.QueueDeclare(q.name+".cc", true, false, false, false, nil)).Name
	q.cli("policy set " + q.name + " max-failures=1")
	must(q.producer().fill(q.name, 0, 100, func(n int, m *amqp.Message) {
		m.Annotations = map[int]amqp.Annotations{
			10: {"x-cc": []any{copies}}, 20: {"x-cc": 1}, 50: {"reserved": 1}, 51: {int64(3): 1},
		}[n]
	}))
	q.push()
	q.awaitDepth(q.name, 0)
	q.await(q.name, "running", "reserved_annotation_key")
	q.takeInOrder("DLQ."+q.name, 50, 52)
	for i, d := range q.hold(98) {
		if want := i + i/50*2; numberOf(d.Body) != want {
			t.Fatalf("message %d came in place of %d", numberOf(d.Body), want)
		}
	}
	if q.inspect(copies).Messages != 0 {
		t.Error("a message has reached another queue than the bridge's target")
	}
}

// The bridge does not expect RabbitMQ to fail on this message, and so first sends it together with others.
func unforeseenBadMessageIsFound(t *testing.T, q *rabbitQueue) {
	q.declare(q.name, amqp091.Table{})
	q.cli("policy set " + q.name + " max-failures=1")
	described := &message.Described{Descriptor: message.Symbol("unknown"), Value: "x"}
	head := message.AppendApplicationProperties(nil, message.Map{{Key: "p", Value: described}})
	q.send(q.name, must(oncemq.ParseMessage(message.AppendData(head, numbered(0, 8)))))
	q.fill(q.name, 1, 50, 8)
	q.push()
	q.awaitDepth(q.name, 0)
	q.takeInOrder("DLQ."+q.name, 0, 1)
	for i, d := range q.hold(49) {
		if numberOf(d.Body) != i+1 {
			t.Fatalf("message %d came in place of %d", numberOf(d.Body), i+1)
		}
	}
}

func textArrivesAsText(t *testing.T, q *rabbitQueue) {
	const plain = "text/plain; charset=utf-8"
	q.declare(q.name, amqp091.Table{})
	q.send(q.name, oncemq.NewText("grüße"), oncemq.NewText(""), &oncemq.Message{Value: "{}", ContentType: "a/json"},
		&oncemq.Message{Value: []byte("value")}, oncemq.NewMessage([]byte("data")), &oncemq.Message{Subject: "no body"})
	must(q.producer().fill(q.name, 0, 1, func(_ int, m *amqp.Message) {
		m.ApplicationProperties = map[string]any{"order": amqp.UUID{15: 1}}
	}))
	q.push("--text-as-bytes")
	got := q.hold(7)
	for i, want := range [][2]string{{"grüße", plain}, {"", plain}, {"{}", "a/json"}, {"value"}, {"data"}, {}} {
		if have := [2]string{string(got[i].Body), got[i].ContentType}; have != want {
			t.Errorf("got %q, want %q", have, want)
		}
	}
	if id := got[6].Headers["order"]; id != "00000000-0000-0000-0000-000000000001" {
		t.Errorf("the UUID has become %v", id)
	}
}

func errorsAreRabbitsOwn(_ *testing.T, q *rabbitQueue) {
	q.pull()
	q.await(q.name, "blocked", "queue '"+q.name+"' in vhost '/' not found")
	q.cli("bridge rm " + q.name)
	q.push()
	q.await(q.name, "blocked", "no queue '"+q.name+"' in vhost '/'")
	q.declare(q.name, amqp091.Table{"x-max-length": 1, "x-overflow": "reject-publish"})
	q.fill(q.name, 0, 2000, 8)
	q.await(q.name, "blocked", "target: it has rejected a message without a reason")
}
