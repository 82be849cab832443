package attention

import (
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/message/selector"
	"github.com/oncemq/oncemq/internal/testing/statetest"
)

const stallTime = 5 * time.Minute

// broker is a state with one connection, whose clock only the test moves.
type broker struct {
	*statetest.Node
	t     *testing.T
	conn  command.ConnID
	links uint32
	// held has the unsettled deliveries, the oldest first.
	held []command.Effect
}

func newBroker(t *testing.T, level uint32) *broker {
	b := &broker{Node: statetest.New(level), t: t}
	b.do(&command.UserPut{Rule: command.UserNew, Name: "shop"})
	b.limit(command.Limits{})
	opened := b.do(&command.ConnOpen{Local: 1, Principal: "shop", ContainerID: "c1"})
	b.conn = opened[0].Detail.(*command.ConnOpened).Conn
	return b
}

func (b *broker) do(c command.Command) []command.Effect {
	effects := b.Apply(c)
	for _, e := range effects {
		if e.Kind == command.EffectDeliver {
			b.held = append(b.held, e)
		}
	}
	return effects
}

func (b *broker) limit(l command.Limits) {
	b.do(&command.AccessPut{
		Subject: command.Subject{Name: "shop"}, Revision: command.AnyRevision,
		Access: command.Access{Roles: []string{command.RoleAdmin}, Limits: l},
	})
}

func (b *broker) policy(pattern string, limit command.Setting, n, whenFull uint64) {
	b.do(&command.PolicyPut{Pattern: pattern, Values: []command.PolicyValue{
		{Setting: limit, Number: n}, {Setting: command.WhenFull, Number: whenFull},
	}})
}

func body(size int) []byte { return message.AppendAMQPValue(nil, strings.Repeat("x", size)) }

func (b *broker) send(address string, count int, payload []byte) {
	for range count {
		b.do(&command.Send{Conn: b.conn, Link: 99, Request: 1, Address: address, Create: true, Message: payload})
	}
}

func (b *broker) consume(open command.LinkOpen, credit uint32) {
	b.links++
	open.Conn, open.Link = b.conn, b.links
	open.Name, open.Create = fmt.Sprint(b.links), true
	b.do(&open)
	b.allow(credit)
}

func (b *broker) allow(credit uint32) {
	b.do(&command.Allow{Conn: b.conn, Link: b.links, Messages: credit, Bytes: 1 << 20})
}

// settle settles the oldest delivery, and asks for another.
func (b *broker) settle(outcome command.DeliveryOutcome) {
	b.settleAs(command.Disposition{Outcome: outcome})
}

func (b *broker) settleAs(how command.Disposition) {
	d := b.held[0]
	b.held = b.held[1:]
	b.do(&command.Settle{Conn: b.conn, Link: d.Link, Refs: []command.DeliveryRef{d.Ref}, Disposition: how})
	b.allow(1)
}

func (b *broker) subscribe(topic, name string) {
	b.do(&command.SubscriptionDeclare{
		Requester: command.Requester{Conn: b.conn, Request: 1}, Topic: topic, Create: true, Shared: true,
		SubscriptionName: command.SubscriptionName{Name: name, Durable: true},
	})
}

func (b *broker) pass(d time.Duration) {
	b.Now += d.Milliseconds()
	b.do(&command.QueueCreate{Name: "clock"}) // an entry runs the timers
}

// want compares the list with entries of the form "REASON ADDRESS [SUBSCRIPTION]".
func (b *broker) want(entries ...string) {
	b.t.Helper()
	var got []string
	for _, p := range Select(b.Machine.Problems(b.Now), stallTime) {
		shown := Describe(&p, Program{}, stallTime)
		got = append(got, strings.TrimSpace(shown.Reason+" "+shown.Address+" "+shown.Subscription))
	}
	if !slices.Equal(got, entries) {
		b.t.Errorf("the list has %q, want %q", got, entries)
	}
}

func (b *broker) wantFull(address string, want bool) {
	b.t.Helper()
	if q, _ := b.Machine.Watch(address, b.Now); (q.Full || q.Refusing) != want {
		b.t.Errorf("%s is listed as full: %v", address, !want)
	}
}

// situations checks the entries' reasons, and the limits that TestListAgreesWithTheClientsLedger does not draw.
var situations = map[string]func(*broker){
	"a limit warns before it is reached": func(b *broker) {
		b.policy("q", command.MaxMessages, 10, command.FullHold)
		b.send("q", 7, body(1))
		b.want()
		b.send("q", 1, body(1))
		b.want("nearly-full q")
		b.send("q", 2, body(1))
		b.want("full q")
		b.do(&command.QueuePause{Name: "q", Paused: true})
		b.pass(time.Hour)
		b.want("full q")
	},
	"a pause excuses no hung consumer": func(b *broker) {
		b.consume(command.LinkOpen{Address: "q"}, 1)
		b.send("q", 2, body(1))
		b.do(&command.QueuePause{Name: "q", Paused: true})
		b.send("q", 1, body(1))
		b.pass(time.Hour)
		b.want("hung q", "paused q")
	},
	"a queue is full below max-bytes, also after a restart": func(b *broker) {
		b.policy("q", command.MaxBytes, 10_000, command.FullRefuse)
		b.send("q", 10, body(1000))
		b.Reload()
		b.want("full q")
		b.wantFull("q", true)
		b.do(&command.QueuePurge{Name: "q"})
		b.want()
		b.wantFull("q", false)
	},
	"a half-empty queue is full while it refuses a transaction": func(b *broker) {
		b.policy("q", command.MaxMessages, 10, command.FullRefuse)
		b.send("q", 5, body(1))
		sends := slices.Repeat([]command.TxSend{{Address: "q", Message: body(1)}}, 6)
		b.do(&command.Commit{Conn: b.conn, Request: 1, Operations: -1, Counted: 6, Sends: sends})
		b.want("full q")
		b.pass(3 * time.Minute) // the alert would fire from here on
		b.want()
	},
	"an empty queue is full while every message is too large": func(b *broker) {
		b.policy("q", command.MaxBytes, 1000, command.FullRefuse)
		b.do(&command.QueueCreate{Name: "q"})
		b.send("q", 1, body(2000))
		b.want("full q")
	},
	"a message that is undeliverable here is unread, although others flow": func(b *broker) {
		b.consume(command.LinkOpen{Address: "q"}, 1)
		b.send("q", 1, body(1))
		b.settleAs(command.Disposition{Outcome: command.Modified, UndeliverableHere: true})
		b.pass(time.Hour)
		b.send("q", 1, body(1))
		b.settle(command.Accepted)
		b.want("unread q")
	},
	"a failing message loops also during its redelivery delay": func(b *broker) {
		b.do(&command.PolicyPut{Pattern: "q", Values: []command.PolicyValue{
			{Setting: command.MaxFailures}, {Setting: command.RedeliveryDelay, Number: 1000},
		}})
		b.consume(command.LinkOpen{Address: "q"}, 1)
		b.send("q", 1, body(1))
		for range 30 {
			b.pass(time.Hour)
			b.settleAs(command.Disposition{Outcome: command.Modified, Failed: true})
		}
		b.want("looping q")
		b.Reload()
		b.want("looping q")
		b.pass(time.Hour)
		b.settle(command.Accepted)
		b.want()
	},
	"a full wildcard names its subscription, and fills its topics": func(b *broker) {
		b.policy("#", command.MaxMessages, 3, command.FullHold)
		b.do(&command.QueueCreate{Name: "sales.eu", Routing: command.Multicast})
		b.subscribe("sales.*", "export")
		b.send("sales.eu", 3, body(1))
		b.want("full sales.* export")
		b.wantFull("sales.eu", true)
	},
	"a quota refuses until it is raised": func(b *broker) {
		b.limit(command.Limits{Quotas: command.Quotas{StoredBytes: 1500}})
		b.send("q", 2, body(1000))
		b.want("quota q")
		b.limit(command.Limits{})
		b.want()
	},
	"a hung consumer is the only cause of its backlog": func(b *broker) {
		b.consume(command.LinkOpen{Address: "q"}, 2)
		b.send("q", 5, body(1))
		b.pass(stallTime - time.Second)
		b.want()
		b.pass(time.Second)
		b.want("hung q")
		b.settle(command.Accepted)
		b.want("behind q")
	},
	"a released message loops": func(b *broker) {
		b.consume(command.LinkOpen{Address: "q"}, 1)
		b.send("q", 1, body(1))
		for range 30 {
			b.pass(time.Minute)
			b.settle(command.Released)
		}
		b.want("looping q")
	},
	"no selector matches, although other messages flow": func(b *broker) {
		parsed, err := selector.Parse("JMSCorrelationID = 'a'")
		if err != nil {
			b.t.Fatal(err)
		}
		b.consume(command.LinkOpen{Address: "q", Filter: parsed.AppendTo(nil)}, 5)
		b.send("q", 1, body(1))
		b.pass(time.Hour)
		b.send("q", 1, append(message.AppendProperties(nil, &message.Properties{CorrelationID: "a"}), body(1)...))
		b.settle(command.Accepted)
		b.want("unread q")
	},
}

func TestEntriesHaveTheRightReason(t *testing.T) {
	for name, play := range situations {
		for _, level := range []uint32{command.Level6, command.Level} {
			t.Run(fmt.Sprint(name, "/level ", level), func(t *testing.T) { play(newBroker(t, level)) })
		}
	}
}

func TestCommandsPassAnyNameThroughAShell(t *testing.T) {
	names := []string{"sales.*", "it's $HOME", "a\nb\x1b", "-x", "=", "ü"}
	script := `oncemq() { printf '%s|' "$@"; }; ` + Command("sub rm", names...)
	out, err := exec.CommandContext(t.Context(), "bash", "-c", script).Output()
	if want := "sub|rm|--|" + strings.Join(names, "|") + "|"; err != nil || string(out) != want {
		t.Errorf("%s printed %q, %v; want %q", script, out, err, want)
	}
}
