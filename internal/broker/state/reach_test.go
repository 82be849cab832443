package state

import (
	"fmt"
	"slices"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
)

func TestPolicyReachesEveryAddressWhoseRulesItChanges(t *testing.T) {
	b := newBroker(t)
	b.queues("a", "a-b", "a.b", "a.b.c", "a.bc", "ab", "b", "b.a", ".a", "DLQ.a", "DLQ.a.b", "DLQ.b", "DLQ.DLQ.a")
	for _, text := range []string{"a", "a.#", "a.*", "a.b.#", "*.a", "#", ".#", "a.#.c", "DLQ.#", "DLQ.a", "z.#"} {
		b.policy(text, number(command.StampSender, 1))
		reached := reachedBy(text, command.Level, &b.m.addresses.order.all)
		for a := range b.m.addresses.order.all.From(0) {
			inherits := a.name == "DLQ.DLQ.a" // it is reached through an origin that passes nothing on
			if changed := b.m.policies.rulesFor(a.name).stampSender; changed != slices.Contains(reached, a) &&
				(changed || !inherits) {
				t.Errorf("%s changes %s: %v, but reaches it: %v", text, a.name, changed, !changed)
			}
		}
		b.do(1, &command.PolicyDelete{Pattern: text})
	}
}

func TestOnlyANewSettleTimeoutRestartsTheRunningOnes(t *testing.T) {
	b := newBroker(t)
	p := b.connect(1, "hangs")
	b.policy("q", number(command.SettleTimeout, 1000))
	p.receiver(1, "q", 10)
	p.send("q", "a")
	b.tick(999)
	b.policy("other", number(command.SettleTimeout, 5000))
	b.policy("#", number(command.MaxFailures, 3))
	b.tick(1)
	b.one(command.EffectLinkEnded)
}

// told returns the connections, as indexes of peers, that have got an effect of a kind in the last entry.
func (b *testBroker) told(kind command.EffectKind, peers []*peer) (indexes []int) {
	for i, p := range peers {
		c := b.m.clients.conns[p.id]
		if slices.ContainsFunc(b.effects, func(e command.Effect) bool {
			return e.Kind == kind && e.Node == c.node && e.Local == c.local
		}) {
			indexes = append(indexes, i)
		}
	}
	return indexes
}

func TestChangesAreToldToThePossibleSenders(t *testing.T) { sendersToldScenario(newBroker(t)) }

// sendersToldScenario changes a policy and a route, and deletes a queue, beside senders of every kind.
func sendersToldScenario(b *testBroker) {
	b.queues("source", "q", "other")
	b.route(moving("source", "q"))
	var many []string
	for i := range maxTargets + 1 {
		many = append(many, fmt.Sprint("many.", i))
	}
	b.queues(many...)
	var peers []*peer
	for i, targets := range [][]string{{"q"}, {"source"}, {""}, many, {"other"}, nil} {
		p := b.connect(1, fmt.Sprint("client ", i))
		for link, target := range targets {
			p.sender(&command.SenderOpen{Link: uint32(link + 1), Name: "s", Address: target})
		}
		peers = append(peers, p)
	}
	for _, step := range []struct {
		change command.Command
		kind   command.EffectKind
		want   []int
	}{
		{&command.PolicyPut{Pattern: "q", Values: []command.PolicyValue{
			number(command.MaxMessages, 10), number(command.WhenFull, command.FullHold),
		}}, command.EffectPolicies, []int{0, 1, 2, 3}},
		{&command.RouteDelete{Name: "source-q"}, command.EffectPolicies, []int{1, 2, 3}},
		{&command.PolicyDelete{Pattern: "q"}, command.EffectPolicies, []int{0, 2, 3}},
		{&command.QueueDelete{Name: "q"}, command.EffectAddressDeleted, []int{0, 3}},
	} {
		b.do(1, step.change)
		if got := b.told(step.kind, peers); !slices.Equal(got, step.want) {
			b.Errorf("%T is told to the connections %v, want %v", step.change, got, step.want)
		}
	}
}
