package frontend

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// waitingSubscribers subscribes to each topic in one session, without credit. It then sends the texts to each topic.
func waitingSubscribers(p *pair, topics []string, texts map[string][]string) (subscribers []*engine.Link) {
	s := p.begin()
	for _, topic := range topics {
		subscribers = append(subscribers, p.receiver(s, "topic://"+topic, 0))
	}
	for topic, list := range texts {
		p.sendText(p.sender(s, "topic://"+topic), list...)
	}
	return subscribers
}

func grantAll(p *pair, subscribers []*engine.Link) []got {
	for _, l := range subscribers {
		testkit.Must(p.r.t, l.SetCredit(1000, false))
	}
	return p.received()
}

func textsOf(l *engine.Link, all []got) string {
	return texts(slices.DeleteFunc(slices.Clone(all), func(g got) bool { return g.d.Link != l }))
}

func TestSubscribersShareOneReadOfAMessage(t *testing.T) {
	r := newRig(t)
	p := r.open("app")
	sent := map[string][]string{"a": {"a1", "a2"}, "b": {"b1", "b2"}}
	topics := []string{"a", "b", "a", "b", "a"}
	subscribers := waitingSubscribers(p, topics, sent)
	all := grantAll(p, subscribers)
	for i, l := range subscribers {
		if got, want := textsOf(l, all), strings.Join(sent[topics[i]], " "); got != want {
			t.Errorf("subscriber %d received %q, want %q", i, got, want)
		}
	}
	if r.log.stored != 4 {
		t.Errorf("four messages took %d reads", r.log.stored)
	}
}

func TestConsumersOfAConnectionTakeTurnsWithRunsOfMessages(t *testing.T) {
	const count, size, perTurn = 64, 1024, 32
	p := newRig(t).open("app")
	sent := map[string][]string{"a": slices.Repeat([]string{strings.Repeat("x", size)}, count)}
	all := grantAll(p, waitingSubscribers(p, []string{"a", "a"}, sent))
	var runs []int
	for i, g := range all {
		if i == 0 || g.d.Link != all[i-1].d.Link {
			runs = append(runs, 0)
		}
		runs[len(runs)-1]++
	}
	if want := []int{perTurn, perTurn, perTurn, perTurn}; !slices.Equal(runs, want) {
		t.Errorf("the runs have %v deliveries, want %v", runs, want)
	}
}

func TestConsumersOfASessionShareItsSmallWindow(t *testing.T) {
	r := newRig(t)
	p := r.open("app")
	s := p.begin()
	for _, queue := range []string{"a", "b"} {
		p.receiver(s, queue, 100)
	}
	r.pump()
	r.log.lease = 0
	r.fill("a", slices.Repeat([]string{"a"}, 10)...)
	r.fill("b", slices.Repeat([]string{"b"}, 10)...)
	p.flow(s, 0, 4, nil)
	r.log.lease = time.Hour
	r.wait(2 * soonTick)
	p.want("a a b a")
}
